package typed

import (
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/services/alarm"
)

// Alarm declares a command that the nodes call by themselves, for work that no caller starts. It is a building block:
// for a job that runs at fixed times, use workflow.Schedule.
//
// Every node calls the command when it starts, when a [Capability] of the service changes, and at the time that the
// command last returned to it. A failed call is repeated. So the command runs more often than it has work, and must
// record what it has done. It is not called on a standby, or while the service is paused or being restored; it is
// called when that ends. It has no HTTP route.
type Alarm struct {
	Name  string // unique among the service's commands
	Key   string // the key for which the command runs
	Needs string // a Capability that all members must have before the command is called; optional

	// Version describes the alarm's settings. The time "since" starts anew when a release changes it. If the alarm
	// has been due by then, "since" is just before its first due time instead, so that downtime loses no work.
	Version string
}

// By sets the alarm's handler. The handler returns the time at which it should next be called, or the zero time for
// never.
//
// since is when the calling node first ran with this Version of the alarm, also before a restart. Use it in place of
// a stored start time, and write nothing until there is work: a new cluster that holds records cannot join another
// one, take a restore or become a standby.
func (a Alarm) By(fn func(tx *ringcore.Tx, since time.Time) (next time.Time, err error)) Method {
	m := Command[alarm.Args, time.Time]{Name: a.Name}.By(func(tx *ringcore.Tx, args alarm.Args) (time.Time, error) {
		if args.Version != a.Version {
			args.Since = tx.Now()
		}
		next, err := fn(tx, args.Since)
		return next.UTC(), err
	})
	m.alarm = new(alarm.Declaration(a))
	if a.Name == "" || a.Key == "" {
		m.invalid = ringcore.Errorf(ringcore.CodeBadRequest, "the alarm %q needs both a Name and a Key", a.Name)
	}
	return m
}

// DeclaredAlarms returns the alarms among the methods. A node calls it at its start.
func (m Methods) DeclaredAlarms() (all []alarm.Declaration) {
	for i := range m {
		if m[i].alarm != nil {
			all = append(all, *m[i].alarm)
		}
	}
	return all
}
