package workflow

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow/internal/calendar"
	"github.com/ringcore/ringcore/workflow/internal/record"
)

// Schedule declares the times at which a workflow runs, like a line of a crontab. Pass it to [Workflow.On].
//
// The cluster starts one run for each due time, under [Schedule.Key]. By default it skips a due time while the previous
// run has not ended, and after downtime it makes up only the latest due time. [Schedules] counts both kinds of skips.
// A run that fails or is cancelled does not affect later ones.
//
// When daylight saving time repeats a time of day, only its first occurrence is due. When it skips a time of day,
// that run is due at the moment when the clocks jump. An expression that matches every hour keeps its usual
// intervals.
type Schedule struct {
	// Name is unique among the service's schedules. It has 1 to 40 of a-z, 0-9, '.', '_' and '-'.
	Name string
	// Cron has five fields: minute, hour, day of month, month and day of week. "30 2 * * *" is every day at 02:30.
	Cron string
	// Zone is the time zone of Cron, such as "Europe/Berlin"; UTC if empty.
	Zone string

	// Overlap starts a run even if the previous one has not ended.
	Overlap bool
	// CatchUp is how many of the latest due times are made up after downtime, at most 100; one if zero. Their runs
	// start together, so more than one needs Overlap.
	CatchUp int
}

const maxCatchUp = 100

var scheduleName = regexp.MustCompile(`^[a-z0-9._-]{1,40}$`)

// Key returns the key of the run for a due time, such as "nightly@2027-01-05T01:30:00Z". The time is in UTC.
func (s Schedule) Key(due time.Time) string { return s.Name + "@" + due.UTC().Format(time.RFC3339) }

// On makes the cluster start f at each due time of s. Pass the result to [Service], in addition to the result of
// [Workflow.By]. A node does not start if s is invalid.
//
// args makes the arguments of a run from its due time, which is in the schedule's zone. It must be quick, and change
// nothing. If it is nil, the arguments are the zero A.
func (f Workflow[A, R]) On(s Schedule, args func(due time.Time) A) Part {
	return schedule{Schedule: s, workflow: f.Name, owner: f.Service, args: func(tx *ringcore.Tx, due time.Time) ([]byte, error) {
		var value A
		if args != nil {
			value = args(due)
		}
		return typed.Encode(tx, nil, value, nil)
	}}
}

// schedule is a Schedule as this release declares it.
type schedule struct {
	Schedule
	workflow string
	owner    string // the workflow's service
	args     func(tx *ringcore.Tx, due time.Time) ([]byte, error)

	// Set by register.
	service  *service
	calendar calendar.Calendar
}

func (d schedule) register(s *service) typed.Methods {
	d.service = s
	d.Zone = cmp.Or(d.Zone, "UTC")
	var err error
	d.calendar, err = calendar.Parse(d.Cron, d.Zone)
	if err := cmp.Or(d.check(), err); err != nil {
		return typed.Methods{typed.Invalid(fmt.Errorf("the schedule %q: %w", d.Name, err))}
	}
	record.Put(&s.schedules, d.Name, &d)
	alarm := typed.Alarm{
		Name: "workflow.schedule." + d.Name, Key: schedulesKey, Needs: d.capability(),
		Version: d.version(), VersionCapability: d.timesCapability(), CopyWhilePaused: true,
	}
	return typed.Methods{alarm.By(d.onAlarm), typed.Capability(d.capability()), typed.Capability(d.timesCapability())}
}

func (d *schedule) check() error {
	switch {
	case !scheduleName.MatchString(d.Name):
		return errors.New("its Name must have 1 to 40 of a-z, 0-9, '.', '_' and '-'")
	case d.owner != d.service.name:
		return fmt.Errorf("its workflow belongs to service %q: declare the schedule there", d.owner)
	case d.service.schedules[d.Name] != nil:
		return errors.New("it is declared twice: give each schedule its own Name")
	case d.CatchUp < 0 || d.CatchUp > maxCatchUp:
		return fmt.Errorf("its CatchUp is %d: choose 1 to %d", d.CatchUp, maxCatchUp)
	case d.CatchUp > 1 && !d.Overlap:
		return errors.New("the runs that CatchUp makes up start together: set Overlap too")
	}
	return nil
}

// capability says that all members declare a schedule of this name.
func (d *schedule) capability() string {
	return fmt.Sprintf("schedule.%s.%.6s", d.Name, record.Derive(d.service.name))
}

// timesCapability says that all members declare it with this expression and zone.
func (d *schedule) timesCapability() string {
	return fmt.Sprintf("%s.%.6s", d.capability(), record.Derive(d.Cron, d.Zone))
}

