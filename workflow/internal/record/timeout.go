package record

import (
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/services/runcalls"
)

// TimeoutCapability says that all members cancel a run at its deadline, and replay that cancel as a timeout.
const TimeoutCapability = runcalls.TimeoutCapability

// SetDeadline notes when the run times out. It is called when a run begins, or goes on after its end.
func (h *Header) SetDeadline(at time.Time) { h.Deadline = at.UnixMicro() }

// IsLate reports whether the run is past its deadline, and has not been cancelled for that.
func (h *Header) IsLate(tx *ringcore.Tx) bool {
	return h.Deadline != 0 && h.TimedOut == 0 && !h.State.Ended() && tx.Passed(TimeOf(h.Deadline))
}

// RequestTimeout is RequestCancel by the run's deadline.
func (h *Header) RequestTimeout(tx *ringcore.Tx) {
	h.RequestCancel(tx)
	h.TimedOut = h.Canceled
}

// LastCanceledByTimeout reports whether the run has timed out, and has no later cancel in its journal.
func (h *Header) LastCanceledByTimeout() bool {
	return h.TimedOut != 0 && (h.Canceled == h.TimedOut || h.Canceled == 0)
}

// needsTimeouts reports whether a release without them would miss the run's deadline, or replay it wrongly in a retry.
func (h *Header) needsTimeouts() bool {
	if h.State.Ended() {
		return h.TimedOut != 0 && h.State == Failed
	}
	return h.Deadline != 0
}

// EndedByTimeout reports whether the run has ended as canceled, and its deadline was the cause.
func (h *Header) EndedByTimeout() bool { return h.State == Canceled && h.LastCanceledByTimeout() }

// WaitingAtDeadline returns the step for which the function waited when the run timed out. It returns NoWait if that is
// not known.
func (h *Header) WaitingAtDeadline() int {
	switch {
	case h.CanceledAt != nil && h.CanceledAt.Timeout:
		return h.CanceledAt.Step
	case h.CancelPending() && len(h.Waiting) == 1:
		return h.Waiting[0]
	}
	return NoWait
}
