package replay

import (
	"slices"

	"github.com/ringcore/ringcore/workflow/internal/record"
)

// A partition bounds the pending calls that descend from one command, to stop a handler that multiplies them. A function
// that begins many steps with large arguments before it waits looks the same. It must not be parked for that, so it pauses
// before a step while there is no room, and goes on when earlier steps have ended. The function cannot tell.

// fanOutWindow is how many of the latest steps show whether a run fans out. A run with no open step among them only
// replaces one call by the next, for which there is always room.
const fanOutWindow = 16

// withinRoom returns how to start the new step s.
func (r *Replay) withinRoom(s *record.Step, start func(*record.Step) error) func(*record.Step) error {
	if r.FansOut(s) && !r.Tasks().MayGrow(nil) {
		return r.WaitForRoom
	}
	return start
}

// FansOut reports whether the new step s needs room beside that of the run's open steps.
func (r *Replay) FansOut(s *record.Step) bool {
	latest := r.Steps[max(len(r.Steps)-fanOutWindow, 0):]
	return addsCall(s) && slices.ContainsFunc(latest, addsCall) && r.Tx.Deferred()
}

// WaitForRoom interrupts the function in place of starting s.
//
// A cancel must not wait for room, and the function can see it only at a wait. So the steps up to there end without starting.
func (r *Replay) WaitForRoom(s *record.Step) error {
	if !r.Header.CancelPending() || r.Compensates() {
		r.LacksRoom = true
		r.Interrupt(Yields)
	}
	return r.refuseStep(s)
}

// addsCall reports whether s is open, and is a task, message or timer meanwhile. A batch bounds its own calls.
func addsCall(s *record.Step) bool {
	return !s.Done() && s.Kind != record.EachStep && (s.Kind.ActsOutside() || s.Kind == record.TimerStep)
}
