package workflow

import (
	"slices"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
)

// maxCancels bounds the waits that a header lists as cancelled.
const maxCancels = 500

// Canceled reports whether a cancel of this run has interrupted one of its waits so far. Use it to distinguish that
// from the ErrCanceled of a cancelled child or task. If the function continues after a cancel without having called
// Canceled, the cluster's status warns.
func (w *Run) Canceled() bool {
	if w.enter() != nil {
		return false
	}
	w.heedsCancel = w.cancelsSeen > 0
	return w.heedsCancel
}

// nextCanceledWait returns the first wait that a cancel has ended and this call has yet to reach; nil if there is none.
func (w *Run) nextCanceledWait() *waitPoint {
	switch earlier := w.header.Course.CanceledBefore; {
	case w.cancelsSeen < len(earlier):
		return &earlier[w.cancelsSeen]
	case w.cancelsSeen == len(earlier):
		return w.header.CanceledAt
	}
	return nil
}

// cancelPending reports whether the run has a cancel that no wait has returned yet.
func (h *header) cancelPending() bool { return h.Canceled != 0 && h.CanceledAt == nil }

// precedesCancel reports whether s began before the wait that the latest cancel has ended.
func (h *header) precedesCancel(s *step) bool {
	return h.CanceledAt != nil && s.index < h.CanceledAt.Taken
}

// stepAfterCancel returns the first step that the run has taken after its latest cancel; nil if there is none.
func (t *turn) stepAfterCancel() *step {
	if t.header.CanceledAt == nil {
		return nil
	}
	return t.loadStep(t.header.CanceledAt.Taken)
}

// cancelEnds reports whether a pending cancel ends the wait for s. A run that was held may have got the outcome of s
// meanwhile.
func (w *Run) cancelEnds(s *step) bool {
	endedBefore := s.done() && s.ended <= w.header.Canceled
	return w.header.cancelPending() && !w.undoing && !endedBefore
}

// warnOfIgnoredCancel follows a call of the function.
func (w *Run) warnOfIgnoredCancel(failure error) {
	completes := w.stopped == notStopped && failure == nil
	goesOn := completes || isRestart(failure) || w.stopped == waits
	ignored := w.cancelsSeen > 0 && !w.heedsCancel && !w.undoing && !w.stoppingBatch && goesOn
	tooLate := completes && w.header.cancelPending()
	if ignored || tooLate {
		w.notice(doubtfulRun, "cancel", "has gone on after a cancel: if it still runs, cancel it again or kill it. Its function should return the errors of its waits, or ask w.Canceled() after each wait")
	}
}

func (s *service) onCancel(tx *ringcore.Tx, _ none) (none, error) {
	tx.UseReserve()
	t := s.openCaughtUp(tx)
	switch {
	case t == nil:
		return none{}, noRun(tx)
	case t.header.needsNoCancel():
		return none{}, t.withdraw()
	}
	if err := t.refuseCancel(); err != nil {
		return none{}, err
	}
	t.requestCancel()
	return none{}, t.advance()
}

// needsNoCancel reports whether the run takes no further step forward, and has not completed in spite of a cancel.
func (h *header) needsNoCancel() bool {
	if h.State == Completed {
		return h.status().Cancels == 0
	}
	return h.State.ended() || h.Course.UndoFrom != nil
}

// withdraw records a cancel or a kill that finds nothing to stop. Its sender relies on it, so a retry must know.
func (t *turn) withdraw() error {
	if t.header.State == Completed || t.header.Withdrawn {
		return nil
	}
	t.header.Withdrawn = true
	t.warnFormerParents()
	return t.save()
}

// refuseCancel returns why a run that needs a cancel cannot take it; nil if it can.
func (t *turn) refuseCancel() error {
	var why string
	switch h := &t.header; {
	case h.State == Completed:
		why = "it has gone on after an earlier cancel, and has completed"
	case h.cancelPending():
		why = "an earlier cancel will end its next wait. Wait for that, or kill it"
	case h.Canceled != 0 && h.Course.Format < format2, len(h.Course.CanceledBefore) == maxCancels:
		why = "it has gone on after a cancel, and its journal cannot take another. Kill it"
	default:
		return nil
	}
	return typed.Permanent(ringcore.Errorf(ringcore.CodeConflict, "the run %q takes no cancel: %s", t.tx.Key(), why))
}