// scheduleMethods is called when all parts are registered. A release without schedules has the commands too, so that it
// takes the messages which an earlier one has sent.
func (sc scheduler) scheduleMethods() typed.Methods {
	methods := typed.Methods{
		isOpenCommand(sc.service.name).By(sc.onIsOpen),
		wasOpenCommand(sc.service.name).By(sc.onWasOpen),
		startDueCommand(sc.service.name).By(sc.onStartDue),
		startedDueCommand(sc.service.name).By(sc.onStartedDue),
		schedulesQuery(sc.service.name).By(sc.onSchedules),
	}
	for _, d := range sc.service.schedules {
		if sc.service.workflows[d.workflow] == nil {
			err := fmt.Errorf("the schedule %q starts the workflow %q, which the service lacks: pass the result of its By to workflow.Service too", d.Name, d.workflow)
			methods = append(methods, typed.Invalid(err))
		}
	}
	return methods
}

// belongsToSchedule reports whether a schedule may need the key for one of its runs.
func (sc scheduler) belongsToSchedule(key string) bool {
	name, due := parseRunKey(key)
	return sc.service.schedules[name] != nil && !due.IsZero()
}

// ScheduleStatus describes a schedule. Its times have the offset of the schedule's zone.
type ScheduleStatus struct {
	Name     string `json:"name"`
	Workflow string `json:"workflow"`
	Cron     string `json:"cron"` // the one in force, like Zone
	Zone     string `json:"zone"`
	Note     string `json:"note,omitempty"` // why the schedule, or a change of it, is waiting

	Next    time.Time `json:"next"`               // the next due time; in the past if one after the first has yet to be made up
	Last    time.Time `json:"last,omitzero"`      // the due time of the last run
	LastKey string    `json:"last_key,omitempty"` // the key of that run

	Started int `json:"started"` // due times that have got their run
	Skipped int `json:"skipped"` // due times at which the previous run had not ended
	Missed  int `json:"missed"`  // due times that passed during downtime, and were not made up
	Refused int `json:"refused"` // due times whose run could not start

	LastSkip   time.Time `json:"last_skip,omitzero"`    // the latest due time without a run
	SkipReason string    `json:"skip_reason,omitempty"` // why it has none
}

// Schedules returns the schedules of a service, by name.
func Schedules(ctx context.Context, on typed.Caller, service string) ([]ScheduleStatus, error) {
	return schedulesQuery(service).Do(ctx, on, schedulesKey, scheduleFilter{})
}

// scheduleFilter selects one schedule, or all if it is empty.
type scheduleFilter struct {
	Name string `json:"name"`
}

func schedulesQuery(service string) typed.Query[scheduleFilter, []ScheduleStatus] {
	return typed.Query[scheduleFilter, []ScheduleStatus]{Service: service, Name: "workflow.schedules"}
}

func (sc scheduler) onSchedules(tx *ringcore.Tx, f scheduleFilter) ([]ScheduleStatus, error) {
	if string(tx.Key()) != schedulesKey {
		return nil, ringcore.Errorf(ringcore.CodeBadRequest, "the schedules are under the key %q: ask that one", schedulesKey)
	}
	all := []ScheduleStatus{}
	for _, name := range slices.Sorted(maps.Keys(sc.service.schedules)) {
		if f.Name == "" || f.Name == name {
			all = append(all, sc.service.schedules[name].status(tx))
		}
	}
	return all, tx.Err()
}

// lateAfter is the delay from which the status of a schedule explains it.
const lateAfter = 10 * time.Second

func (d *schedule) status(tx *ringcore.Tx) ScheduleStatus {
	r, _ := d.load(tx, typed.AlarmHistory{Version: d.version(), Since: tx.Now()})
	times := d.calendarOf(&r)
	status := ScheduleStatus{
		Name: d.Name, Workflow: d.workflow, Cron: r.Cron, Zone: r.Zone,
		Next: times.Next(record.TimeOf(r.Through)).In(times.Zone), Last: record.TimeOf(r.Last).In(times.Zone), LastSkip: record.TimeOf(r.LastSkip).In(times.Zone),
		Started: r.Started, Skipped: r.Skipped, Missed: r.Missed, Refused: r.Refused, SkipReason: r.SkipReason,
	}
	if r.Last != 0 {
		status.LastKey = d.Key(status.Last)
	}
	switch {
	case tx.Capability(d.capability()) == 0:
		status.Note = "it starts nothing until all members declare it: ringcore cluster capabilities shows which lack " + d.capability()
	case tx.Now().Sub(status.Next) > lateAfter:
		status.Note = "it is late: the service may be paused or overloaded, or this cluster may be a standby"
	case !d.agreed(tx):
		status.Note = "the members declare different times for it: these stay in force until all agree"
	case !r.follows(d.calendar):
		status.Note = "a release has changed these times: the new ones apply, and show here once the service is not paused"
	}
	return status
}
