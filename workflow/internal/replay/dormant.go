package replay

import (
	"slices"

	"github.com/ringcore/ringcore/workflow/internal/record"
)

// IsDormant reports whether s is dormant: it has failed, and begins again if the function waits for it.
//
// A function may give up on a step without cancelling it, as when a timeout wins against it. A retry of the run must
// not repeat work that nobody wants, so it leaves such a step dormant instead of beginning it again. The step is no
// longer dormant once the function has cancelled it, or has returned an error.
func (r *Replay) IsDormant(s *record.Step) bool {
	return s.Progress == record.StepFailed && !s.Seen.Sighted && s.Index >= r.UndoFrom && slices.Contains(r.Header.Course.Dormant, s.Index)
}

// wake is called when the function waits for the steps. If some are dormant, it marks them to begin again, and
// interrupts the function. They begin in the next replay, since their arguments are known only where the function takes
// them.
func (r *Replay) wake(steps []*record.Step) {
	var woken []int
	for _, s := range steps {
		if r.IsDormant(s) {
			woken = append(woken, s.Index)
		}
	}
	if len(woken) == 0 {
		return
	}
	r.BeforeWrite()
	r.Header.Course.Wake(woken)
	r.Interrupt(Yields)
}
