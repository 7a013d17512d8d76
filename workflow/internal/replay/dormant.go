package replay

import (
	"slices"

	"github.com/ringcore/ringcore/workflow/internal/record"
)

// IsDormant reports whether a wait would begin s again. It does not once the function has cancelled s, or has failed.
func (r *Replay) IsDormant(s *record.Step) bool {
	return s.Progress == record.StepFailed && !s.Seen.Sighted && s.Index >= r.UndoFrom && slices.Contains(r.Header.Course.Dormant, s.Index)
}

// wake ends the turn if one of the steps is dormant. The next replay begins those again, since it has their arguments.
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
