package workflow

import (
	"cmp"
	"errors"
	"slices"
	"strconv"
	"strings"
)

// This file starts a run afresh, and tells whether a retry of many runs may do so.

// startAfresh gives the run an empty journal. After a Restart it has that one's arguments.
func (t *turn) startAfresh(options retryOptions) error {
	o := t.loadOrigin()
	o.Afresh = t.header.nextTime(t.tx)
	o.Bulk = options.Bulk
	t.setOrigin(o)
	t.bytesWritten += len(o.Args) + len(o.Latest)
	carried := t.header.Course.Carried
	failedChild := t.load().lastFailedChild()
	t.emptyJournal("afresh")
	t.header.Course.FailedChild = failedChild
	t.header.Course.Carried = carried
	t.header.Canceled = 0
	t.header.CanceledAt = nil
	t.header.CanceledByParent = false
	t.header.Cancels = 0
	return t.play(t.newRun(o, nil))
}

// riskOfAfresh follows the replay of a run that has ended. It returns why starting afresh may do something twice, or
// against somebody's wish; "" if nothing suggests that.
func (w *Run) riskOfAfresh(undoFrom *int, failure error) string {
	if risk := w.riskBeyondSteps(); risk != "" {
		return risk
	}
	forward, known := w.stepsForward(undoFrom, failure)
	failsAsBefore := failure != nil && w.taken == forward
	switch h := &w.header; {
	case !known, forward >= len(w.steps):
		return "It has not been undone, so its steps would happen twice"
	case w.origin.Latest != nil:
		return "Its Undo functions may have reversed steps from before its last Restart, which it would not take again"
	case slices.ContainsFunc(w.steps[forward:], w.unfinished):
		return "A step has failed in an Undo function, which has ignored that"
	case !slices.ContainsFunc(w.steps[forward:], w.mayHaveEffect):
		return "Its Undo functions have changed nothing, so its steps would happen twice"
	case failsAsBefore && h.Course.Undos > 0 && len(w.undos) > h.Course.Undos:
		return "This release has further Undo functions, which have not run"
	case w.stopped == notStopped && w.taken < forward:
		return "This release ends it earlier than the one under which it failed"
	}
	return w.riskOfDecidingAgain(w.steps[:forward])
}

func (w *Run) riskOfDecidingAgain(forward []*step) string {
	return cmp.Or(w.riskOfOverturning(forward), w.riskOfOwnError())
}

// riskOfOverturning looks for an outcome that may have decided against the run's work. What ran out of tries may be only
// the notice of that. It reads only the journal, since a later release need not replay the run that far.
func (w *Run) riskOfOverturning(forward []*step) string {
	for _, s := range forward {
		switch {
		case w.wasRefused(s), w.hasRefusedItem(s), s.kind == localStep && s.progress == failed:
			return "One of its steps has got a business refusal or a local error"
		case w.timedOut(s):
			return "One of its waits has timed out"
		}
	}
	return ""
}

func (w *Run) hasRefusedItem(s *step) bool {
	return s.kind == eachStep && s.loadBatch(w.tx).firstFailure(w.tx, itemRefused) != nil
}

// timedOut reports whether s is a First that a timer has won.
func (w *Run) timedOut(s *step) bool {
	if s.kind != firstStep || s.progress != succeeded {
		return false
	}
	winner, err := strconv.Atoi(string(s.outcome(w.tx)))
	return err == nil && w.steps[winner].kind == timerStep
}

// riskOfOwnError is for a run that has ended. Its function may have decided against its work by itself.
func (w *Run) riskOfOwnError() string {
	failure := w.problem()
	if failure == nil || errors.Is(failure, ErrCanceled) {
		return ""
	}
	returned := func(s *step) bool { return w.unexpected(s) && w.isNamedIn(failure.Detail, s) }
	if isRefusal(failure) || !slices.ContainsFunc(w.steps, returned) {
		return "It has returned an error of its own, and not just that of a step that ran out of tries"
	}
	return ""
}

// isNamedIn reports whether a text includes the error of s, or of one of its items that ran out of tries.
func (w *Run) isNamedIn(text string, s *step) bool {
	if s.kind != eachStep {
		return strings.Contains(text, s.problem(w.tx).Detail)
	}
	b := s.loadBatch(w.tx)
	return slices.ContainsFunc(b.loadEntries(w.tx), func(e entry) bool {
		return e.state == itemExhausted && strings.Contains(text, b.problemOf(e).Detail)
	})
}

// riskBeyondSteps is the part of riskOfAfresh that no Undo function can remove.
func (w *Run) riskBeyondSteps() string {
	switch h := &w.header; {
	case h.State == Killed, h.Withdrawn, h.Canceled != 0 && !h.CanceledByParent:
		return "Somebody has cancelled or killed it"
	case len(h.Course.SkippedUndos) > 0:
		return "One of its Undo functions was skipped"
	case h.Course.LostUndo:
		return "A release has removed one of its Undo functions"
	case slices.ContainsFunc(w.steps, (*step).hasReadSignal):
		return "It has read a signal, which somebody would have to send again"
	case w.mayHave(storedSignals) && hasSignals(w.tx):
		return "It has an unread signal, which may be about work that has been undone"
	case w.doubtOfMissedChild() != "":
		return "It " + w.doubtOfMissedChild()
	case w.hasRiskyChild():
		return "One of its children may not be safe to repeat, because it was not undone, has met a failure or a timeout, was started by somebody else, " +
			"or was cancelled, retried, freed, signalled or restarted. " +
			"A failed child keeps its steps only if you first retry it by its own key"
	}
	return ""
}

func (s *step) hasReadSignal() bool { return s.kind == signalStep && s.progress == succeeded }

// mayHaveEffect reports whether s can change anything outside the journal, which does not tell an Update from a Local.
func (w *Run) mayHaveEffect(s *step) bool {
	switch s.kind {
	case localStep:
		return s.name != nowName && s.name != randName
	case eachStep:
		return s.loadBatch(w.tx).Items > 0
	default:
		return s.kind.actsOutside()
	}
}

func (w *Run) wasRefused(s *step) bool {
	return s.progress == failed && s.kind.actsOutside() && !w.unfinished(s)
}
