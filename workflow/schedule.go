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
	"github.com/ringcore/ringcore/internal/services/schedulewatch"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow/internal/calendar"
	"github.com/ringcore/ringcore/workflow/internal/record"
	"github.com/ringcore/ringcore/workflow/internal/schedule"
)

// Schedule declares the times at which a workflow runs, like a line of a crontab. Pass it to [Workflow.On].
//
// A due time is a time that matches Cron. The cluster starts one run for each, under the key that [Schedule.Key]
// returns. By default it skips a due time if the previous run has not ended. If due times pass while the cluster is
// down, it afterwards starts a run only for the latest. [Schedules] counts the due times that got no run for either
// reason. A run that fails or is cancelled does not affect later ones.
//
// "ringcore cluster status" warns if the latest due time still has no completed run after an hour. If a run is in
// progress, and its Workflow.Overdue is longer than an hour, the warning comes after that time instead.
//
// When daylight saving time repeats a time of day, only its first occurrence is due. When it skips a time of day, that
// run is due at the moment when the clocks jump. Neither rule applies to a Cron that matches every hour: "*/15 * * * *"
// stays due every 15 minutes throughout the change.
type Schedule struct {
	// Name is unique among the service's schedules. It has 1 to 40 of a-z, 0-9, '.', '_' and '-'.
	Name string
	// Cron has five fields: minute, hour, day of month, month and day of week. "30 2 * * *" is every day at 02:30.
	Cron string
	// Zone is the time zone of Cron, such as "Europe/Berlin"; UTC if empty.
	Zone string

	// Overlap starts a run even if the previous one has not ended.
	Overlap bool
	// CatchUp is how many of the due times that passed during downtime still get a run afterwards, counted from the
	// latest. It is at most 100, and one if zero. These runs start together, so a value above one needs Overlap.
	CatchUp int
}

const maxCatchUp = 100

var scheduleName = regexp.MustCompile(`^[a-z0-9._-]{1,40}$`)

// Key returns the key of the run for a due time, such as "nightly@2027-01-05T01:30:00Z". The time is in UTC.
func (s Schedule) Key(due time.Time) string { return schedule.RunKey(s.Name, due) }

// Next returns the first due time after the given time, in the schedule's zone. It reads only Cron and Zone, and fails
// with ringcore.ErrBadRequest if either is invalid. Use it to set your own timers for schedules that are created at run
// time, such as one for each customer.
func (s Schedule) Next(after time.Time) (time.Time, error) {
	times, err := s.calendar()
	if err != nil {
		return time.Time{}, ringcore.Errorf(ringcore.CodeBadRequest, "%v", err)
	}
	return times.Next(after).In(times.Zone), nil
}

func (s Schedule) calendar() (calendar.Calendar, error) {
	return calendar.Parse(s.Cron, cmp.Or(s.Zone, "UTC"))
}

// On makes the cluster start f at each due time of s. Pass the result to [Service], in addition to the result of
// [Workflow.By]. A node does not start if s is invalid.
//
// args computes the arguments of a run from its due time, which is in the schedule's zone. It must be quick, and have
// no side effects. If args is nil, each run gets the zero value of A.
func (f Workflow[A, R]) On(s Schedule, args func(due time.Time) A) Part {
	if f.only != "" {
		return typed.Invalid(errNamedPart)
	}
	return schedulePart{Schedule: s, workflow: f.Name, owner: f.Service, args: func(tx *ringcore.Tx, due time.Time) ([]byte, error) {
		var value A
		if args != nil {
			value = args(due)
		}
		return typed.Encode(tx, nil, value, nil)
	}}
}

// schedulePart is the result of On.
type schedulePart struct {
	Schedule
	workflow string
	owner    string // the workflow's service
	args     func(tx *ringcore.Tx, due time.Time) ([]byte, error)
}

func (p schedulePart) register(s *service) typed.Methods {
	times, err := p.calendar()
	if err := cmp.Or(p.check(s), err); err != nil {
		return typed.Methods{typed.Invalid(fmt.Errorf("the schedule %q: %w", p.Name, err))}
	}
	return s.schedules.Add(&schedule.Schedule{Name: p.Name, Workflow: p.workflow, Calendar: times, Overlap: p.Overlap, CatchUp: p.CatchUp, Args: p.args})
}

func (p schedulePart) check(s *service) error {
	switch {
	case !scheduleName.MatchString(p.Name):
		return errors.New("its Name must have 1 to 40 of a-z, 0-9, '.', '_' and '-'")
	case p.owner != s.name:
		return fmt.Errorf("its workflow belongs to service %q: declare the schedule there", p.owner)
	case s.schedules.ByName[p.Name] != nil:
		return errors.New("it is declared twice: give each schedule its own Name")
	case p.CatchUp < 0 || p.CatchUp > maxCatchUp:
		return fmt.Errorf("its CatchUp is %d: choose 1 to %d", p.CatchUp, maxCatchUp)
	case p.CatchUp > 1 && !p.Overlap:
		return errors.New("the runs that CatchUp makes up start together: set Overlap too")
	}
	return nil
}

