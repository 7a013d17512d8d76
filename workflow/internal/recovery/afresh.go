package recovery

import (
	"cmp"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow/internal/record"
	"github.com/ringcore/ringcore/workflow/internal/replay"
)

// RiskOfAfresh follows the replay of a run that has ended. It returns why starting afresh may do something twice, or
// against somebody's wish; "" if nothing suggests that.
func (p Planner) RiskOfAfresh(undoFrom *int, failure error) string {
	if risk := p.RiskBeyondSteps(); risk != "" {
		return risk
	}
	forward, known := p.stepsForward(undoFrom, failure)
	failsAsBefore := failure != nil && p.replay.Taken == forward
	switch h := p.Header; {
	case !known, forward >= len(p.replay.Steps):
		return "It has not been undone, so its steps would happen twice"
	case p.replay.Origin.Latest != nil:
		return "Its Undo functions may have reversed steps from before its last Restart, which it would not take again"
	case slices.ContainsFunc(p.replay.Steps[forward:], p.Store.Unfinished):
		return "A step has failed in an Undo function, which has ignored that"
	case !slices.ContainsFunc(p.replay.Steps[forward:], p.MayHaveEffect):
		return "Its Undo functions have changed nothing, so its steps would happen twice"
	case failsAsBefore && h.Course.Undos > 0 && len(p.replay.Undos) > h.Course.Undos:
		return "This release has further Undo functions, which have not run"
	case p.replay.Stopped == replay.NotStopped && p.replay.Taken < forward:
		return "This release ends it earlier than the one under which it failed"
	}
	return p.RiskOfDecidingAgain(p.replay.Steps[:forward])
}

// RiskOfDecidingAgain returns why the run may have decided against its work; "" if it has not.
func (p Planner) RiskOfDecidingAgain(forward []*record.Step) string {
	return cmp.Or(p.riskOfOverturning(forward), p.riskOfOwnError())
}

// riskOfOverturning looks for an outcome that may have decided against the run's work. What ran out of tries may be only
// the notice of that. It reads only the journal, since a later release need not replay the run that far.
func (p Planner) riskOfOverturning(forward []*record.Step) string {
	for _, s := range forward {
		switch {
		case p.Store.WasRefused(s), p.hasRefusedItem(s), s.Kind == record.LocalStep && s.Progress == record.StepFailed:
			return "One of its steps has got a business refusal or a local error"
		case p.timedOut(s):
			return "One of its waits has timed out"
		}
	}
	return ""
}

func (p Planner) hasRefusedItem(s *record.Step) bool {
	return s.Kind == record.EachStep && s.LoadBatch(p.Tx).FirstFailure(p.Tx, record.ItemRefused) != nil
}

// timedOut reports whether s is a First that a timer has won.
func (p Planner) timedOut(s *record.Step) bool {
	if s.Kind != record.FirstStep || s.Progress != record.StepSucceeded {
		return false
	}
	winner, err := strconv.Atoi(string(s.Outcome(p.Tx)))
	return err == nil && p.replay.Steps[winner].Kind == record.TimerStep
}

// riskOfOwnError is for a run that has ended. Its function may have decided against its work by itself.
func (p Planner) riskOfOwnError() string {
	failure := p.Store.Problem()
	if failure == nil || errors.Is(failure, typed.ErrCanceled) {
		return ""
	}
	returned := func(s *record.Step) bool { return p.Store.Unexpected(s) && p.isNamedIn(failure.Detail, s) }
	if record.IsRefusal(failure) || !slices.ContainsFunc(p.replay.Steps, returned) {
		return "It has returned an error of its own, and not just that of a step that ran out of tries"
	}
	return ""
}

// isNamedIn reports whether a text includes the error of s, or of one of its items that ran out of tries.
func (p Planner) isNamedIn(text string, s *record.Step) bool {
	if s.Kind != record.EachStep {
		return strings.Contains(text, s.Problem(p.Tx).Detail)
	}
	b := s.LoadBatch(p.Tx)
	return slices.ContainsFunc(b.LoadEntries(p.Tx), func(e record.Entry) bool {
		return e.State == record.ItemExhausted && strings.Contains(text, b.ProblemOf(e).Detail)
	})
}

// RiskBeyondSteps is the part of RiskOfAfresh that no Undo function can remove.
func (p Planner) RiskBeyondSteps() string {
	switch h := p.Header; {
	case h.State == record.Killed, h.Withdrawn, h.Canceled != 0 && !h.CanceledByParent:
		return "Somebody has cancelled or killed it"
	case len(h.Course.SkippedUndos) > 0:
		return "One of its Undo functions was skipped"
	case h.Course.LostUndo:
		return "A release has removed one of its Undo functions"
	case slices.ContainsFunc(p.replay.Steps, (*record.Step).HasReadSignal):
		return "It has read a signal, which somebody would have to send again"
	case p.Store.MayHave(record.StoredSignals) && record.HasSignals(p.Tx):
		return "It has an unread signal, which may be about work that has been undone"
	case p.DoubtOfMissedChild() != "":
		return "It " + p.DoubtOfMissedChild()
	case p.hasRiskyChild():
		return "One of its children may not be safe to repeat, because it was not undone, has met a failure or a timeout, was started by somebody else, " +
			"or was cancelled, retried, freed, signalled or restarted. " +
			"A failed child keeps its steps only if you first retry it by its own key"
	}
	return ""
}

// MayHaveEffect reports whether s can change anything outside the journal, which does not tell an Update from a Local.
func (p Planner) MayHaveEffect(s *record.Step) bool {
	switch s.Kind {
	case record.LocalStep:
		return s.Name != record.NowName && s.Name != record.RandName
	case record.EachStep:
		return s.LoadBatch(p.Tx).Items > 0
	default:
		return s.Kind.ActsOutside()
	}
}

// WarnOfRefusedUndo is for a run that starts afresh. It refuses nothing, since there may have been nothing to compensate.
func (p Planner) WarnOfRefusedUndo() {
	for _, s := range p.replay.Steps {
		if p.Header.Course.Undoes(s) && p.Store.WasRefused(s) {
			p.Store.Notice(record.DoubtfulRun, "refused undo", "has started afresh, although %v was refused in an Undo function: check that nothing has happened twice", s)
		}
	}
}

// WarnOfUndoWithoutWork is for a run that starts afresh. It refuses nothing, since an Undo may only void a failed step.
func (p Planner) WarnOfUndoWithoutWork() {
	worked := func(s *record.Step) bool {
		return !p.Header.Course.Undoes(s) && s.Progress == record.StepSucceeded && p.MayHaveEffect(s)
	}
	if !slices.ContainsFunc(p.replay.Steps, worked) {
		p.Store.Notice(record.DoubtfulRun, "undo without work", "has started afresh after it was undone, although none of its steps had succeeded. "+
			"If its Undo functions reverse work from before the run, such as a payment, do that work again")
	}
}
