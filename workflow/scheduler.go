package workflow

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow/internal/calendar"
	"github.com/ringcore/ringcore/workflow/internal/event"
	"github.com/ringcore/ringcore/workflow/internal/record"
)

// This file starts the runs of schedules. One key of the service decides about each due time, once:
//
//	onAlarm ─→ onIsOpen, at the last run ─→ onWasOpen ─→ onStartDue, at the new run ─→ onStartedDue
//
// The first question is left out if there is no last run, or runs may overlap. The tag of both is the new run's key.

// scheduler has the commands of a service's schedules.
type scheduler struct{ service *service }

func (s *service) scheduler() scheduler { return scheduler{s} }

// schedulesKey is the key that has the records of all schedules of a service.
const schedulesKey = "workflow.schedules"

const (
	// dueTimesPerTurn keeps a command short that counts the due times of a long downtime.
	dueTimesPerTurn = 5000
	// maxClockLead is how far ahead of the clock a record may be, before it counts as the work of a wrong clock.
	maxClockLead = 24 * time.Hour

	scheduleFailed = "schedule_failed" // a kind of warning
)

func isOpenCommand(service string) typed.Command[none, bool] {
	return typed.Command[none, bool]{Service: service, Name: "workflow.is-open", Internal: true}
}

func wasOpenCommand(service string) typed.Command[typed.Answer[bool], none] {
	return event.Internal[typed.Answer[bool]](service, "workflow.was-open")
}

// dueStart names the zone in which a time was due. The release that starts its run may declare another.
type dueStart struct {
	Zone string `json:"zone,omitempty"`
}

func startDueCommand(service string) typed.Command[dueStart, none] {
	return event.Internal[dueStart](service, "workflow.start-due")
}

func startedDueCommand(service string) typed.Command[typed.Answer[none], none] {
	return event.Internal[typed.Answer[none]](service, "workflow.started-due")
}

// onAlarm takes up the due times that have passed, and a change on which all members agree.
func (d *schedule) onAlarm(tx *ringcore.Tx, h typed.AlarmHistory) (time.Time, error) {
	if h.Paused {
		return time.Time{}, d.storeHistory(tx, h)
	}
	now := tx.Now()
	before, stored := d.load(tx, h)
	r := before
	if record.TimeOf(r.Through).Sub(now) > maxClockLead {
		text := fmt.Sprintf("the schedule %s had reached %s, and the clock has gone back by over a day. "+
			"Due times until then may run again, or count as missed: check the clocks", d.Name, record.TimeOf(r.Through).Format(time.RFC3339))
		tx.Warn(ringcore.Warning{Kind: record.DoubtfulRun, Subject: d.Name, Text: text})
		r.Through = now.UnixMicro()
	}
	times := d.timetableOf(tx, &r, h)
	next := d.catchUp(tx, &r, times)
	if own := d.calendar.Next(now); own.Before(next) { // the caller may have learnt of an agreement before this node
		next = own
	}
	tookUp := !r.equals(&before)
	r.adopt(times, now, next.After(now))
	d.countDrops(tx, &r, times)
	if r.Through > before.Through {
		r.advanced()
	}
	mustBegin := tookUp || h.Copied || r.Missed > before.Missed // else a new cluster stays empty
	if !stored && !mustBegin {
		return next, tx.Err()
	}
	if stored && r.equals(&before) {
		return next, tx.Err()
	}
	return next, scheduleRecords.Put(tx, d.Name, r)
}

// countDrops judges the changes that have just come into force. One may have moved the next due time into the past, as
// from 05:00 to 02:00 at 03:00.
func (d *schedule) countDrops(tx *ringcore.Tx, r *scheduleRecord, times calendar.Timetable) {
	changes := times.Changes()
	if len(changes) == 0 {
		return
	}
	all := r.withPast(times)
	for _, change := range changes {
		if change.From.UnixMicro() > r.Through { // a later call comes to it
			break
		}
		for _, dropped := range all.DropsOf(change) {
			d.countDrop(tx, r, dropped)
		}
	}
	r.setPast(all)
}

