package schedule

import (
	"cmp"
	"slices"
	"time"
)

// Outcome is what has become of a due time. For a run that has ended, it is the run's state.
type Outcome string

const (
	starting  Outcome = "starting"
	running   Outcome = "running" // also while it is undoing or held
	completed Outcome = "completed"
	failed    Outcome = "failed"
	canceled  Outcome = "canceled"
	killed    Outcome = "killed"
	unknown   Outcome = "unknown" // its run was purged, or has ended while a member could not take reports

	skipped Outcome = "skipped"
	missed  Outcome = "missed"
	refused Outcome = "refused"
)

func (o Outcome) isOpen() bool    { return o == starting || o == running }
func (o Outcome) isFailure() bool { return o == failed || o == canceled || o == killed || o == refused }
func (o Outcome) hasRun() bool    { return o != "" && o != skipped && o != missed && o != refused }

// Entry is a due time with its outcome.
type Entry struct {
	Due     int64   `json:"due"`
	Outcome Outcome `json:"outcome"`
	Reason  string  `json:"reason,omitempty"`

	Triggered bool `json:"triggered,omitzero"` // an operator has asked for its run, so it is not counted again
	Stale     bool `json:"stale,omitzero"`     // it was missed only because of staleUntil
}

// maxRecent lists a month of a daily schedule.
const maxRecent = 32

func (r *Record) find(due int64) (i int, found bool) {
	return slices.BinarySearchFunc(r.Recent, due, func(e Entry, due int64) int { return cmp.Compare(e.Due, due) })
}

// entry has no outcome if the due time is not listed.
func (r *Record) entry(due int64) Entry {
	if i, found := r.find(due); found {
		return r.Recent[i]
	}
	return Entry{Due: due}
}

// note sets the outcome of a due time.
func (r *Record) note(due int64, outcome Outcome, reason string) {
	r.put(Entry{Due: due, Outcome: outcome, Reason: reason, Triggered: r.entry(due).Triggered})
}

// put drops the oldest entry of a full list, other than those on which a decision or the warning rests.
func (r *Record) put(e Entry) {
	i, found := r.find(e.Due)
	if found {
		r.Recent[i] = e
		return
	}
	r.Recent = slices.Insert(r.Recent, i, e)
	if len(r.Recent) <= maxRecent {
		return
	}
	needed := []int64{e.Due, r.Last, r.firstOpen().Due, r.firstOwed().Due, r.lastFailure().Due}
	i = slices.IndexFunc(r.Recent, func(old Entry) bool { return !slices.Contains(needed, old.Due) })
	r.Recent = slices.Delete(r.Recent, i, i+1)
}

// first and last return the zero Entry if none matches.

func (r *Record) first(matches func(Entry) bool) Entry {
	if i := slices.IndexFunc(r.Recent, matches); i >= 0 {
		return r.Recent[i]
	}
	return Entry{}
}

func (r *Record) last(matches func(Entry) bool) Entry {
	for _, e := range slices.Backward(r.Recent) {
		if matches(e) {
			return e
		}
	}
	return Entry{}
}

func (r *Record) latest() Entry    { return r.last(func(Entry) bool { return true }) }
func (r *Record) firstOpen() Entry { return r.first(func(e Entry) bool { return e.Outcome.isOpen() }) }

func (r *Record) lastFailure() Entry {
	return r.last(func(e Entry) bool { return e.Outcome.isFailure() })
}

// settled is the latest due time whose run has completed, or may have. Nothing is owed from before the schedule began.
func (r *Record) settled() int64 {
	return max(r.Began, r.Completed, r.last(func(e Entry) bool { return e.Outcome == unknown }).Due)
}

// firstOwed is the first due time after the settled one.
func (r *Record) firstOwed() Entry {
	settled := r.settled()
	return r.first(func(e Entry) bool { return e.Due > settled })
}

// miss counts a due time that the schedule passes over. An operator may have started it meanwhile.
func (r *Record) miss(due int64, reason string) {
	if r.entry(due).Outcome.hasRun() {
		r.Started++
		return
	}
	r.Missed++
	r.noteSkip(due, missed, reason)
}

// noteSkip is note for a due time without a run.
func (r *Record) noteSkip(due int64, outcome Outcome, reason string) {
	r.note(due, outcome, reason)
	if due >= r.LastSkip {
		r.LastSkip = due
		r.SkipReason = reason
	}
}

// adoptOldFields lists the due times that release 5 has left in Last and LastSkip, before an upgrade or during a
// rollback. That release does not store the kind of a skip, so all show as skipped, with their reason.
func (r *Record) adoptOldFields() {
	if r.LastSkip > r.latest().Due {
		r.note(r.LastSkip, skipped, r.SkipReason)
	}
	if r.Last != 0 && r.entry(r.Last).Outcome == "" {
		r.note(r.Last, unknown, "")
	}
}

// setBack forgets what a wrong clock has put after now, since a success there would silence the warning.
func (r *Record) setBack(now time.Time) {
	r.Through = now.UnixMicro()
	r.Recent = slices.DeleteFunc(r.Recent, func(e Entry) bool { return e.Due > r.Through && !e.Outcome.isOpen() })
	r.Began = min(r.Began, r.Through)
	r.Completed = min(r.Completed, r.Through)
	r.LastSuccess = min(r.LastSuccess, r.Through)
	r.Last = r.last(func(e Entry) bool { return e.Outcome.hasRun() }).Due
	r.recallSkip()
}

// recallSkip follows the removal of entries.
func (r *Record) recallSkip() {
	skip := r.last(func(e Entry) bool { return !e.Outcome.hasRun() })
	r.LastSkip = skip.Due
	r.SkipReason = skip.Reason
}
