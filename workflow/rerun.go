package workflow

import (
	"slices"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/workflow/internal/record"
)

// This file decides whether a start replaces the key's run, for a workflow with Rerun.
//
// A start that asks for a new run either gets one, or fails and says why. It never joins an ended run, since its caller
// would then believe that work has begun.

// isRerun reports whether the start o asks for a new run in place of this one.
func (t *turn) isRerun(o record.Origin) bool {
	d := t.service.workflows[o.Workflow]
	return d != nil && d.rerun && t.Header.State.Ended() && t.asksForNextRun(o)
}

// asksForNextRun reports whether o is a new start of this run's workflow, by a caller who may see this run.
func (t *turn) asksForNextRun(o record.Origin) bool {
	first := t.Store.LoadOrigin()
	return first.Workflow == o.Workflow && first.VisibleTo(o.Caller) && !t.isRepeat(first, o)
}

// isRerunTooEarly reports whether o asks for a new run while a cancelled one is still open. If it joined that run, the
// cancel would take it along, and its work would never be done.
func (t *turn) isRerunTooEarly(first, o record.Origin) bool {
	isCanceled := t.Header.Canceled != 0 && !t.Header.State.Ended()
	return isCanceled && t.service.workflows[o.Workflow].rerun && !t.isRepeat(first, o)
}

// isRepeat reports whether o repeats a start that has been carried out: one of this run, or of an earlier one.
func (t *turn) isRepeat(first, o record.Origin) bool {
	switch {
	case first.Seed == o.Seed, slices.Contains(t.Header.Joined, o.Seed): // the same step of a parent, or the same message
		return true
	case t.Header.LaterBy(t.Tx) > 0: // or it was delayed, and would have met this run open
		return true
	case t.service.schedules.Reserves(t.Tx): // a due time has one run, whoever starts it
		return true
	}
	// A parent that has started afresh comes back to its child. The rules of retries say whether that runs again.
	return t.Header.IsChild() && first.HasParentOf(o) && first.Afresh < o.Afresh
}

// rememberJoin is for a start that joins a run which another has begun. A caller's start has no seed that could come again.
func (t *turn) rememberJoin(o record.Origin) {
	if t.service.workflows[o.Workflow].rerun && t.Tx.Deferred() && !t.Header.State.Ended() {
		t.Header.NoteJoin(o.Seed)
		t.Tx.Fail(t.Store.Save())
	}
}

// refuseRerun returns why the run must stay; nil if o may replace it.
func (t *turn) refuseRerun(o record.Origin, waiter *record.Parent) error {
	var why string
	switch first := t.Store.LoadOrigin(); {
	case first.Caller != o.Caller:
		why = "belongs to an end user. Start it as that user, or free its key"
	case t.Header.Exhausted:
		why = "has failed since a step ran out of tries. An operator can retry it, or free its key"
	case t.mayBeRetriedByParent() && !t.isOnlyParent(first, o, waiter):
		why = "is a child, which a retry of its parent may need. An operator can retry the parent, or free the child's key"
	default:
		return nil
	}
	return ringcore.Errorf(ringcore.CodeConflict, "nothing was started: the run %q %s", t.Tx.Key(), why)
}

// mayBeRetriedByParent also counts a parent that has only joined the run, or shares it with a caller.
func (t *turn) mayBeRetriedByParent() bool {
	hasFailedAParent := len(t.Header.FormerParents) > 0 && t.Store.FailedUnexpectedly()
	return hasFailedAParent || t.neededByParent()
}

// isOnlyParent reports whether o comes from the only key that has waited for the run. That parent has gone on to a later
// step or a later run, so it no longer needs this child.
func (t *turn) isOnlyParent(first, o record.Origin, waiter *record.Parent) bool {
	if waiter == nil {
		return false
	}
	isOther := func(p record.Parent) bool { return !waiter.SameKey(p) }
	startedByOther := first.Parent != "" && first.Parent != o.Parent
	return !startedByOther && !slices.ContainsFunc(t.Header.FormerParents, isOther)
}

// postponeRerun returns why the run cannot be replaced yet; nil if it can. These errors are not permanent, so a message
// is tried again.
func (t *turn) postponeRerun() error {
	switch {
	case t.Tx.Capability(record.RerunCapability) == 0: // an older leader would join the run, so a start would depend on who leads
		return ringcore.Errorf(ringcore.CodeNotSupported,
			"Rerun needs the capability %s: upgrade all members, or restart them without --hold, and see ringcore cluster capabilities", record.RerunCapability)
	case t.Header.Closing:
		return stillClosing(t.Tx)
	}
	return t.Tx.Err()
}
