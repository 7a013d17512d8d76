package replay

import (
	"encoding/json"

	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow/internal/record"
)

// This file ends a function after a lasting cancel: one of a run with Workflow.StopOnCancel.
//
// The function gets such a cancel from a wait, as it gets any other. At its next step or wait it is then unwound, and the
// run is undone. Failing those steps instead would let a retry loop spin in the partition's worker.
//
// A cancel may also be pending while the function does not wait: the run was held, has just begun or restarted, or lacks
// room for its next step. No step may begin then, and the function must not complete. So it gets the cancel at that step
// or at its return, and the header records that place as a WaitPoint without a wait.

// isStopping reports whether this call has passed a lasting cancel, and has yet to begin its Undo functions. Such a
// cancel is always the run's last.
//
// It is false in a branch, which may run while the function waits for its cancelled batch. A branch that was unwound there
// would never end. It gets no new step instead (see hasPlace), and undoAll cancels it.
func (r *Replay) isStopping() bool {
	return r.cancelsSeen > len(r.Header.Course.CanceledBefore) && r.Header.HasLastingCancel() && !r.Undoing && r.inBranch() == nil
}

// cancelWillLast is Header.CancelWillLast for a call of the function.
func (r *Replay) cancelWillLast() bool {
	return r.Mode != detached && !r.Undoing && r.Header.CancelWillLast(r.Tx)
}

// leaveIfStopping is called before a step that is not local. It unwinds the function if a lasting cancel has come.
func (r *Replay) leaveIfStopping() {
	r.deliverCancelWithoutWait()
	if r.isStopping() {
		r.Interrupt(canceled)
	}
}

// deliverCancelWithoutWait passes a lasting cancel that is recorded for this place, or is pending.
func (r *Replay) deliverCancelWithoutWait() {
	here := record.WaitPoint{Taken: r.Taken, Step: record.NoWait, Lasts: true}
	switch at := r.nextCanceledWait(); {
	case at != nil && at.Same(here):
	case r.Taken == len(r.Steps) && r.cancelWillLast():
		r.BeforeWrite()
		r.Header.DeliverCancel(here)
	default:
		return
	}
	r.cancelsSeen++
	r.pass()
}

// overrule follows the function of a run that was cancelled. It replaces the function's results if the cancel lasts.
func (r *Replay) overrule(value json.RawMessage, failure error) (json.RawMessage, error) {
	if r.Stopped == canceled {
		r.Stopped = NotStopped
	}
	if r.Stopped == NotStopped {
		r.guard(r.deliverCancelWithoutWait)
	}
	if r.Stopped != NotStopped || !r.isStopping() {
		return value, failure
	}
	r.Exhausted = nil
	return nil, r.cancelError()
}

// refuseStep ends the new step s as cancelled, in place of starting it.
func (r *Replay) refuseStep(s *record.Step) error {
	r.Store.Settle(s, nil, typed.ErrCanceled)
	return nil
}
