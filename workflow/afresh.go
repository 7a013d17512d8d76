package workflow

import "slices"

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
	case !failsAsBefore && slices.ContainsFunc(w.steps[:forward], w.wasRefused):
		return "This release does not replay it up to its failure, and it has a refused step"
	case w.mayHideRefusal():
		return hiddenRefusal
	case h.Exhausted || h.CanceledByParent:
		return w.riskOfOverturning(failure)
	}
	return ""
}

// riskOfOverturning looks for a decision against the run's work. What ran out of tries may be only the notice of that.
func (w *Run) riskOfOverturning(failure error) string {
	refusal := func(g sighting) bool { return g.read && (w.wasRefused(g.step) || g.step.kind == localStep) }
	timeout := func(s *step) bool { return s.kind == timerStep && s.wonIn == w }
	returned := func(g sighting) bool { return g.read && w.unexpected(g.step) && w.carries(failure, g.step) }
	switch {
	case slices.ContainsFunc(w.sightings.all, refusal):
		return "One of its steps has got a business refusal or a local error"
	case slices.ContainsFunc(w.steps, timeout):
		return "One of its waits has timed out"
	case w.exhausted != nil && !slices.ContainsFunc(w.sightings.all, returned):
		return "It has returned an error of its own, which does not wrap that of the step that ran out of tries"
	}
	return ""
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
		return "One of its children may not be safe to repeat, because it was not undone, has ignored a failure, was started by somebody else, " +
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
