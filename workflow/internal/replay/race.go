package replay

import (
	"slices"
	"time"

	"github.com/ringcore/ringcore/workflow/internal/record"
)

// Judge picks the winner of a race: a call of workflow.Run.First, which waits for the first of several steps, the
// rivals.
//
// The obvious winner is the rival whose outcome reached the run first. But an outage, a paused service or a rollback
// delays outcomes, and they then arrive in any order: an approval that came an hour after its deadline could beat the
// deadline's timer. The judge corrects the order where a timer's due time proves it wrong, and warns where the true
// order is unknown.
//
// Each race is decided once. The winner is stored as the outcome of the race's own step, which all replays read.
type Judge struct{ replay *Replay }

// Judge returns that of r.
func (r *Replay) Judge() Judge { return Judge{r} }

// lateDeadline is the delay from which a timer is reported as late, if it wins a race against another kind of step. An
// ordinary failover delays timers by less.
const lateDeadline = 10 * time.Second

// delay returns how long after a due time something has reached the run. A run's arrival times only ever rise, so after
// the clocks were set back they can lie in the future. Such an arrival counts as now.
func (j Judge) delay(due, arrived int64) time.Duration {
	arrived = min(arrived, j.replay.Tx.Now().UnixMicro())
	return record.TimeOf(arrived).Sub(record.TimeOf(due))
}

// enforceDeadline returns the winner of a race, given the rival that arrived first. If that is a signal or a timer, it
// loses to the earliest timer that was due before it, even one that has not fired yet. The result of a task, call or
// child keeps its win: that step has had its effect, and may have ended in time.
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

// warnOfLateDeadline warns if a timer may have won unfairly. Either it fired late, so that a rival's outcome may have
// been delayed too, or most of its time had passed before the run was retried.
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

// warnOfRepeatedRace warns if a step wins again against the steps that it has beaten before. Its author most likely wanted
// the next step that ends. A deadline that is shared by several races meets a new rival in each, and may win them all.
func (j Judge) warnOfRepeatedRace(winner *record.Step, rivals []*record.Step) {
	isNew := func(s *record.Step) bool { return s.Seen.LostAt != winner.Seen.LostAt }
	isOther := func(s *record.Step) bool { return s != winner }
	if winner.Seen.Won && slices.ContainsFunc(rivals, isOther) && !slices.ContainsFunc(rivals, isNew) {
		j.replay.Store.Notice(record.DoubtfulRun, "repeated race", "has got %v from First again, against the same rivals. "+
			"A step that has ended wins every time: leave it out, or loop over workflow.Finished", winner)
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
		j.warnOfRepeatedRace(winner, rivals)
		j.replay.Receive(winner)
		j.replay.Store.Settle(race, record.MustEncode(winner.Index), nil)
	}
}

// readyAt reports whether s has its outcome, or an unread signal that it could take, and returns when that arrived.
func (j Judge) readyAt(s *record.Step) (at int64, ready bool) {
	if s.Kind == record.SignalStep && !s.Done() {
		_, unread, found := record.OldestSignal(j.replay.Tx, s.Name)
		return unread.At, found
	}
	return s.Ended, s.Done()
}

// NoteRace marks the winner and the rivals of a race. A retry of the run reads these marks to find the steps that the
// function had given up on: see IsDormant.
func (j Judge) NoteRace(rivals []*record.Step, winner *record.Step) {
	for _, s := range rivals {
		s.Seen.LostAt = j.replay.Taken
		s.Seen.Beaten = winner.Progress == record.StepSucceeded
	}
	winner.Seen.Won = true
}
