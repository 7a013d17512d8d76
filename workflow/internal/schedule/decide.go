package schedule

import (
	"cmp"
	"fmt"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow/internal/record"
)

// This file takes a due time from the rule of overlap to its outcome. Its handlers run at the schedules' key, also under
// a release that no longer declares the schedule.

// begin starts the run of a due time, unless that would overlap with another. The keys of the other runs decide that,
// since their reports may be under way.
func (d *Schedule) begin(tx *ringcore.Tx, r *Record, due int64) {
	if d.Overlap || r.Last == 0 {
		d.service.askToStart(tx, d.Name, r, due)
		return
	}
	r.Deciding = due
	d.service.askIfOpen(tx, d.Name, r, r.Last)
}

func (s service) askIfOpen(tx *ringcore.Tx, name string, r *Record, other int64) {
	r.Asked = other
	tx.Fail(s.isOpen().Ask(tx, keyAt(name, other), none{}, s.wasOpen(), keyAt(name, r.Deciding)))
}

// onWasOpen goes on also if the question has failed, so that one damaged key does not end the schedule.
func (set *Set) onWasOpen(tx *ringcore.Tx, a typed.Answer[bool]) (none, error) {
	name, due := parseRunKey(a.Tag)
	r, found := read(tx, name)
	if !found || r.Deciding != due.UnixMicro() {
		return none{}, tx.Err()
	}
	asked := cmp.Or(r.Asked, r.Last) // release 5 asks only the last
	if !a.Value && r.entry(asked).Outcome.isOpen() {
		r.note(asked, unknown, "")
	}
	switch other := r.firstOpen(); {
	case a.Value:
		r.skip(fmt.Sprintf("the run %s had not ended", keyAt(name, asked)))
		set.logWarning(tx, name, &r)
	case other.Due != 0:
		set.service.askIfOpen(tx, name, &r, other.Due)
	default:
		set.service.askToStart(tx, name, &r, r.Deciding)
	}
	return none{}, records.Put(tx, name, r)
}

// skip ends a decision without a run.
func (r *Record) skip(reason string) {
	switch {
	case r.Triggered == r.Deciding: // it keeps its outcome, and its count
	case r.entry(r.Deciding).Outcome.hasRun():
		r.Started++
	default:
		r.Skipped++
		r.noteSkip(r.Deciding, skipped, reason)
	}
	r.endDecision()
}

func (r *Record) endDecision() {
	r.Deciding = 0
	r.Asked = 0
	r.Triggered = 0
}

func (s service) askToStart(tx *ringcore.Tx, name string, r *Record, due int64) {
	r.Last = due
	r.put(Entry{Due: due, Outcome: starting, Triggered: r.Triggered == due})
	r.endDecision()
	key := keyAt(name, due)
	tx.Fail(s.startDue().Ask(tx, key, dueStart{Zone: r.DueZone}, s.startedDue(), key))
}

func (set *Set) onStartedDue(tx *ringcore.Tx, a typed.Answer[none]) (none, error) {
	name, due := parseRunKey(a.Tag)
	r, found := read(tx, name)
	if !found {
		return none{}, tx.Err()
	}
	e := r.entry(due.UnixMicro())
	switch {
	case e.Triggered:
	case a.Problem == nil:
		r.Started++
	default:
		r.Refused++
	}
	if a.Problem != nil {
		r.noteSkip(e.Due, refused, fmt.Sprintf("its run could not start: %.300s", a.Problem.Error()))
		set.logFailure(tx, name, r.entry(e.Due))
	} else if e.Outcome == starting { // else its report has come first
		r.note(e.Due, running, "")
	}
	return none{}, records.Put(tx, name, r)
}

// report is what a run's key tells its schedule.
type report struct {
	Key     string  `json:"key"`
	Outcome Outcome `json:"outcome"` // unknown if the key has no run of the schedule
	Reason  string  `json:"reason,omitempty"`
	Ended   int64   `json:"ended,omitzero"`
}

func (set *Set) onReport(tx *ringcore.Tx, run report) (none, error) {
	name, due := parseRunKey(run.Key)
	r, found := read(tx, name)
	before := r.entry(due.UnixMicro())
	isEarly := due.After(tx.Now()) // it was started by hand, and reports again when it is due
	isForgotten := run.Outcome == unknown && !before.Outcome.isOpen()
	if !found || isEarly || isForgotten || run.Outcome == before.Outcome {
		return none{}, tx.Err()
	}
	r.note(before.Due, run.Outcome, run.Reason)
	if run.Outcome == completed && before.Due >= r.Completed {
		r.Completed = before.Due
		r.LastSuccess = run.Ended
	}
	last := r.entry(r.Last)
	if run.Outcome == running && last.Outcome == failed { // the question marks that run as superseded
		tx.UseReserve()
		tx.Fail(set.service.isOpen().Ask(tx, keyAt(name, last.Due), none{}, set.service.wasOpen(), ""))
	}
	return none{}, records.Put(tx, name, r)
}

// askForReports repairs the outcomes of runs that have sent no report: under release 5, or after a purge or a restore.
func (d *Schedule) askForReports(tx *ringcore.Tx, r *Record) {
	if !watched(tx) {
		return
	}
	for _, e := range r.Recent {
		mayBeRetried := e.Due == r.Last && e.Outcome.hasRun() && e.Outcome != completed
		justBegun := e.Outcome == starting && tx.Now().Sub(record.TimeOf(e.Due)) < lateAfter
		inDoubt := e.Outcome.isOpen() || mayBeRetried
		if inDoubt && !justBegun {
			tx.UseReserve()
			tx.Fail(d.service.askReport().Send(tx, keyAt(d.Name, e.Due), none{}))
		}
	}
}
