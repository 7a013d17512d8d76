package record

import "github.com/ringcore/ringcore"

// A run with Workflow.StopOnCancel takes a cancel like any other, but the point at which its function gets that cancel is
// marked as lasting. Replays read only that mark, and never the run's rule. So a cancel that an older release has
// delivered replays as it did then, and a parent's retry, which takes the cancel back, also takes its effect back.

// NoWait is the Step of a WaitPoint at which the function did not wait: it was about to take a step, or had returned.
const NoWait = -1

// SetStopOnCancel gives an empty journal the rule that its workflow declares.
func (h *Header) SetStopOnCancel(stop bool) { h.StopOnCancel = stop }

// CancelWillLast reports whether the run has a pending cancel, after which only its Undo functions may begin steps.
func (h *Header) CancelWillLast(tx *ringcore.Tx) bool {
	if !h.StopOnCancel || !h.CancelPending() {
		return false
	}
	goesForward := !h.State.Ended() && h.Course.UndoFrom == nil
	return goesForward && tx.Capability(ExecutionsCapability) > 0
}

// HasLastingCancel reports whether the function has got such a cancel.
func (h *Header) HasLastingCancel() bool { return h.CanceledAt != nil && h.CanceledAt.Lasts }
