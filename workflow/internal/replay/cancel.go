package replay

import (
	"errors"
	"slices"

	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow/internal/record"
)

// Canceled is workflow.Run.Canceled.
func (r *Replay) Canceled() bool {
	if r.Enter() != nil {
		return false
	}
	r.heedsCancel = r.cancelsSeen > 0
	return r.heedsCancel
}

// Cancel is workflow.Future.Cancel.
func (r *Replay) Cancel(s *record.Step) {
	if r.Enter() != nil {
		return
	}
	if !s.Seen.Won { // a winner had ended by now, even if a retry has begun it again
		r.sight(s, false)
		r.cancel(s)
	}
	r.position++
}

// StopBatch cancels a batch whose wait a cancel has ended, and waits for its tasks. Only a live replay calls cancelTries.
func (r *Replay) StopBatch(s *record.Step, cancelTries func()) {
	r.stoppingBatch = true
	r.cancel(s)
	if r.Mode == Live {
		cancelTries()
	}
	r.finish([]*record.Step{s})
	r.stoppingBatch = false
}

// cancel asks an open step to end.
func (r *Replay) cancel(s *record.Step) {
	if s.Progress == record.StepOpen && s.Kind != record.CallStep {
		r.BeforeWrite()
		if r.canceler().unreachable(s) {
			r.Misfit("%v cannot be cancelled, since this node lacks its service", s)
		}
		r.canceler().cancelStep(s)
	}
}

// nextCanceledWait returns the first wait that a cancel has ended and this call has yet to reach; nil if there is none.
func (r *Replay) nextCanceledWait() *record.WaitPoint {
	switch earlier := r.Header.Course.CanceledBefore; {
	case r.cancelsSeen < len(earlier):
		return &earlier[r.cancelsSeen]
	case r.cancelsSeen == len(earlier):
		return r.Header.CanceledAt
	}
	return nil
}

// cancelEnds reports whether a pending cancel ends the wait for s. A run that was held may have got the outcome of s
// meanwhile.
func (r *Replay) cancelEnds(s *record.Step) bool {
	endedBefore := s.Done() && s.Ended <= r.Header.Canceled
	return r.Header.CancelPending() && !r.Undoing && !endedBefore
}

// warnOfRepeatedCancel precedes the end of the wait for s by a cancel.
func (r *Replay) warnOfRepeatedCancel(s *record.Step) {
	if r.cancelsSeen > 0 {
		r.Store.Notice(record.DoubtfulRun, "repeated cancel", "was cancelled again while it waited for %v, which may be part of a clean-up: "+
			"check that nothing is left to do. No cancel interrupts an Undo function", s)
	}
}

// warnOfIgnoredCancel follows a call of the function.
//
// Work that begins after a cancel may be a clean-up, as in a deferred function, after which the function returns the
// cancel. Nothing tells that from going on. So the warning comes only when the function completes, restarts, or waits
// for anything but such work.
func (r *Replay) warnOfIgnoredCancel(failure error) {
	completes := r.Stopped == NotStopped && failure == nil
	keepsWaiting := r.Stopped == Waits && !r.worksSinceCancel(r.waiting)
	goesOn := completes || IsRestart(failure) || keepsWaiting
	ignored := r.cancelsSeen > 0 && !r.heedsCancel && !r.Undoing && !r.stoppingBatch && goesOn
	tooLate := completes && r.Header.CancelPending()
	if ignored || tooLate {
		r.Store.Notice(record.DoubtfulRun, "cancel", "has gone on after a cancel: if it still runs, cancel it again or kill it. Its function should return the errors of its waits, or ask w.Canceled() after each wait")
	}
}

// FollowsCancel reports whether the function has taken s after it saw the latest cancel.
func (r *Replay) FollowsCancel(s *record.Step) bool {
	return r.cancelsSeen > 0 && !r.Header.PrecedesCancel(s)
}

// CleansUp reports whether the function has heeded a cancel, and waits for work that it has begun since.
func (r *Replay) CleansUp() bool { return r.heedsCancel && r.worksSinceCancel(r.Header.Waiting) }

// worksSinceCancel reports whether one of the steps is a task, call or child that has begun since the latest cancel.
func (r *Replay) worksSinceCancel(steps []int) bool {
	begunSince := func(i int) bool { return r.Steps[i].Kind.ActsOutside() && !r.Header.PrecedesCancel(r.Steps[i]) }
	return slices.ContainsFunc(steps, begunSince)
}

// EndsByCancel reports whether the function has returned the cancel of its run.
func (r *Replay) EndsByCancel(failure error) bool {
	return r.cancelsSeen > 0 && errors.Is(failure, typed.ErrCanceled)
}

func (r *Replay) canceler() Canceler { return Canceler{r.Run} }
