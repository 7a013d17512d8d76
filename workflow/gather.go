package workflow

import (
	"time"

	"github.com/ringcore/ringcore"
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

// gathering is the state of a run whose function gathers results. It is zero for any other.
type gathering struct {
	open      int           // steps with the method of the awaited one, whose results are still to come
	pause     time.Duration // by which a replay may be postponed
	postponed bool          // the function could go on, and the timer for that is set
}

// gather notes that the function has passed a wait for s. A result that it only reads again does not count.
func (w *Run) gather(s *step) {
	if s.gatheredBy != w {
		s.gatheredBy = w
		w.gathered++
	}
}

// noteGathering follows a call of the function, and precedes setting the timer for the next.
func (w *Run) noteGathering() {
	if w.header.Gathering.postponed {
		w.tx.Cancel(resumeCommand(w.service.name).Name)
	}
	w.header.Gathering = gathering{}
	if w.stopped != waits || w.gathered < minGathered {
		return
	}
	g := gathering{pause: min(time.Duration(w.gathered)*pausePerResult, maxGatherPause)}
	awaited := w.steps[w.waiting[0]]
	for _, s := range w.steps {
		if s.progress == failed && s.sightedBy != w { // the next result may lead the function to it
			return
		}
		sameMethod := s.kind == awaited.kind && s.name == awaited.name // any other may run in the background for long
		if sameMethod && !s.done() && s.kind.actsOutside() {
			g.open++
		}
	}
	w.header.Gathering = g
}

// count notes the outcome of a step. That of another method only brings the next replay forward.
func (g *gathering) count(s *step) {
	if g.open > 0 && s.progress == succeeded && s.kind.actsOutside() {
		g.open--
	} else {
		g.open = 0
	}
}

// advanceSoon is advance, unless further results can share the replay.
func (t *turn) advanceSoon() error {
	g := &t.header.Gathering
	if g.open == 0 {
		return t.advance()
	}
	if !g.postponed {
		g.postponed = true
		setTimer(t.tx, resumeCommand(t.service.name), t.shortenForTimers(g.pause))
	}
	return t.save()
}

// shortenForTimers limits a pause to a twentieth of the time until the run's next timer, which may be a deadline.
func (t *turn) shortenForTimers(pause time.Duration) time.Duration {
	for _, s := range t.loadSteps() {
		if s.kind == timerStep && !s.done() {
			pause = min(pause, timeOf(s.due).Sub(t.tx.Now())/20)
		}
	}
	return max(pause, 0)
}

// openCaughtUp is open for an event that must not overtake the results which have come before it.
func (s *service) openCaughtUp(tx *ringcore.Tx) *turn {
	t := s.open(tx)
	if t != nil && t.header.Gathering.postponed {
		tx.Fail(t.advance())
	}
	return t
}
