package workflow

import (
	"context"
	"slices"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
)

// undoCall is the call of an Undo function.
type undoCall struct {
	Number   int `json:"number"`   // from 1, in the order of registration
	From     int `json:"from"`     // its first step
	To       int `json:"to"`       // the step after its last, once it is skipped
	Position int `json:"position"` // Run.position, once it is skipped
}

// undoAll lets the open steps end, so that nothing happens after its compensation, and calls the Undo functions.
func (w *Run) undoAll() {
	w.beginUndoing()
	w.countUndos()
	w.gathered = 0
	w.finish(w.steps[:w.taken])
	for i, undo := range slices.Backward(w.undos) {
		w.pass()
		w.undo = undoCall{Number: i + 1, From: w.taken}
		if skip := w.skipOfUndo(); skip != nil {
			w.passOver(skip)
			continue
		}
		err := undo()
		w.proceed()
		if err != nil {
			w.misfit("Undo function %d has failed after %d steps: %v", i+1, w.taken, err)
		}
	}
}

// countUndos only warns of a missing Undo function, since a release may remove one that cannot succeed.
func (w *Run) countUndos() {
	c := &w.header.Course
	if w.mode < dry && c.UndoFrom != nil && len(w.undos) < c.Undos {
		c.LostUndo = true
		w.notice(doubtfulRun, "undos", "has fewer Undo functions under this release than when it failed, as after a rollback: do the missing ones' work by hand")
	}
	c.Undos = len(w.undos)
}

// finish cancels steps, and waits for their outcomes.
func (w *Run) finish(steps []*step) {
	for _, s := range steps {
		w.cancel(s)
	}
	for _, s := range slices.Backward(steps) { // they mostly end in order, so one replay is enough
		if !s.done() {
			w.block(s)
		}
		w.reach(s)
	}
}

// skipOfUndo returns the record that the present Undo function is skipped; nil if it is not.
func (w *Run) skipOfUndo() *undoCall {
	for _, skip := range w.header.Course.SkippedUndos {
		if skip.Number == w.undo.Number && skip.From == w.undo.From {
			return &skip
		}
	}
	return nil
}

// passOver takes the place of an Undo function that is skipped.
func (w *Run) passOver(skip *undoCall) {
	w.taken = skip.To
	w.position = skip.Position
	steps := w.steps[skip.From:skip.To]
	w.finish(steps)
	for _, s := range steps {
		s.readBy = w // the operator knows of their failures
	}
}

// SkipUndo gives up the Undo function in which the run is held or waits, so that the others run. Its open steps are
// cancelled, and what it should have compensated is left to you. Each call may skip another function, so look at the run
// before you repeat one. SkipUndo fails with ringcore.ErrConflict if the run is in no Undo function.
func (f Workflow[A, R]) SkipUndo(ctx context.Context, on typed.Caller, key string) error {
	_, err := skipUndoCommand(f.Service).Do(ctx, on, key, runFilter{Workflow: f.Name})
	return err
}

func skipUndoCommand(service string) typed.Command[runFilter, none] {
	return typed.Command[runFilter, none]{Service: service, Name: "workflow.skip-undo"}
}

func (s *service) onSkipUndo(tx *ringcore.Tx, of runFilter) (none, error) {
	tx.UseReserve()
	t, err := s.openToRepair(tx, of.Workflow)
	if err != nil {
		return none{}, err
	}
	state := t.header.State
	if state != Held && state != Undoing {
		return none{}, t.conflict("is " + string(state) + ", so it has no Undo function to skip")
	}
	w := t.load()
	if err := t.play(w); err != nil { // a dry replay would not find a step that cannot begin
		return none{}, err
	}
	switch {
	case w.undo.Number == 0, w.taken < len(w.steps):
		return none{}, t.conflict("is not in an Undo function: ringcore workflow show tells what it waits for")
	case t.header.State != state, w.stopped == yields, w.begun > 0:
		return none{}, t.conflict("can go on without skipping an Undo function: retry it")
	case w.skipOfUndo() != nil: // it waits for the steps that were cancelled
		return none{}, nil
	}
	skip := w.undo
	skip.To = len(w.steps)
	skip.Position = w.position
	w.noteUndoing()
	t.header.Course.SkippedUndos = append(t.header.Course.SkippedUndos, skip)
	t.header.Course.Format = format2 // release 4 would give the next function's steps to this one
	t.header.Course.Again = nil
	t.header.Waiting = nil
	return none{}, t.advance()
}