func (d *schedule) countDrop(tx *ringcore.Tx, r *scheduleRecord, dropped calendar.Drop) {
	latest := record.TimeOf(r.Dropped).In(dropped.Due.Location())
	counted := r.Dropped != 0 && (latest.After(dropped.Due) || dropped.Span.Contains(latest)) // as before a rollback
	if !counted {
		r.Missed++
	}
	r.Dropped = max(r.Dropped, dropped.Due.UnixMicro())
	r.noteSkip(dropped.Due, "it had already passed when a change of the schedule came into force")
	text := fmt.Sprintf("a change of the schedule %s has moved a due time to one that had already passed. "+
		"Unless that work has been done, as it may have been before a restore, start %s by hand", d.Name, d.Key(dropped.Due))
	tx.Warn(ringcore.Warning{Kind: record.DoubtfulRun, Subject: d.Key(dropped.Due), Text: text, Lasts: 24 * time.Hour})
}

// catchUp takes up the due times until now, and returns the next. That has passed too if there were too many.
func (d *schedule) catchUp(tx *ringcore.Tx, r *scheduleRecord, times calendar.Timetable) (next time.Time) {
	now := tx.Now()
	var latest []time.Time
	next = times.Next(record.TimeOf(r.Through))
	for n := 0; !next.After(now); n++ {
		if n == dueTimesPerTurn {
			return next
		}
		latest = append(latest, next)
		if len(latest) > max(d.CatchUp, 1) {
			r.miss(latest[0])
			r.Through = latest[0].UnixMicro()
			latest = latest[1:]
		}
		next = times.Next(next)
	}
	for _, due := range latest {
		r.DueZone = due.Location().String()
		if d.agreed(tx) && now.Sub(due) > lateAfter && !d.calendar.Has(due) {
			text := fmt.Sprintf("the schedule %s makes up %s, a due time of its earlier Cron or Zone. "+
				"Check whether that work had already been done at the new time", d.Name, d.Key(due))
			tx.Warn(ringcore.Warning{Kind: record.DoubtfulRun, Subject: d.Name, Text: text})
		}
		d.takeUp(tx, r, due)
	}
	return next
}

func (d *schedule) takeUp(tx *ringcore.Tx, r *scheduleRecord, due time.Time) {
	tx.UseReserve() // else one partition with a full backlog would stop all schedules
	r.Through = due.UnixMicro()
	if r.Deciding != 0 { // the last run's key has not answered in time
		r.miss(record.TimeOf(r.Deciding))
		r.Deciding = 0
	}
	if d.Overlap || r.Last == 0 {
		d.service.scheduler().askToStart(tx, r, d.Key(due))
		return
	}
	r.Deciding = due.UnixMicro()
	tx.Fail(isOpenCommand(d.service.name).Ask(tx, d.Key(record.TimeOf(r.Last)), none{}, wasOpenCommand(d.service.name), d.Key(due)))
}

func (r *scheduleRecord) miss(due time.Time) {
	r.Missed++
	r.noteSkip(due, "the schedule could not run until a later due time")
}

func (r *scheduleRecord) noteSkip(due time.Time, reason string) {
	if due.UnixMicro() >= r.LastSkip {
		r.LastSkip = due.UnixMicro()
		r.SkipReason = reason
	}
}

// parseRunKey undoes Schedule.Key. The time is zero for any other key.
func parseRunKey(key string) (name string, due time.Time) {
	name, text, _ := strings.Cut(key, "@")
	due, _ = time.Parse(time.RFC3339, text)
	return name, due
}

// onIsOpen ignores another run that has taken the key.
func (sc scheduler) onIsOpen(tx *ringcore.Tx, _ none) (bool, error) {
	t := sc.service.openRunning(tx)
	if t == nil {
		return false, tx.Err()
	}
	o := t.Store.LoadOrigin()
	name, _ := parseRunKey(string(tx.Key()))
	d := sc.service.schedules[name]
	ofSchedule := o.Seed == sc.seedOfDueRun(tx) || d != nil && o.Workflow == d.workflow
	return ofSchedule, tx.Err()
}

