package workflow

import (
	"encoding/json"

	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow/internal/decode"
	"github.com/ringcore/ringcore/workflow/internal/record"
	"github.com/ringcore/ringcore/workflow/internal/replay"
)

// This file takes an author's values into the journal and out of it.

// childArguments is storable, but only warns of what may be a cache, as for the arguments of a command or a task.
func childArguments[A any](w *Run, args A) json.RawMessage {
	w.replay.CheckNotStopped()
	b, err := typed.EncodeArguments(w.replay.Tx, args)
	w.replay.CheckEncoded(args, err)
	return b
}

// checkEncoded counts the arguments of a task or a call, and holds the run if they are too long. The step has measured them
// as JSON, but they are stored in their method's own codec, which may be shorter or longer.
func checkEncoded[A any](w *Run, s *record.Step, codec typed.Codec, args A) {
	if codec != nil && s.ArgsSize > record.MaxValue {
		encoded, _ := codec.Marshal(args) // else the step cannot begin, and says why
		s.ArgsSize = len(encoded)
	}
	w.replay.SpendBytes(s.ArgsSize, s)
}

// hasRoomInGroup reports whether a task may join the others that wait for its Limit; true if it has none.
func hasRoomInGroup[A any](w *Run, task string, codec typed.Codec, args A) bool {
	if codec == nil {
		codec = typed.JSON{}
	}
	return w.replay.Tasks().MayGrow(func() []byte {
		encoded, _ := codec.Marshal(args) // else the step cannot begin, and says why
		return header.Header{}.Call(task, encoded)
	})
}

// showArguments is for onArguments. It leaves out those of a task with a codec, which may be there to hide them.
func showArguments[A any](w *Run, s *record.Step, codec typed.Codec, args A) {
	if s != nil && w.replay.Shown != nil && codec == nil {
		w.replay.Show(s, replay.ArgumentsOf(nil, args))
	}
}

// resultOf returns the outcome of a step that is done.
func resultOf[R any](w *Run, s *record.Step, codec typed.Codec) (R, error) {
	value, err := w.replay.Read(s)
	if err != nil {
		var zero R
		return zero, err
	}
	return mustDecode[R](w, codec, value, s), nil
}

// mustDecode holds the run if the stored value of what is no T. obsolete is as in decode.
func mustDecode[T any](w *Run, codec typed.Codec, stored []byte, what any, obsolete ...string) T {
	v, unread, err := decode.Value[T](codec, stored, obsolete...)
	if w.replay.Mode < replay.Dry {
		decode.WarnOfMisread[T](w.replay.Tx, w.replay.Origin.Workflow, what, unread)
	}
	if err != nil {
		w.replay.Mismatch("%v: %v", what, err)
	}
	return v
}
