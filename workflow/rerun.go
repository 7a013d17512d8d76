package workflow

import (
	"slices"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/workflow/internal/record"
)

// This file replaces the key's ended run for a start that asks for the next one, in a workflow with Rerun.
//
// A start that asks for a new run either gets one, or fails and says why. It never joins an ended run, since its caller
// would then believe that work has begun.

// makeWay removes the run, which has ended, and returns what the next run must know of it: Header.PreviousEnd.
func (t *turn) makeWay() (previousEnd int64) {
	t.keepAsPast()
	t.free()
	if !t.service.dropsLateSignals(t.Header.Workflow) {
		return 0
	}
	return t.Header.EndedBy(t.Tx.Now())
}

// dropsLateSignals reports whether the key must know when a run of the workflow has ended.
func (s *service) dropsLateSignals(workflow string) bool {
	d := s.workflows[workflow]
	return d != nil && d.rerun && len(s.signals) > 0
}

// rememberJoin notes that a deferred start has joined a run which another start has begun. A caller's start is not noted,
// since it has no seed that could come again.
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
	case t.Header.AwaitsRetry():
		why = "has failed since a step ran out of tries. An operator can retry it, or free its key. After a kill, a start replaces it"
	case t.Header.Exhausted && t.Tx.Capability(record.ExecutionsCapability) == 0: // its failure could not be kept
		why = "has failed since a step ran out of tries, and was killed. Free its key: to replace it, a start needs the capability " +
			record.ExecutionsCapability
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
	// The kill of a run that is out of tries has emptied its FormerParents.
	hasHadAParent := t.Header.Exhausted && (t.Header.OtherParent || !t.Header.Disowned && t.Store.LoadOrigin().Parent != "")
	return hasFailedAParent || hasHadAParent || t.neededByParent()
}

// isOnlyParent reports whether o comes from the only key that has waited for the run. That parent has gone on to a later
// step or a later run, so it no longer needs this child.
func (t *turn) isOnlyParent(first, o record.Origin, waiter *record.Parent) bool {
	if waiter == nil || t.Header.Exhausted && t.Header.OtherParent {
		return false
	}
	isOther := func(p record.Parent) bool { return !waiter.SameKey(p) }
	startedByOther := first.Parent != "" && first.Parent != o.Parent
	return !startedByOther && !slices.ContainsFunc(t.Header.FormerParents, isOther)
}

// prepareRerun fails if the run cannot be replaced yet. These errors are not permanent, so a message is tried again.
func (t *turn) prepareRerun() error {
	if t.Tx.Capability(record.RerunCapability) == 0 { // an older leader would join the run, so a start would depend on who leads
		return needsCapability("Rerun", record.RerunCapability)
	}
	return t.leaveOpenSteps()
}

func needsCapability(feature, capability string) error {
	return ringcore.Errorf(ringcore.CodeNotSupported,
		"%s needs the capability %s: upgrade all members, or restart them without --hold, and see ringcore cluster capabilities", feature, capability)
}
