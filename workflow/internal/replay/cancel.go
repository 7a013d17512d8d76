package replay

import (
	"errors"

	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow/internal/record"
)

// Canceled is workflow.Run.Canceled.
func (r *Replay) Canceled() bool {
	if r.Enter() != nil {
		return false
	}
	r.HeedsCancel = r.CancelsSeen > 0
	return r.HeedsCancel
}

// Cancel asks an open step to end.
func (r *Replay) Cancel(s *record.Step) {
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
	case r.CancelsSeen < len(earlier):
		return &earlier[r.CancelsSeen]
	case r.CancelsSeen == len(earlier):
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
	if r.CancelsSeen > 0 {
		r.Store.Notice(record.DoubtfulRun, "repeated cancel", "was cancelled again while it waited for %v, which may be part of a clean-up: "+
			"check that nothing is left to do. No cancel interrupts an Undo function", s)
	}
}

// EndsByCancel reports whether the function has returned the cancel of its run.
func (r *Replay) EndsByCancel(failure error) bool {
	return r.CancelsSeen > 0 && errors.Is(failure, typed.ErrCanceled)
}

func (r *Replay) canceler() Canceler { return Canceler{r.Run} }
