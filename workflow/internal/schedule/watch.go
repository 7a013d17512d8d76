package schedule

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/services/alarm"
	"github.com/ringcore/ringcore/internal/services/schedulewatch"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow/internal/calendar"
	"github.com/ringcore/ringcore/workflow/internal/record"
)

// grace is how long a due time may lack its completed run. While a run is open, a longer Overdue replaces it.
const grace = time.Hour

// warning is the rule: a schedule warns while its latest due time has no completed run, after a grace period. It returns
// "" if the schedule keeps up.
//
// The period begins at the first due time since the last success, or a frequent schedule would always be within it. A
// failure ends it early.
func (d *Schedule) warning(tx *ringcore.Tx, r *Record, times calendar.Timetable) string {
	next := times.Next(record.TimeOf(max(r.Through, r.Completed)))
	owed := next.UnixMicro()
	for _, due := range []int64{r.firstOwed().Due, r.Deciding} {
		if due > r.settled() {
			owed = min(owed, due)
		}
	}
	period := grace
	if r.firstOpen().Due != 0 {
		period = max(grace, d.Overdue)
	}
	hasFailed := r.lastFailure().Due >= owed
	if !hasFailed && tx.Now().Before(record.TimeOf(max(owed, r.LastSuccess)).Add(period)) {
		return ""
	}
	since := record.TimeOf(owed).In(next.Location()).Format(time.RFC3339)
	return fmt.Sprintf("the schedule %s is behind since %s: %s", d.Name, since, d.cause(tx, r, next))
}

// cause says why a schedule is behind, and what to do. next is the first due time that it has not taken up.
func (d *Schedule) cause(tx *ringcore.Tx, r *Record, next time.Time) string {
	latest, open, failure := r.latest(), r.firstOpen(), r.lastFailure()
	switch {
	case tx.Capability(d.capability()) == 0:
		return d.undeclaredNote()
	case tx.Now().Sub(next) > lateAfter, latest.Due <= r.settled():
		return "it has started no run. Check whether the service is paused or overloaded"
	case latest.Outcome == skipped && open.Due != 0:
		return d.service.explain(d.Name, open)
	case latest.Outcome.isOpen() && failure.Due > r.settled():
		return fmt.Sprintf("the run %s has not ended. Before it, %s", keyAt(d.Name, latest.Due), d.service.explain(d.Name, failure))
	}
	return d.service.explain(d.Name, latest)
}

func (d *Schedule) undeclaredNote() string {
	return "it starts nothing until all members declare it: ringcore cluster capabilities shows which lack " + d.capability()
}

// explain describes a due time that has no completed run.
func (s service) explain(name string, e Entry) string {
	key := keyAt(name, e.Due)
	show := fmt.Sprintf("ringcore workflow show %s %s", s, key)
	trigger := s.triggerLine(name, e.Due)
	switch e.Outcome {
	case starting, running:
		return fmt.Sprintf("the run %s has not ended. If it may take this long, set the workflow's Overdue. Otherwise see %s", key, show)
	case failed:
		return fmt.Sprintf("the run %s of the schedule %s has failed: %s. If its work is needed, retry it; if it is no longer kept, run %s", key, name, e.Reason, trigger)
	case canceled, killed:
		outcome := string(e.Outcome)
		if e.Reason != "" {
			outcome += ", because " + e.Reason
		}
		return fmt.Sprintf("the run %s was %s. If its work is needed, free its key and run %s", key, outcome, trigger)
	case refused:
		return fmt.Sprintf("the schedule could not start the run %s (%s). Fix the cause, then run %s", key, e.Reason, trigger)
	default:
		return fmt.Sprintf("%s was %s, because %s. If its work is needed, run %s", key, e.Outcome, e.Reason, trigger)
	}
}

// onWatch judges each schedule by the times that the asking nodes declare. This one may have other times, or none.
func (set *Set) onWatch(tx *ringcore.Tx, histories schedulewatch.Histories) ([]schedulewatch.Finding, error) {
	if err := CheckKey(tx); err != nil {
		return nil, err
	}
	var findings []schedulewatch.Finding
	for _, name := range slices.Sorted(maps.Keys(histories)) {
		h := historyOf(histories[name])
		times, err := calendar.Parse(parseVersion(h.Version))
		if err != nil {
			return nil, ringcore.Errorf(ringcore.CodeBadRequest, "the schedule %q: %v", name, err)
		}
		d := Schedule{Name: name, Calendar: times, service: set.service}
		if own := set.ByName[name]; own != nil {
			d.Overdue = own.Overdue
		}
		r, _ := d.load(tx, h)
		warning := d.warning(tx, &r, d.timetableOf(tx, &r, h))
		findings = append(findings, schedulewatch.Finding{Name: name, LastSuccess: record.TimeOf(r.LastSuccess), Warning: warning})
	}
	return findings, tx.Err()
}

func historyOf(args alarm.Args) typed.AlarmHistory {
	h := typed.AlarmHistory{Version: args.Version, Since: args.Since, Agreed: args.Agreed}
	for _, earlier := range args.Earlier {
		h.Earlier = append(h.Earlier, historyOf(earlier))
	}
	return h
}

// onlyLogged is the Lasts of a warning that status takes from the record instead.
const onlyLogged = time.Nanosecond

// logFailure also shows the failure in status for a day, if no rule watches the schedule.
func (set *Set) logFailure(tx *ringcore.Tx, name string, e Entry) {
	w := ringcore.Warning{Kind: schedulewatch.WarningKind, Subject: name, Text: set.service.explain(name, e), Lasts: 24 * time.Hour}
	if watched(tx) && set.ByName[name] != nil {
		w.Lasts = onlyLogged
	}
	tx.Warn(w)
}

// logWarning logs the warning of a schedule, if it has one.
func (set *Set) logWarning(tx *ringcore.Tx, name string, r *Record) {
	d := set.ByName[name]
	if d == nil {
		return
	}
	if text := d.viewOf(tx, r).Warning; text != "" {
		tx.Warn(ringcore.Warning{Kind: schedulewatch.WarningKind, Subject: name, Text: text, Lasts: onlyLogged})
	}
}

// View is a schedule as an operator sees it.
type View struct {
	*Record
	Next    time.Time // in the zone that is in force
	Note    string    // why the schedule, or a change of it, is waiting
	Warning string
}

// View reads the schedule's record.
func (d *Schedule) View(tx *ringcore.Tx) View {
	r, _ := d.loadNow(tx)
	for _, e := range r.Recent {
		if e.Outcome.isOpen() && !watched(tx) {
			r.note(e.Due, unknown, "")
		}
	}
	return d.viewOf(tx, &r)
}

func (d *Schedule) viewOf(tx *ringcore.Tx, r *Record) View {
	times := calendar.Timetable{{Calendar: d.calendarOf(r)}}
	v := View{Record: r, Next: times.Next(record.TimeOf(r.Through))}
	if watched(tx) {
		v.Warning = d.warning(tx, r, times)
	}
	switch {
	case tx.Capability(d.capability()) == 0:
		v.Note = d.undeclaredNote()
	case tx.Now().Sub(v.Next) > lateAfter:
		v.Note = "it is late: the service may be paused or overloaded, or this cluster may be a standby"
	case !d.agreed(tx):
		v.Note = "the members declare different times for it: these stay in force until all agree"
	case !r.follows(d.Calendar):
		v.Note = "a release has changed these times: the new ones apply, and show here once the service is not paused"
	}
	return v
}
