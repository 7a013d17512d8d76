package workflow

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
)

// maxInline is the longest value that lies in its step. Each turn reads all steps, but only the values that it needs.
const maxInline = 512

// kind is what a step does. The numbers are stored.
type kind byte

const (
	taskStep kind = iota
	callStep
	childStep
	localStep
	timerStep
	signalStep
	firstStep
	kinds
)

func (k kind) String() string {
	return [...]string{"task", "call", "child", "local", "timer", "signal", "first"}[k]
}

// progress is how far a step has come. The numbers are stored.
type progress byte

const (
	open      progress = iota
	canceling          // its outcome is still to come
	succeeded
	failed
)

// step is an entry of the journal.
type step struct {
	index    int
	kind     kind
	progress progress
	began    int64  // microseconds since 1970
	ended    int64  // 0 until it has its outcome
	due      int64  // of a timer
	digest   uint32 // of its key and arguments, in a test for determinism; else 0
	name     string // "service/method" for a call or a child
	key      string // of a call or a child
	value    []byte // JSON: its result or its typed.Problem; empty if that is in valuesMap

	readBy *Run // the call that has counted the value against MaxBytes; not stored
}

func (s *step) done() bool { return s.progress >= succeeded }

func (s *step) String() string {
	return fmt.Sprintf("step %d (%s)", s.index+1, describe(s.kind, s.name))
}

func describe(k kind, name string) string { return strings.TrimSpace(k.String() + " " + name) }

// A step lies under its index, as a u32. Numbers are big-endian:
//
//	version 1 | kind | progress | began u64 | ended u64 | due u64 | digest u32 | len(name) u32 | len(key) u32 | name | key | rest: value
const (
	stepVersion = 1
	stepHead    = 39
)

func stepKey(index int) []byte { return binary.BigEndian.AppendUint32(nil, uint32(index)) }

func (s *step) store(tx *ringcore.Tx) {
	b := make([]byte, 0, stepHead+len(s.name)+len(s.key)+len(s.value))
	b = append(b, stepVersion, byte(s.kind), byte(s.progress))
	for _, t := range []int64{s.began, s.ended, s.due} {
		b = binary.BigEndian.AppendUint64(b, uint64(t))
	}
	for _, n := range []uint32{s.digest, uint32(len(s.name)), uint32(len(s.key))} {
		b = binary.BigEndian.AppendUint32(b, n)
	}
	b = append(b, s.name...)
	b = append(b, s.key...)
	tx.Map(stepsMap).Put(stepKey(s.index), append(b, s.value...))
}

// parseStep returns nil if b is no step of this version.
func parseStep(index int, b []byte) *step {
	if len(b) < stepHead || b[0] != stepVersion || kind(b[1]) >= kinds || progress(b[2]) > failed {
		return nil
	}
	nameEnd := stepHead + uint64(binary.BigEndian.Uint32(b[31:]))
	keyEnd := nameEnd + uint64(binary.BigEndian.Uint32(b[35:]))
	if keyEnd > uint64(len(b)) {
		return nil
	}
	return &step{
		index:    index,
		kind:     kind(b[1]),
		progress: progress(b[2]),
		began:    int64(binary.BigEndian.Uint64(b[3:])),
		ended:    int64(binary.BigEndian.Uint64(b[11:])),
		due:      int64(binary.BigEndian.Uint64(b[19:])),
		digest:   binary.BigEndian.Uint32(b[27:]),
		name:     string(b[stepHead:nameEnd]),
		key:      string(b[nameEnd:keyEnd]),
		value:    bytes.Clone(b[keyEnd:]),
	}
}

func unreadable(index int) error {
	return ringcore.Errorf(ringcore.CodeCorrupt, "step %d of the run's journal is missing, or a later version of Ringcore has written it", index+1)
}

// loadStep returns one step; nil if the journal lacks it, or tx has failed.
func loadStep(tx *ringcore.Tx, index int) *step {
	b, found := tx.Map(stepsMap).Get(stepKey(index))
	if !found {
		return nil
	}
	s := parseStep(index, b)
	if s == nil {
		tx.Fail(unreadable(index))
	}
	return s
}

// loadSteps returns the journal, unless tx fails.
func loadSteps(tx *ringcore.Tx) (steps []*step) {
	for key, b := range tx.Map(stepsMap).Ascend(nil, nil) {
		s := parseStep(len(steps), b)
		if s == nil || len(key) != 4 || int(binary.BigEndian.Uint32(key)) != s.index {
			tx.Fail(unreadable(len(steps)))
			return nil
		}
		steps = append(steps, s)
	}
	return steps
}

// settle gives the step its outcome, which is problem unless that is nil.
func (s *step) settle(tx *ringcore.Tx, at int64, value json.RawMessage, problem *typed.Problem) {
	s.ended = at
	s.progress = succeeded
	switch {
	case problem != nil:
		s.progress = failed
		value = mustEncode(problem)
	case len(value) == 0: // an answer leaves a zero value out
		value = json.RawMessage("null")
	}
	if len(value) > maxInline {
		tx.Map(valuesMap).Put(stepKey(s.index), value)
	} else {
		s.value = value
	}
	s.store(tx)
}

// outcome returns the value of a step that is done.
func (s *step) outcome(tx *ringcore.Tx) []byte {
	if len(s.value) > 0 {
		return s.value
	}
	value, _ := tx.Map(valuesMap).Get(stepKey(s.index))
	return value
}

// mustEncode panics on a value that JSON cannot express. In a workflow's function that holds the run.
func mustEncode(v any) json.RawMessage {
	b, err := typed.JSON{}.Marshal(v)
	if err != nil {
		panic(fmt.Sprintf("a %T cannot be stored as JSON: %v", v, err))
	}
	return b
}
