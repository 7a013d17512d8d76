package workflow

import (
	"cmp"
	"slices"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/workflow/internal/record"
)

// This file decides which run an event is for. docs/reference/workflow-events.md has the rule as a table.
//
// An event names a key, and a key has one run after another. A caller's command takes effect at once, so it means the run
// that it finds. A message or a timer may arrive late, early or twice, when the key has another run than its sender meant.
// The events between a parent and its child name a step, and those of Only an execution, which tells. For the others
// only times can tell: see internal/record/request.go.

// addressee is the run that an event is for.
type addressee uint8

const (
	presentRun addressee = iota // the one that the key has
	earlierRun                  // one that is gone
	nextRun                     // one that has yet to start, and perhaps never will
)

type eventKind uint8

const (
	startEvent eventKind = iota
	signalEvent
	signalOrStartEvent
	cancelEvent        // or a kill
	outcomeEvent       // of a child, or of any other step
	parentsCancelEvent // of the step that waits for the run
	namedEvent         // any that names an execution
)

// address is what an event says about its run. Each kind sets only what it has.
type address struct {
	kind     eventKind
	origin   *record.Origin // of a start
	parent   *record.Parent // the step that starts or cancels a child
	workflow string         // of a cancel; empty for any
	journal  string         // of an outcome: the header's ID when its step began

	execution string // of a named event, which may also have a workflow
}

// runFor returns the run that the event of tx is for. t is the key's present run; nil if it has none.
func (s *service) runFor(tx *ringcore.Tx, t *turn, to address) addressee {
	if t == nil {
		if to.kind == outcomeEvent || to.kind == namedEvent || to.kind == signalEvent && s.hasReruns && record.SentBeforeEnd(tx, 0) {
			return earlierRun
		}
		return nextRun
	}
	h := t.Header
	switch to.kind {
	case startEvent:
		isOver := h.State.Ended() || h.WasCanceled() || to.parent != nil && h.IsStopping()
		if isOver && t.mayBeFollowedBy(to.origin) && !t.isRepeat(to.origin) {
			return nextRun
		}
	case signalEvent:
		if s.hasReruns && h.MayBeForEarlierRun(tx) && record.SentBeforeEnd(tx, h.PreviousEnd) {
			return earlierRun
		}
		if (h.State.Ended() || h.IsStopping()) && h.WaitingStartPrecedes(tx) {
			return nextRun
		}
	case signalOrStartEvent: // any run will do, so it is never late
		if h.State.Ended() && !h.AwaitsRetry() && t.mayBeFollowedBy(to.origin) && !s.schedules.Reserves(tx) {
			return nextRun
		}
	case cancelEvent:
		if to.workflow != "" && !t.isRunOf(to.workflow, tx.Caller()) {
			return nextRun
		}
		if h.LaterBy(tx) > 0 {
			return earlierRun
		}
	case outcomeEvent:
		if to.journal != h.ID {
			return earlierRun
		}
	case namedEvent: // an execution is known only once its run has begun
		if to.execution != t.Store.Execution() || !t.isRunOf(cmp.Or(to.workflow, h.Workflow), tx.Caller()) {
			return earlierRun
		}
	case parentsCancelEvent:
		if !slices.Contains(h.Parents, *to.parent) { // or the step has had its answer, which no record tells
			return nextRun
		}
	}
	return presentRun
}

// isRunOf reports whether this is a run of the workflow, which the caller may see.
func (t *turn) isRunOf(workflow, caller string) bool {
	if t.Header.Workflow != workflow {
		return false
	}
	if caller == "" {
		return true
	}
	first := t.Store.LoadOrigin()
	return first.VisibleTo(caller)
}

// mayBeFollowedBy reports whether o starts this run's workflow, and that has Rerun.
func (t *turn) mayBeFollowedBy(o *record.Origin) bool {
	d := t.service.workflows[o.Workflow]
	return d != nil && d.rerun && t.isRunOf(o.Workflow, o.Caller)
}

// isRepeat reports whether o repeats a start that has been carried out: one of this run, or of an earlier one.
func (t *turn) isRepeat(o *record.Origin) bool {
	first := t.Store.LoadOrigin()
	switch {
	case first.Seed == o.Seed, slices.Contains(t.Header.Joined, o.Seed): // the same step of a parent, or the same message
		return true
	case t.Header.LaterBy(t.Tx) > 0: // or it was delayed, and would have met this run open
		return true
	case t.service.schedules.Reserves(t.Tx): // a due time has one run, whoever starts it
		return true
	}
	// A parent that has started afresh comes back to its child. The rules of retries say whether that runs again.
	return t.Header.IsChild() && first.HasParentOf(*o) && first.Afresh < o.Afresh
}
