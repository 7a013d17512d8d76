package schedule

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/services/schedulewatch"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow/internal/record"
)

// This file has what happens at the key of a schedule's run.

// dueOf is parseRunKey for the key of tx. Every run passes here, so it allocates nothing for the usual keys.
func dueOf(tx *ringcore.Tx) (name string, due time.Time) {
	key := tx.Key()
	if !bytes.HasSuffix(key, []byte("Z")) || !bytes.Contains(key, []byte("@")) {
		return "", time.Time{}
	}
	return parseRunKey(string(key))
}

// Reserves reports whether a schedule may need the key of tx for one of its runs.
func (set *Set) Reserves(tx *ringcore.Tx) bool {
	name, due := dueOf(tx)
	return !due.IsZero() && set.ByName[name] != nil
}

// Seed returns that of a new run of the workflow, if the key of tx names a due time of it; else "". It follows from
// the key, so the run has the same IDs whoever starts it, and also after a restore.
func (set *Set) Seed(tx *ringcore.Tx, workflow string) string {
	name, due := dueOf(tx)
	d := set.ByName[name]
	if due.IsZero() || d == nil || d.Workflow != workflow {
		return ""
	}
	return set.seedOfKey(tx)
}

func (set *Set) seedOfKey(tx *ringcore.Tx) string {
	return record.Derive(string(set.service), string(tx.Key()))
}

// owns reports whether a run belongs to a schedule, which a release may have removed since.
func (set *Set) owns(run record.Run) bool {
	if _, due := dueOf(run.Tx); due.IsZero() {
		return false
	}
	return set.Seed(run.Tx, run.Header.Workflow) != "" || run.Store.LoadOrigin().Seed == set.seedOfKey(run.Tx)
}

// open ignores another run that has taken the key.
func (set *Set) open(tx *ringcore.Tx) (run record.Run, found bool) {
	store, found := record.Open(tx)
	run = store.Run(string(set.service))
	return run, found && set.owns(run)
}

// onIsOpen is asked when another run of the schedule is about to start.
func (set *Set) onIsOpen(tx *ringcore.Tx, _ none) (bool, error) {
	run, found := set.open(tx)
	if found && run.Header.State == record.Failed && !run.Header.Superseded {
		run.Header.Supersede()
		return false, run.Store.Save()
	}
	return found && !run.Header.State.Ended(), tx.Err()
}

// dueStart names the zone in which a time was due. The release that starts its run may declare another.
type dueStart struct {
	Zone string `json:"zone,omitempty"`
}

var errRemoved = errors.New("a release has removed the schedule")

func (set *Set) onStartDue(tx *ringcore.Tx, start dueStart) (none, error) {
	name, due := dueOf(tx)
	d := set.ByName[name]
	if d == nil {
		return none{}, typed.Permanent(errRemoved)
	}
	run, found := record.LoadSummary(tx)
	if run.Workflow == d.Workflow && run.Caller == "" { // it was started by hand, or a restore has set only the schedule back
		return set.onAskReport(tx, none{})
	}
	if found {
		return none{}, typed.Permanent(ringcore.Errorf(ringcore.CodeConflict, "its key has another run"))
	}
	zone, err := time.LoadLocation(cmp.Or(start.Zone, d.Calendar.Zone.String()))
	if err != nil {
		zone = d.Calendar.Zone // as in calendarOf
	}
	args, err := d.Args(tx, due.In(zone))
	if err != nil {
		return none{}, typed.Permanent(err)
	}
	return none{}, set.start(tx, record.Origin{Workflow: d.Workflow, Args: args})
}

// Report tells its schedule, if it has one, that a run has started, ended or been retried. problem is its error.
func (set *Set) Report(run record.Run, problem *typed.Problem) {
	if !set.owns(run) {
		return
	}
	r := reportOf(run.Header, problem)
	set.send(run.Tx, r)
	if r.Outcome == failed && !run.Header.Exhausted { // which has an alert of its own
		name, due := dueOf(run.Tx)
		set.logFailure(run.Tx, name, Entry{Due: due.UnixMicro(), Outcome: failed, Reason: r.Reason})
	}
}

func (set *Set) onAskReport(tx *ringcore.Tx, _ none) (none, error) {
	r := report{Outcome: unknown}
	run, found := set.open(tx)
	if found && run.Header.Queued != 0 { // two queued runs that were listed as open would wait for each other
		return none{}, nil
	}
	if found {
		summary, _ := record.LoadSummary(tx)
		r = reportOf(run.Header, summary.Problem)
	}
	set.send(tx, r)
	return none{}, tx.Err()
}

func reportOf(h *record.Header, problem *typed.Problem) report {
	if !h.State.Ended() {
		return report{Outcome: running}
	}
	r := report{Outcome: Outcome(h.State), Ended: h.Ended}
	if h.EndedByTimeout() {
		r.Reason = "it has timed out"
	}
	if r.Outcome == failed && problem != nil {
		r.Reason = fmt.Sprintf("%.300s", problem.Error())
	}
	return r
}

func (set *Set) send(tx *ringcore.Tx, r report) {
	if watched(tx) {
		r.Key = string(tx.Key())
		tx.UseReserve()
		tx.Fail(set.service.report().Send(tx, schedulewatch.Key, r))
	}
}

// IsStale reports whether a failed run would come after, or overlap with, a later run of a schedule without Overlap. The
// calendar speaks for the runs that release 5 has not marked.
func (set *Set) IsStale(run record.Run) bool {
	if run.Header.State != record.Failed || !set.owns(run) {
		return false
	}
	name, due := dueOf(run.Tx)
	d := set.ByName[name]
	switch {
	case d == nil: // its work may go on under another name
		return true
	case d.Overlap:
		return false
	}
	return run.Header.Superseded || !d.Calendar.Has(due) || !d.Calendar.Next(due).After(run.Tx.Now())
}