// scheduleMethods is called when all parts are registered.
func (s *service) scheduleMethods() typed.Methods {
	methods := append(s.schedules.Methods(), schedulesQuery[scheduleDetails](s.name).By(s.onSchedules))
	for _, d := range s.schedules.ByName {
		started := s.workflows[d.Workflow]
		if started == nil {
			err := fmt.Errorf("the schedule %q starts the workflow %q, which the service lacks: pass the result of its By to workflow.Service too", d.Name, d.Workflow)
			return append(methods, typed.Invalid(err))
		}
		d.Overdue = started.overdue
	}
	return methods
}

// ScheduleStatus describes a schedule. Its times have the offset of the schedule's zone.
type ScheduleStatus struct {
	Name     string `json:"name"`
	Workflow string `json:"workflow"`
	Cron     string `json:"cron"` // Cron and Zone are those that the cluster uses now
	Zone     string `json:"zone"`
	Note     string `json:"note,omitempty"` // why the schedule, or a change of it, is waiting

	Next    time.Time `json:"next"`               // the next due time; in the past while its run has yet to start, except for a schedule's first
	Last    time.Time `json:"last,omitzero"`      // the due time of the last run
	LastKey string    `json:"last_key,omitempty"` // the key of that run

	Started int `json:"started"` // due times that have got their run
	Skipped int `json:"skipped"` // due times at which the previous run had not ended
	Missed  int `json:"missed"`  // due times that passed during downtime, and were not made up
	Refused int `json:"refused"` // due times whose run could not start

	LastSkip   time.Time `json:"last_skip,omitzero"`    // the latest due time without a run
	SkipReason string    `json:"skip_reason,omitempty"` // why it has none

	LastSuccess time.Time `json:"last_success,omitzero"` // when the latest completed run has ended
	Warning     string    `json:"warning,omitempty"`     // why the latest due time has no completed run, after a grace period
}

// Schedules returns the schedules of a service, by name.
func Schedules(ctx context.Context, on typed.Caller, service string) ([]ScheduleStatus, error) {
	return schedulesQuery[ScheduleStatus](service).Do(ctx, on, schedulewatch.Key, scheduleFilter{})
}

// scheduleFilter selects one schedule, or all if it is empty.
type scheduleFilter struct {
	Name string `json:"name"`
}

func schedulesQuery[T any](service string) typed.Query[scheduleFilter, []T] {
	return typed.Query[scheduleFilter, []T]{Service: service, Name: "workflow.schedules"}
}

// scheduleDetails is the status for operators. ScheduleStatus has no list, so that it stays comparable.
type scheduleDetails struct {
	ScheduleStatus
	Overlap  bool      `json:"overlap,omitzero"`
	Recent   []dueTime `json:"recent,omitempty"`   // the latest first
	Deciding string    `json:"deciding,omitempty"` // the key of a run that starts unless another is open
}

type dueTime struct {
	Due     time.Time        `json:"due"`
	Key     string           `json:"key"`
	Outcome schedule.Outcome `json:"outcome"`
	Reason  string           `json:"reason,omitempty"`
}

func (s *service) onSchedules(tx *ringcore.Tx, f scheduleFilter) ([]scheduleDetails, error) {
	if err := schedule.CheckKey(tx); err != nil {
		return nil, err
	}
	all := []scheduleDetails{}
	for _, name := range slices.Sorted(maps.Keys(s.schedules.ByName)) {
		if selects(f.Name, name) {
			all = append(all, detailsOfSchedule(tx, s.schedules.ByName[name]))
		}
	}
	return all, tx.Err()
}

func detailsOfSchedule(tx *ringcore.Tx, d *schedule.Schedule) scheduleDetails {
	v := d.View(tx)
	zoned := func(micros int64) time.Time { return record.TimeOf(micros).In(v.Next.Location()) }
	keyOf := func(due int64) string {
		if due == 0 {
			return ""
		}
		return schedule.RunKey(d.Name, zoned(due))
	}
	status := scheduleDetails{Overlap: d.Overlap, Deciding: keyOf(v.Deciding), ScheduleStatus: ScheduleStatus{
		Name: d.Name, Workflow: d.Workflow, Cron: v.Cron, Zone: v.Zone, Note: v.Note,
		Next: v.Next, Last: zoned(v.Last), LastKey: keyOf(v.Last), LastSuccess: zoned(v.LastSuccess), Warning: v.Warning,
		Started: v.Started, Skipped: v.Skipped, Missed: v.Missed, Refused: v.Refused, LastSkip: zoned(v.LastSkip), SkipReason: v.SkipReason,
	}}
	for _, e := range slices.Backward(v.Recent) {
		status.Recent = append(status.Recent, dueTime{Due: zoned(e.Due), Key: keyOf(e.Due), Outcome: e.Outcome, Reason: e.Reason})
	}
	return status
}
