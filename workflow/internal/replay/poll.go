package replay

import "github.com/ringcore/ringcore/workflow/internal/record"

// Poll takes the step of a workflow.Signal.Poll, which has its outcome at once. check says why it cannot begin.
//
// It is stored as a signal's step, so that retries know that the run has read a signal. One that finds none is stored as
// cancelled, and counts as cancelled by the function. A retry would else take it for a step that the failure has
// cancelled, and repeat it with another outcome.
func (r *Replay) Poll(signal string, check func(*record.Step) error) *record.Step {
	s := r.Take(record.PollOf(signal), nil, func(s *record.Step) error {
		if err := check(s); err != nil {
			return err
		}
		r.Receive(s)
		if s.Done() {
			return nil
		}
		return r.refuseStep(s)
	})
	if s != nil && s.Progress == record.StepFailed {
		r.sight(s, false)
	}
	return s
}