// onWasOpen starts the run also if the question has failed, so that one damaged key does not end the schedule.
func (sc scheduler) onWasOpen(tx *ringcore.Tx, a typed.Answer[bool]) (none, error) {
	name, due := parseRunKey(a.Tag)
	r, _, err := scheduleRecords.Get(tx, name)
	if err != nil || r.Deciding != due.UnixMicro() {
		return none{}, err
	}
	r.Deciding = 0
	if a.Value {
		r.Skipped++
		r.noteSkip(due, fmt.Sprintf("the run %s had not ended", Schedule{Name: name}.Key(record.TimeOf(r.Last))))
	} else {
		sc.askToStart(tx, &r, a.Tag)
	}
	return none{}, scheduleRecords.Put(tx, name, r)
}

func (sc scheduler) askToStart(tx *ringcore.Tx, r *scheduleRecord, key string) {
	_, due := parseRunKey(key)
	r.Last = due.UnixMicro()
	tx.Fail(startDueCommand(sc.service.name).Ask(tx, key, dueStart{Zone: r.DueZone}, startedDueCommand(sc.service.name), key))
}

var errScheduleRemoved = errors.New("a release has removed the schedule")

// seedOfDueRun follows from the key, so a run that is started again after a restore has the same IDs.
func (sc scheduler) seedOfDueRun(tx *ringcore.Tx) string {
	return record.Derive(sc.service.name, string(tx.Key()))
}

func (sc scheduler) onStartDue(tx *ringcore.Tx, start dueStart) (none, error) {
	name, due := parseRunKey(string(tx.Key()))
	d := sc.service.schedules[name]
	if d == nil {
		return none{}, typed.Permanent(errScheduleRemoved)
	}
	if run, _ := record.LoadSummary(tx); run.Workflow == d.workflow && run.Caller == "" {
		return none{}, tx.Err() // it was started by hand, or a restore has set only the schedule back
	}
	zone, err := time.LoadLocation(cmp.Or(start.Zone, d.Zone))
	if err != nil {
		zone = d.calendar.Zone // as in calendarOf
	}
	args, err := d.args(tx, due.In(zone))
	if err != nil {
		return none{}, typed.Permanent(err)
	}
	if sc.service.open(tx) != nil {
		return none{}, typed.Permanent(ringcore.Errorf(ringcore.CodeConflict, "its key has another run"))
	}
	return none{}, sc.service.start(tx, record.Origin{Workflow: d.workflow, Args: args, Seed: sc.seedOfDueRun(tx)}, nil)
}

func (sc scheduler) onStartedDue(tx *ringcore.Tx, a typed.Answer[none]) (none, error) {
	name, due := parseRunKey(a.Tag)
	r, found, err := scheduleRecords.Get(tx, name)
	if !found {
		return none{}, err
	}
	if a.Problem == nil {
		r.Started++
	} else {
		r.Refused++
		r.noteSkip(due, fmt.Sprintf("its run could not start: %.300s", a.Problem.Error()))
		text := fmt.Sprintf("the schedule %s could not start the run %s: %.300s. If that run is needed, start it by hand", name, a.Tag, a.Problem.Error())
		tx.Warn(ringcore.Warning{Kind: scheduleFailed, Subject: name, Text: text})
	}
	return none{}, scheduleRecords.Put(tx, name, r)
}

// warnOfFailedDueRun is for a run that has failed. If a schedule has started it, no caller waits for its error.
// A run that has run out of tries has an alert of its own.
func (t *turn) warnOfFailedDueRun(failure error) {
	key := string(t.Tx.Key())
	name, due := parseRunKey(key)
	if t.Header.Exhausted || due.IsZero() {
		return
	}
	if !t.service.scheduler().belongsToSchedule(key) && t.Store.LoadOrigin().Seed != t.service.scheduler().seedOfDueRun(t.Tx) { // a release may have removed it
		return
	}
	text := fmt.Sprintf("the run %s of the schedule %s has failed: %.300s. "+
		"If its work is needed, see ringcore workflow show %s %s", key, name, typed.ProblemOf(failure).Error(), t.service.name, key)
	t.Tx.Warn(ringcore.Warning{Kind: scheduleFailed, Subject: name + " run", Text: text, Lasts: 24 * time.Hour})
}
