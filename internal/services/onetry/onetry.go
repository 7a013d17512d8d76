// Package onetry is the stored form of a typed.Try: a single attempt of a task, as a workflow's batch starts them. It does
// no I/O.
//
// A try is stored as a task started with Ask (see package question). Such a task carries a head: the first bytes of the
// command that will take its outcome. The try's description is at the end of that head, so it comes back with the outcome:
//
//	method | {"tag":"TAG","try":{"task":…,"id":…,"attempt":1,"first":…,"group":"GROUP patience=2s","gap":1000} | a space
//
// The group, its patience and the gap may be missing. Any other head ends with the quote of its tag, or with that and a
// space. The patience is a suffix of the group because release 7 would warn of an unknown field.
//
// [Head] is the only writer of this form, and [Parse] its only reader.
package onetry

import (
	"bytes"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	tagField     = `{"tag":"`
	tryField     = `","try":`
	attemptField = `,"attempt":`
	groupField   = `,"group":"`
	gapField     = `,"gap":`
	end          = "} "

	patienceMark = " patience="
)

// Try is what a node must know of a stored try. Its slices point into the head, and keep JSON's escapes.
type Try struct {
	Tag      []byte
	Attempt  int
	Group    []byte
	Gap      time.Duration
	Patience time.Duration
}

// Head returns the head of a try's answer. head ends with the quote of its tag. described is the typed.Try as JSON,
// with the Group that JoinGroup has returned.
func Head(head, described []byte) []byte {
	return slices.Concat(head, []byte(tryField[1:]), described, []byte(" "))
}

// JoinGroup returns the group as it is stored.
func JoinGroup(group string, patience time.Duration) string {
	if patience <= 0 {
		return group
	}
	return group + patienceMark + patience.Round(time.Millisecond).String()
}

// PlainGroup undoes JoinGroup, for a description that has come back with an outcome.
func PlainGroup(stored string) string {
	group, _, _ := strings.Cut(stored, patienceMark)
	return group
}

// Parse reads the head of a task's answer. It reports false if the task is no try.
//
// A node calls it whenever it looks at a waiting task, so it decodes no JSON. It can search for the names of fields
// because the quotes within strings are escaped.
func Parse(head []byte) (try Try, ok bool) {
	head, ok = bytes.CutSuffix(head, []byte(end))
	if !ok {
		return try, false
	}
	at := bytes.LastIndex(head, []byte(tryField))
	if at < 0 {
		return try, false
	}
	_, try.Tag, _ = bytes.Cut(head[:at], []byte(tagField))
	_, rest, _ := bytes.Cut(head[at:], []byte(attemptField))
	attempt, _, _ := bytes.Cut(rest, []byte(","))
	try.Attempt = int(number(attempt))
	rest, gap, _ := bytes.Cut(rest, []byte(gapField))
	try.Gap = time.Duration(number(gap))
	_, group, _ := bytes.Cut(rest, []byte(groupField))
	group, patience, found := bytes.Cut(bytes.TrimSuffix(group, []byte(`"`)), []byte(patienceMark))
	try.Group = group
	if found {
		try.Patience, _ = time.ParseDuration(string(patience)) // else the mark is a part of the group's name
	}
	return try, true
}

// number returns 0 for a field that is missing.
func number(digits []byte) int64 {
	if len(digits) == 0 {
		return 0
	}
	n, _ := strconv.ParseInt(string(digits), 10, 64) // encoding/json has written it
	return n
}
