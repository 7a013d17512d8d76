package workflow

import (
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/workflow/internal/event"
	"github.com/ringcore/ringcore/workflow/internal/record"
)

// advanceSoon is advance, unless further results can share the replay.
func (t *turn) advanceSoon() error {
	g := &t.Header.Gathering
	if g.Open == 0 {
		return t.advance()
	}
	if !g.Postponed {
		g.Postpone()
		event.SetTimer(t.Tx, event.Resume(t.service.name), t.shortenForTimers(g.Pause))
	}
	return t.Store.Save()
}

// shortenForTimers limits a pause to a twentieth of the time until the run's next timer, which may be a deadline.
func (t *turn) shortenForTimers(pause time.Duration) time.Duration {
	for _, s := range t.Store.LoadSteps() {
		if s.Kind == record.TimerStep && !s.Done() {
			pause = min(pause, record.TimeOf(s.Due).Sub(t.Tx.Now())/20)
		}
	}
	return max(pause, 0)
}

// openCaughtUp is open for an event that must not overtake the results which have come before it, nor the run's
// deadline.
func (s *service) openCaughtUp(tx *ringcore.Tx) *turn {
	t := s.open(tx)
	if t != nil && t.Header.Gathering.Postponed {
		tx.Fail(t.advance())
	}
	if t != nil && t.Header.IsLate(tx) {
		tx.Fail(t.timeOut())
	}
	return t
}
