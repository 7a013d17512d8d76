package schedule

import (
	"fmt"
	"strings"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/services/schedulewatch"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow/internal/calendar"
	"github.com/ringcore/ringcore/workflow/internal/event"
	"github.com/ringcore/ringcore/workflow/internal/record"
)

type none = struct{}

// Schedule is a workflow.Schedule as this release declares it.
type Schedule struct {
	Name     string
	Workflow string
	Calendar calendar.Calendar
	Overlap  bool
	CatchUp  int
	Overdue  time.Duration // the workflow's
	Args     func(tx *ringcore.Tx, due time.Time) ([]byte, error)

	service service
}

// Set is the schedules of a service. It does not change once the service runs.
type Set struct {
	ByName map[string]*Schedule

	service service
	start   func(*ringcore.Tx, record.Origin) error
}

// NewSet returns an empty set. start begins a run under the key of its Tx.
func NewSet(name string, start func(*ringcore.Tx, record.Origin) error) *Set {
	return &Set{ByName: make(map[string]*Schedule), service: service(name), start: start}
}

// Add returns the methods of a new schedule.
func (set *Set) Add(d *Schedule) typed.Methods {
	d.service = set.service
	set.ByName[d.Name] = d
	alarm := typed.Alarm{
		Name: schedulewatch.AlarmPrefix + d.Name, Key: schedulewatch.Key, Needs: d.capability(),
		Version: d.version(), VersionCapability: d.timesCapability(), CopyWhilePaused: true,
	}
	onAlarm := func(tx *ringcore.Tx, h typed.AlarmHistory) (time.Time, error) {
		set.warnOfRename(tx, d, h)
		return d.onAlarm(tx, h)
	}
	return typed.Methods{alarm.By(onAlarm), typed.Capability(d.capability()), typed.Capability(d.timesCapability())}
}

// Methods returns the methods that every set has. An empty set has them too, so that it takes the messages of an earlier
// release.
func (set *Set) Methods() typed.Methods {
	s := set.service
	return typed.Methods{
		s.isOpen().By(set.onIsOpen),
		s.wasOpen().By(set.onWasOpen),
		s.startDue().By(set.onStartDue),
		s.startedDue().By(set.onStartedDue),
		s.askReport().By(set.onAskReport),
		s.askToAdmit().By(set.onAskToAdmit),
		s.report().By(set.onReport),
		typed.Command[triggerArgs, triggerReply]{Service: string(s), Name: "workflow.trigger"}.By(set.onTrigger),
		typed.Query[schedulewatch.Histories, []schedulewatch.Finding]{Service: string(s), Name: schedulewatch.Query}.By(set.onWatch),
		typed.Capability(schedulewatch.Capability),
		typed.Capability(queueCapability),
	}
}

// service is the name of one. Its methods declare the commands, whose names are stored in pending calls. The tag of
// both questions is the key of the new run.
type service string

func (s service) isOpen() typed.Command[none, bool] {
	return typed.Command[none, bool]{Service: string(s), Name: "workflow.is-open", Internal: true}
}

func (s service) wasOpen() typed.Command[typed.Answer[bool], none] {
	return event.Internal[typed.Answer[bool]](string(s), "workflow.was-open")
}

func (s service) startDue() typed.Command[dueStart, none] {
	return event.Internal[dueStart](string(s), "workflow.start-due")
}

func (s service) startedDue() typed.Command[typed.Answer[none], none] {
	return event.Internal[typed.Answer[none]](string(s), "workflow.started-due")
}

func (s service) askReport() typed.Command[none, none] {
	return event.Internal[none](string(s), "workflow.ask-report")
}

func (s service) report() typed.Command[report, none] {
	return event.Internal[report](string(s), "workflow.report")
}

// watched reports whether all members have askReport and report.
func watched(tx *ringcore.Tx) bool { return tx.Capability(schedulewatch.Capability) > 0 }

// capability says that all members declare a schedule of this name.
func (d *Schedule) capability() string {
	return fmt.Sprintf("schedule.%s.%.6s", d.Name, record.Derive(string(d.service)))
}

// timesCapability says that all members declare it with this expression and zone.
func (d *Schedule) timesCapability() string {
	return fmt.Sprintf("%s.%.6s", d.capability(), record.Derive(d.Calendar.Cron, d.Calendar.Zone.String()))
}

// RunKey is the key of the run for a due time.
func RunKey(name string, due time.Time) string { return name + "@" + due.UTC().Format(time.RFC3339) }

func keyAt(name string, due int64) string { return RunKey(name, time.UnixMicro(due)) }

// parseRunKey undoes RunKey. The time is zero for any other key.
func parseRunKey(key string) (name string, due time.Time) {
	name, text, _ := strings.Cut(key, "@")
	if len(text) != len("2006-01-02T15:04:05Z") {
		return name, time.Time{}
	}
	due, _ = time.Parse(time.RFC3339, text)
	return name, due
}

// CheckKey fails unless the call has come to the key that has the records.
func CheckKey(tx *ringcore.Tx) error {
	if string(tx.Key()) != schedulewatch.Key {
		return ringcore.Errorf(ringcore.CodeBadRequest, "the schedules are under the key %q: ask that one", schedulewatch.Key)
	}
	return nil
}
