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

// overdueAt returns how long a timer has been due at some moment. One that is set for the past is due when it is set.
func (s *step) overdueAt(moment int64) time.Duration {
	return timeOf(moment).Sub(timeOf(max(s.due, s.began)))
}

// enforceDeadline returns the winner of a race, given the first step to arrive. A signal loses to the earliest timer
// that was due well before it. A result does not: its step has had its effect, and may have ended in time.
func (w *Run) enforceDeadline(first *step, arrived int64, rivals []*step) *step {
	if first.kind != signalStep {
		return first
	}
	winner := first
	longest := signalGrace
	for _, s := range rivals {
		if s.kind == timerStep && s.progress != failed && s.overdueAt(arrived) > longest {
			winner = s
			longest = s.overdueAt(arrived)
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
	late := winner.overdueAt(winner.ended)
	i := slices.IndexFunc(rivals, func(s *step) bool { return s.kind != timerStep })
	if late >= lateDeadline && i >= 0 {
		w.notice(doubtfulRun, "deadline", "has timed out by a timer that came %v late, as after an outage or a rollback. "+
			"Its rival, %v, may have been in time: check the run", late.Round(time.Second), rivals[i])
	}
}

// warnIfOvertaken is for an outcome whose delivery has failed before. The journal does not say which steps were in a
// race, so any that was decided while the step was open counts.
func (t *turn) warnIfOvertaken(answered *step) {
	decided := func(s *step) bool { return s.index > answered.index && s.kind == firstStep && s.progress == succeeded }
	if answered.kind.actsOutside() && slices.ContainsFunc(t.loadSteps(), decided) {
		t.notice(doubtfulRun, "overtaken", "has decided a First without %v, whose outcome could not be delivered for a while, "+
			"as during a rollback: check the run", answered)
	}
}
