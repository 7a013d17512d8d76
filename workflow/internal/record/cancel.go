package record

import "github.com/ringcore/ringcore"

// A cancel has two stages. It is pending from its request until the function next waits. That wait returns ErrCanceled,
// and the header records which wait it was, since every later replay must see the cancel at the same place.

// RequestCancel makes a cancel pending.
func (h *Header) RequestCancel(tx *ringcore.Tx) {
	if h.CanceledAt != nil {
		h.Course.CanceledBefore = append(h.Course.CanceledBefore, *h.CanceledAt)
	}
	h.clearCancel()
	h.Canceled = h.NextTime(tx)
	h.Cancels++
}

// RequestParentsCancel is RequestCancel by the run's parent. A retry of the parent may take that back, unless somebody
// else has cancelled the run before.
func (h *Header) RequestParentsCancel(tx *ringcore.Tx) {
	canceledByOther := h.WasCanceled() && !h.CanceledByParent
	h.RequestCancel(tx)
	h.CanceledByParent = !canceledByOther
}

// DeliverCancel records the wait that the pending cancel ends.
func (h *Header) DeliverCancel(at WaitPoint) {
	at.Timeout = h.Canceled == h.TimedOut
	h.CanceledAt = &at
}

// TakeBackCancel forgets the last cancel of a run that has ended. The run then counts as failed, so a retry can resume it.
func (h *Header) TakeBackCancel() {
	h.State = Failed
	h.clearCancel()
	h.Cancels--
}

// Withdraw notes a cancel or a kill that has found nothing to stop.
func (h *Header) Withdraw() { h.Withdrawn = true }

func (h *Header) clearCancel() {
	h.Canceled = 0
	h.CanceledAt = nil
	h.CanceledByParent = false
}

// WasCanceled reports whether the run has taken a cancel. Unlike its function, it remembers that through a Restart.
func (h *Header) WasCanceled() bool { return h.Cancels > 0 || h.Canceled != 0 } // release 4 does not count

// CanceledBeforeRestart reports whether the function has seen a cancel in an earlier journal.
func (h *Header) CanceledBeforeRestart() bool {
	inJournal := len(h.Course.CanceledBefore)
	if h.Canceled != 0 {
		inJournal++
	}
	return h.Cancels > inJournal
}

// CancelPending reports whether the run has a cancel that no wait has returned yet.
func (h *Header) CancelPending() bool { return h.Canceled != 0 && h.CanceledAt == nil }

// PrecedesCancel reports whether s began before the wait that the latest cancel has ended.
func (h *Header) PrecedesCancel(s *Step) bool {
	return h.CanceledAt != nil && s.Index < h.CanceledAt.Taken
}

// NeedsNoCancel reports whether the run takes no further step forward, and has not completed in spite of a cancel.
func (h *Header) NeedsNoCancel() bool {
	if h.State == Completed {
		return !h.WasCanceled()
	}
	return h.State.Ended() || h.Course.UndoFrom != nil || h.HasLastingCancel()
}

// IsStopping reports whether the run was cancelled, was killed or has failed, and has yet to finish what follows from that.
func (h *Header) IsStopping() bool {
	if h.State.Ended() {
		return h.Closing
	}
	return h.WasCanceled() || h.Course.UndoFrom != nil
}

// MissedCancel reports whether somebody has cancelled the run, and no wait has seen that, since its step had already failed.
func (h *Header) MissedCancel() bool { return h.CancelPending() && !h.CanceledByParent }

// StoppedByUser reports whether somebody other than its parent has cancelled or killed the run.
func (h *Header) StoppedByUser() bool {
	return h.State == Killed || h.State == Canceled && !h.CanceledByParent
}
