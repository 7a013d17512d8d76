package replay

import (
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow/internal/record"
)

// CheckSize holds the run if the function has made a value that is too long.
func (r *Replay) CheckSize(value []byte, what any) { r.CheckSizeUpTo(record.MaxValue, value, what) }

// CheckSizeUpTo is CheckSize with another limit.
func (r *Replay) CheckSizeUpTo(limit int, value []byte, what any) {
	if len(value) > limit {
		r.Misfit("%v: the value has %d bytes, over %d: store it elsewhere, and pass its name", what, len(value), limit)
	}
}

// Spend counts a value that this turn is about to write for s.
func (r *Replay) Spend(value []byte, s *record.Step) {
	r.CheckSizeUpTo(s.SizeLimit(), value, s)
	r.Store.BytesWritten += len(value)
}

// CheckLimit stops a function that has used more of the journal than limit. That happens at the same place in each
// replay, since used counts only what this call has taken or read.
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
