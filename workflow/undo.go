package workflow

import (
	"context"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow/internal/record"
)

// SkipUndo abandons the compensation (see [Run.Undo]) that the run is stuck in, so that its remaining compensations can
// run. Use it if that compensation has failed, or waits for something that will not come. Its unfinished steps are
// cancelled, and you must do its work by hand.
//
// If several branches wait in compensations, it skips the one that has waited longest.
//
// A second call may skip the next compensation too, so look at the run's status before you repeat a call. SkipUndo
// fails with ringcore.ErrConflict if the run is not inside a compensation.
func (f Workflow[A, R]) SkipUndo(ctx context.Context, on typed.Caller, key string) error {
	_, err := onlyCommand(f.only, skipUndoCommand(f.Service)).Do(ctx, on, key, runFilter{Workflow: f.Name})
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
	state := t.Header.State
	if state.Ended() || state == record.Running && !t.Header.Course.Branches {
		return none{}, t.conflict("is " + string(state) + ", so it has no Undo function to skip")
	}
	r := t.load()
	if err := t.play(r); err != nil { // a dry replay would not find a step that cannot begin
		return none{}, err
	}
	r.FindWaitingUndo()
	switch {
	case r.InUndo.Number == 0, r.Taken < len(r.Steps):
		return none{}, t.conflict("is not in an Undo function: ringcore workflow show tells what it waits for")
	case t.Header.State != state, r.MakesProgress():
		return none{}, t.conflict("can go on without skipping an Undo function: retry it")
	case r.SkipOfUndo() != nil: // it waits for the steps that were cancelled
		return none{}, nil
	}
	r.SkipUndo()
	return none{}, t.advance()
}
