package replay

import (
	"slices"
	"time"

	"github.com/ringcore/ringcore/workflow/internal/record"
)

// Judge picks the winner of a First.
//
// First goes by the order in which outcomes reach the run. An outage, a pause or a rollback holds them up, and they then
// arrive in any order. The judge corrects that where the true order is known, and warns where it is not.
type Judge struct{ replay *Replay }

// Judge returns that of r.
func (r *Replay) Judge() Judge { return Judge{r} }

// lateDeadline is a delay of a timer that no failover explains.
const lateDeadline = 10 * time.Second

// delay returns how long after a due time something has reached the run. Times of arrival never fall, so they lie in
// the future after the clocks were set back.
func (j Judge) delay(due, arrived int64) time.Duration {
	arrived = min(arrived, j.replay.Tx.Now().UnixMicro())
	return record.TimeOf(arrived).Sub(record.TimeOf(due))
}

// enforceDeadline returns the winner of a race, given the first step to arrive. A signal or a timer loses to the
// earliest timer that was due before it. A result does not: its step has had its effect, and may have ended in time.
func (j Judge) enforceDeadline(first *record.Step, arrived int64, rivals []*record.Step) *record.Step {
	var longest time.Duration
	switch {
	case first.Kind == record.SignalStep:
		longest = record.SignalGrace
		if _, unread, _ := record.OldestSignal(j.replay.Tx, first.Name); !first.Done() {
			arrived -= unread.Ahead
		}
	case first.Kind == record.TimerStep && first.Progress == record.StepSucceeded:
		longest = j.delay(first.Due, arrived)
	default:
		return first
	}
	winner := first
	for _, s := range rivals {
		if s.Kind == record.TimerStep && s.Progress != record.StepFailed && j.delay(s.Due, arrived) > longest {
			winner = s
			longest = j.delay(s.Due, arrived)
		}
	}
	if winner != first && !winner.Done() {
		j.replay.Tx.Cancel(j.replay.Header.Tag(winner))
		j.replay.Store.Settle(winner, record.MustEncode(struct{}{}), nil)
	}
	return winner
}

// warnOfLateDeadline warns if the winner of a race is a timer that was held up, since its rivals may have been too.
func (j Judge) warnOfLateDeadline(winner *record.Step, rivals []*record.Step) {
	if winner.Kind != record.TimerStep || winner.Progress != record.StepSucceeded {
		return
	}
	late := j.delay(winner.Due, winner.Ended)
	i := slices.IndexFunc(rivals, func(s *record.Step) bool { return s.Kind != record.TimerStep })
	switch {
	case i < 0:
	case winner.Seen.Shortened:
		j.replay.Store.Notice(record.DoubtfulRun, "retried deadline", "has timed out by a timer, most of whose time had passed before its retry, so %v did not get its full time. "+
			"Check the retried runs, and whether that work is still wanted", rivals[i])
	case late >= lateDeadline:
		j.replay.Store.Notice(record.DoubtfulRun, "deadline", "has timed out by a timer that came %v late, as after an outage or a rollback. "+
			"Its rival, %v, may have been in time: check the run", late.Round(time.Second), rivals[i])
	}
}

// Decide gives a race its winner, if there is one.
func (j Judge) Decide(race *record.Step, rivals []*record.Step) {
	var winner *record.Step
	var earliest int64
	for _, s := range rivals {
		at, ready := j.readyAt(s)
		if ready && (winner == nil || at < earliest) {
			winner = s
			earliest = at
		}
	}
	if winner != nil {
		j.replay.BeforeWrite()
		winner = j.enforceDeadline(winner, earliest, rivals)
		j.warnOfLateDeadline(winner, rivals)
		j.replay.Receive(winner)
		j.replay.Store.Settle(race, record.MustEncode(winner.Index), nil)
	}
}

// readyAt returns since when a wait for s would return at once.
func (j Judge) readyAt(s *record.Step) (at int64, ready bool) {
	if s.Kind == record.SignalStep && !s.Done() {
		_, unread, found := record.OldestSignal(j.replay.Tx, s.Name)
		return unread.At, found
	}
	return s.Ended, s.Done()
}

// A function may have given up on a step without cancelling it: after a timeout, or a cancel of the run. A retry leaves
// such a step dormant. It keeps its failure, and begins again only if the function comes to wait for it.

// NoteRace records the result of a First.
func (j Judge) NoteRace(rivals []*record.Step, winner *record.Step) {
	for _, s := range rivals {
		s.Seen.LostAt = j.replay.Taken
		s.Seen.Beaten = winner.Progress == record.StepSucceeded
	}
	winner.Seen.Won = true
}
