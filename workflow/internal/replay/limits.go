package replay

import (
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow/internal/record"
)

// CheckSize holds (suspends) the run if value is longer than record.MaxValue. what names the value in the error.
func (r *Replay) CheckSize(value []byte, what any) { r.CheckSizeUpTo(record.MaxValue, value, what) }

// CheckSizeUpTo is CheckSize with another limit.
func (r *Replay) CheckSizeUpTo(limit int, value []byte, what any) {
	if len(value) > limit {
		r.Misfit("%v: the value has %d bytes, over %d: store it elsewhere, and pass its name", what, len(value), limit)
	}
}

// Spend checks the size of a value that is about to be written for s, and adds it to the bytes that this command has
// written.
func (r *Replay) Spend(value []byte, s *record.Step) {
	r.CheckSizeUpTo(s.SizeLimit(), value, s)
	r.Store.BytesWritten += len(value)
}

// CheckLimit interrupts a function that has used more steps, items or bytes than limit, and the run then fails with
// ErrTooLong. Undo functions may go on to twice the limit. used must count only what this call has taken or read so
// far, and not the whole journal, so that each replay stops at the same place.
func (r *Replay) CheckLimit(used, limit int) {
	r.NoteUse(used, limit)
	switch {
	case used > limit && !r.Undoing:
		r.Interrupt(full)
	case used > 2*limit:
		r.Misfit("the Undo functions have used up their part of the journal")
	case used > limit/2:
		r.long = true
	}
}

// ErrTooLong is workflow.ErrTooLong.
var ErrTooLong = typed.NewError("journal_full", 500)