func (t *turn) requestCancel() {
	h := &t.header
	if h.CanceledAt != nil {
		h.Course.CanceledBefore = append(h.Course.CanceledBefore, *h.CanceledAt)
	}
	h.Canceled = h.nextTime(t.tx)
	h.CanceledAt = nil
	h.CanceledByParent = false
	h.Cancels++
}

// onCancelChild cancels a run for a step that waits for it. If others wait too, or a caller has started it,
// only that step ends.
func (s *service) onCancelChild(tx *ringcore.Tx, p parent) (none, error) {
	tx.UseReserve()
	t := s.openCaughtUp(tx)
	if t == nil { // the start was dropped, is parked, or waits for a release with its workflow
		p.answer(tx, mustEncode(childFailure{Repeatable: true}), typed.ProblemOf(ErrCanceled))
		return none{}, earlyCancels.Put(tx, p.Tag, none{})
	}
	if !slices.Contains(t.header.Parents, p) { // the step has had its answer
		return none{}, tx.Err()
	}
	if t.header.Child && len(t.header.Parents) == 1 {
		t.cancelForParent()
		return none{}, t.advance()
	}
	t.header.Parents = slices.DeleteFunc(t.header.Parents, func(other parent) bool { return other == p })
	p.answer(tx, nil, typed.ProblemOf(ErrCanceled))
	return none{}, t.save()
}

// cancelForParent may leave the run as it is. Either way, the parent waits for its end.
func (t *turn) cancelForParent() {
	if t.header.needsNoCancel() || t.refuseCancel() != nil {
		return
	}
	if t.cleansUp() {
		t.notice(doubtfulRun, "clean-up", "is acting on an earlier cancel, so its parent waits and has not cancelled it. If it does not end, cancel it again")
		return
	}
	canceledByOther := t.header.Canceled != 0 && !t.header.CanceledByParent
	t.requestCancel()
	t.header.CanceledByParent = !canceledByOther
}

// cleansUp reports whether the function has heeded a cancel, and waits for work that it has begun since.
func (t *turn) cleansUp() bool {
	if t.header.CanceledAt == nil {
		return false
	}
	w := t.load().dryRun()
	_, _ = w.execute() // only where it stops matters
	begunSince := func(i int) bool { return w.steps[i].kind.actsOutside() && !t.header.precedesCancel(w.steps[i]) }
	return w.heedsCancel && slices.ContainsFunc(t.header.Waiting, begunSince)
}

// warnOfRepeatedCancel precedes the end of the wait for s by a cancel.
func (w *Run) warnOfRepeatedCancel(s *step) {
	if w.cancelsSeen > 0 {
		w.notice(doubtfulRun, "repeated cancel", "was cancelled again while it waited for %v, which may be part of a clean-up: "+
			"check that nothing is left to do. No cancel interrupts an Undo function", s)
	}
}

func (s *service) onKill(tx *ringcore.Tx, _ none) (none, error) {
	tx.UseReserve()
	t := s.open(tx)
	switch {
	case t == nil && hasSignals(tx):
		clearMap(tx, signalsMap)
		tx.Cancel(resumeCommand(s.name).Name)
		return none{}, tx.Err()
	case t == nil:
		return none{}, noRun(tx)
	case t.header.State.ended():
		return none{}, t.withdraw()
	}
	t.end(Killed, nil, ErrKilled)
	return none{}, t.closeSteps()
}

// closeSteps cancels the open steps of a run that was killed, over as many turns as that takes.
func (t *turn) closeSteps() error {
	steps := t.loadSteps()
	t.cancelSteps(steps, taskStep, eachStep, childStep, timerStep, signalStep, firstStep)
	t.cancelTriesNow(steps)
	t.header.Closing = t.full()
	if t.header.Closing {
		setTimer(t.tx, resumeCommand(t.service.name), 0)
	}
	return t.save()
}
