package workflow

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
)

// This file takes an author's values into the journal and out of it.

// storable returns v as JSON, and holds the run if v would not read back. replaces is as in typed.Encode.
func storable[T any](w *Run, v T, replaces []byte) json.RawMessage {
	w.checkNotStopped()
	b, err := typed.Encode(w.tx, nil, v, replaces)
	w.checkEncoded(v, err)
	return b
}

// mustEncode is for the package's own values.
func mustEncode[T any](v T) json.RawMessage {
	b, err := typed.Encode(nil, nil, v, nil)
	if err != nil {
		panic(err)
	}
	return b
}

// arguments encodes those of a step, to weigh and compare them. It is nil for a step that takes none.
type arguments func() []byte

func argumentsOf[A any](codec typed.Codec, args A) arguments {
	return func() []byte {
		b, err := typed.Encode(nil, nil, args, nil) // JSON comes first, since it writes equal values alike
		switch {
		case err == nil:
		case codec != nil:
			b, _ = codec.Marshal(args) // else the step cannot begin, and says why
		default:
			b, _ = typed.EncodeArguments(nil, args)
		}
		return b
	}
}

// childArguments is storable, but only warns of what may be a cache, as for the arguments of a command or a task.
func childArguments[A any](w *Run, args A) json.RawMessage {
	w.checkNotStopped()
	b, err := typed.EncodeArguments(w.tx, args)
	w.checkEncoded(args, err)
	return b
}

func (w *Run) checkEncoded(v any, err error) {
	if err != nil {
		w.misfit("after %d steps, a %T cannot be stored as JSON: %v", w.taken, v, err)
	}
}

func (a arguments) encode() []byte {
	if a == nil {
		return nil
	}
	return a()
}

// encodings is how often the same arguments are encoded to see whether that varies; compare replays.
const encodings = 4 * replays

// vary reports whether the same value has several encodings. gob, protobuf and some marshalers write a map in any order,
// which is no fault of the function.
func (a arguments) vary() bool {
	first := a.encode()
	return a.anyEncoding(func(b []byte) bool { return !bytes.Equal(b, first) })
}

// canBeThoseOf reports whether some encoding has the digest of s.
func (a arguments) canBeThoseOf(s *step) bool {
	return a.anyEncoding(func(b []byte) bool { return digestOf(s.target, b) == s.digest })
}

func (a arguments) anyEncoding(fits func([]byte) bool) bool {
	for range encodings {
		if fits(a.encode()) {
			return true
		}
	}
	return false
}

// read returns the stored value or the error of a step that is done.
func (w *Run) read(s *step) ([]byte, error) {
	value := s.outcome(w.tx)
	if s.readBy != w {
		s.readBy = w
		w.bytesRead += len(value)
	}
	w.checkLimit(w.bytesRead, MaxBytes)
	if s.progress == failed {
		w.sight(s, true)
	}
	switch problem := s.problem(w.tx); {
	case problem == nil:
		return value, nil
	case s.format() == format1: // a replay must decide as release 4 has
		return nil, problem
	default:
		return nil, problem.MatchingText()
	}
}

// resultOf returns the outcome of a step that is done.
func resultOf[R any](w *Run, s *step, codec typed.Codec) (R, error) {
	value, err := w.read(s)
	if err != nil {
		var zero R
		return zero, err
	}
	return mustDecode[R](w, codec, value, s), nil
}

// mustDecode holds the run if the stored value of what is no T. obsolete is as in decode.
func mustDecode[T any](w *Run, codec typed.Codec, stored []byte, what any, obsolete ...string) T {
	v, unread, err := decode[T](codec, stored, obsolete...)
	if w.mode < dry {
		warnOfMisread[T](w.tx, w.origin.Workflow, what, unread)
	}
	if err != nil {
		w.misfit("%v: %v", what, err)
	}
	return v
}

// maxUnreadFields is where typed.Decode ends its list.
const maxUnreadFields = 8

// decode reads a stored value, and lists its fields that T lacks. It fails if one of those may have been renamed, since
// the code would then take zero for its value. The run has done without the obsolete fields before, so they do not count.
func decode[T any](codec typed.Codec, stored []byte, obsolete ...string) (v T, unread []string, err error) {
	v, unread, err = typed.Decode[T](codec, stored)
	if err != nil {
		return v, nil, fmt.Errorf("the stored value is no %T: %w", v, err)
	}
	inUse := func(field string) bool { return !slices.Contains(obsolete, field) }
	if len(unread) < maxUnreadFields && !slices.ContainsFunc(unread, inUse) {
		return v, unread, nil
	}
	if field := unfilledField(v, stored); field != "" {
		err = fmt.Errorf("the stored value has %s, which a %T lacks, and nothing for its field %s: keep the old field, or its name in a json tag",
			strings.Join(unread, ", "), v, field)
	}
	return v, unread, err
}

// warnOfMisread warns if the stored value of what may mean something else as a T. unread is from decode.
func warnOfMisread[T any](tx *ringcore.Tx, workflow string, what any, unread []string) {
	if name := typed.VersionedIn[T](); name != "" {
		text := fmt.Sprintf("a run of %s does not upgrade the %s in %v, which is stored without a version: "+
			"use a type without StoredAs there, and add a field when a meaning changes", workflow, name, what)
		tx.Warn(ringcore.Warning{Kind: doubtfulType, Subject: workflow + " " + name, Text: text})
	}
	for _, field := range unread {
		text := fmt.Sprintf("a run of %s does not read %s, which is stored in %v: unless that field is obsolete, run a release that has it", workflow, field, what)
		tx.Warn(ringcore.Warning{Kind: fieldUnread, Subject: workflow + " " + field, Text: text})
	}
}
