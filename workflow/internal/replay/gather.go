package replay

import (
	"time"

	"github.com/ringcore/ringcore/workflow/internal/event"
	"github.com/ringcore/ringcore/workflow/internal/record"
)

// A function that begins many steps, and then waits for each in turn, would be replayed for each result, only to reach
// its next wait. So such results share a replay. That never delays the last result, a failure, a timer, a signal or a cancel.

// A function gathers once it has got minGathered new results since its last step. The pause grows with their number,
// and so with the cost of a replay. That keeps the cost of all replays linear in the number of results.
const (
	minGathered    = 16
	pausePerResult = 5 * time.Millisecond
	maxGatherPause = time.Second
)

// gather notes that the function has passed a wait for s. A result that it only reads again does not count.
func (r *Replay) gather(s *record.Step) {
	if !s.Seen.Gathered {
		s.Seen.Gathered = true
		r.gathered++
	}
}

// noteGathering follows a call of the function, and precedes setting the timer for the next.
func (r *Replay) noteGathering() {
	if r.Header.Gathering.Postponed {
		r.Tx.Cancel(event.Resume(r.Service).Name)
	}
	r.Header.Gathering.End()
	if r.Stopped != Waits || r.gathered < minGathered {
		return
	}
	open := 0
	awaited := r.Steps[r.waiting[0]]
	for _, s := range r.Steps {
		if s.Progress == record.StepFailed && !s.Seen.Sighted { // the next result may lead the function to it
			return
		}
		sameMethod := s.Kind == awaited.Kind && s.Name == awaited.Name // any other may run in the background for long
		if sameMethod && !s.Done() && s.Kind.ActsOutside() {
			open++
		}
	}
	r.Header.Gathering.Begin(open, min(time.Duration(r.gathered)*pausePerResult, maxGatherPause))
}
