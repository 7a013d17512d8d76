package workflow

import (
	"slices"
	"time"
)

// First goes by the order in which outcomes reach the run. An outage, a pause or a rollback holds them up, and they then
// arrive in any order. This file corrects that where the true order is known, and warns where it is not.

const (
	// signalGrace is how long after its due time a timer may still lose to a signal.
	signalGrace = time.Second
	// lateDeadline is a delay of a timer that no failover explains.
	lateDeadline = 10 * time.Second
)

// delay returns how long after a due time something has reached the run. Times of arrival never fall, so they lie in
// the future after the clocks were set back.
func (t *turn) delay(due, arrived int64) time.Duration {
	arrived = min(arrived, t.tx.Now().UnixMicro())
	return timeOf(arrived).Sub(timeOf(due))
}

// enforceDeadline returns the winner of a race, given the first step to arrive. A signal or a timer loses to the
// earliest timer that was due before it. A result does not: its step has had its effect, and may have ended in time.
func (w *Run) enforceDeadline(first *step, arrived int64, rivals []*step) *step {
	var longest time.Duration
	switch {
	case first.kind == signalStep:
		longest = signalGrace
		if _, unread, _ := oldestSignal(w.tx, first.name); !first.done() {
			arrived -= unread.Ahead
		}
	case first.kind == timerStep && first.progress == succeeded:
		longest = w.delay(first.due, arrived)
	default:
		return first
	}
	winner := first
	for _, s := range rivals {
		if s.kind == timerStep && s.progress != failed && w.delay(s.due, arrived) > longest {
			winner = s
			longest = w.delay(s.due, arrived)
		}
	}
	if winner != first && !winner.done() {
		w.tx.Cancel(w.header.tag(winner))
		w.settle(winner, mustEncode(none{}), nil)
	}
	return winner
}

// warnOfLateDeadline warns if the winner of a race is a timer that was held up, since its rivals may have been too.
func (w *Run) warnOfLateDeadline(winner *step, rivals []*step) {
	if winner.kind != timerStep || winner.progress != succeeded {
		return
	}
	late := w.delay(winner.due, winner.ended)
	i := slices.IndexFunc(rivals, func(s *step) bool { return s.kind != timerStep })
	switch {
	case i < 0:
	case winner.shortened:
		w.notice(doubtfulRun, "retried deadline", "has timed out by a timer, most of whose time had passed before its retry, so %v did not get its full time. "+
			"Check the retried runs, and retry them afresh by their keys if that work is still wanted", rivals[i])
	case late >= lateDeadline:
		w.notice(doubtfulRun, "deadline", "has timed out by a timer that came %v late, as after an outage or a rollback. "+
			"Its rival, %v, may have been in time: check the run", late.Round(time.Second), rivals[i])
	}
}

// warnIfOvertaken is for an outcome whose delivery has failed before. The journal does not say which steps are in a
// race, so any timer or First counts that has ended while the step was open. So does a Restart, which leaves no journal.
func (t *turn) warnIfOvertaken(run string, index int) {
	if run == t.header.ID && !t.overtaken(index) {
		return
	}
	t.notice(doubtfulRun, "overtaken", "has gone on without step %d, whose outcome could not be delivered for a while, "+
		"as during a rollback: check whether it has wrongly timed out", index+1)
}

func (t *turn) overtaken(index int) bool {
	late := t.loadStep(index)
	if late == nil || late.done() || !late.kind.actsOutside() {
		return false
	}
	return slices.ContainsFunc(t.loadSteps(), func(s *step) bool {
		return (s.kind == timerStep || s.kind == firstStep) && s.progress == succeeded && s.ended > late.began
	})
}
