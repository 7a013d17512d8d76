package replay

import (
	"slices"

	"github.com/ringcore/ringcore/workflow/internal/record"
)

// Undo is an Undo function that the workflow's function has registered.
type Undo struct {
	fn     func() error
	Before int            // the index of the next step at that time
	Steps  []*record.Step // that it has taken, once it has returned
}

// AddUndo is workflow.Run.Undo.
func (r *Replay) AddUndo(fn func() error) {
	if r.Enter() != nil {
		return
	}
	if r.Undoing {
		r.Misfit("an Undo function calls Undo")
	}
	r.Undos = append(r.Undos, Undo{fn: fn, Before: r.Taken})
}

// undoAll lets the open steps end, so that nothing happens after its compensation, and calls the Undo functions.
func (r *Replay) undoAll() {
	r.matcher().beginUndoing()
	r.countUndos()
	r.gathered = 0
	r.finish(r.Steps[:r.Taken])
	for i, undo := range slices.Backward(r.Undos) {
		r.pass()
		r.InUndo = record.UndoCall{Number: i + 1, From: r.Taken}
		if skip := r.SkipOfUndo(); skip != nil {
			r.passOver(skip)
			continue
		}
		err := undo.fn()
		r.proceed()
		r.Undos[i].Steps = r.Steps[r.InUndo.From:r.Taken]
		if err != nil && r.Taken < len(r.Steps) {
			r.Mismatch("Undo function %d has failed after %d steps, and the journal goes on: %v", i+1, r.Taken, err)
		}
		if err != nil {
			r.Misfit("Undo function %d has failed after %d steps: %v", i+1, r.Taken, err)
		}
	}
}

// countUndos only warns of a missing Undo function, since a release may remove one that cannot succeed.
func (r *Replay) countUndos() {
	c := &r.Header.Course
	if r.Mode < Dry && c.UndoFrom != nil && len(r.Undos) < c.Undos {
		c.NoteLostUndo()
		r.Store.Notice(record.DoubtfulRun, "undos", "has fewer Undo functions under this release than when it failed, as after a rollback: do the missing ones' work by hand")
	}
	c.CountUndos(len(r.Undos))
}

// finish cancels steps, and waits for their outcomes.
func (r *Replay) finish(steps []*record.Step) {
	for _, s := range steps {
		r.cancel(s)
	}
	for _, s := range slices.Backward(steps) { // they mostly end in order, so one replay is enough
		if !s.Done() {
			r.noteWait(s)
			r.Interrupt(Waits)
		}
		r.reach(s)
	}
}

// SkipUndo has later replays pass over the Undo function in which this one has stopped.
func (r *Replay) SkipUndo() {
	skip := r.InUndo
	skip.To = len(r.Steps)
	skip.Position = r.position
	r.noteUndoing()
	r.Header.SkipUndo(skip)
}

// SkipOfUndo returns the record that the present Undo function is skipped; nil if it is not.
func (r *Replay) SkipOfUndo() *record.UndoCall {
	for _, skip := range r.Header.Course.SkippedUndos {
		if skip.Number == r.InUndo.Number && skip.From == r.InUndo.From {
			return &skip
		}
	}
	return nil
}

// passOver takes the place of an Undo function that is skipped.
func (r *Replay) passOver(skip *record.UndoCall) {
	r.Taken = skip.To
	r.position = skip.Position
	steps := r.Steps[skip.From:skip.To]
	r.finish(steps)
	for _, s := range steps {
		s.Seen.Read = true // the operator knows of their failures
	}
}

// noteUndoing is called once undoing has an effect, or shows. Until then a release may still let the run go forward.
func (r *Replay) noteUndoing() {
	if r.Undoing {
		r.Header.Course.BeginUndoing(r.UndoFrom)
	}
}
