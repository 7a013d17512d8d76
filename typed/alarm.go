package typed

import (
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/services/alarm"
)

// Alarm declares a command that the nodes call by themselves, for work that no caller starts.
//
// Every node calls the command when it starts, when a [Capability] of the service changes, and at the time that the
// command last returned to it. A failed call is repeated. So the command runs more often than it has work, and must
// record what it has done. It is not called on a standby, or while the service is paused or being restored; it is
// called when that ends. It has no HTTP route.
//
// Deprecated: Not for authors. It is exported for package workflow. For a job that runs at fixed times, use workflow.Schedule.
type Alarm struct {
	Name  string // unique among the service's commands
	Key   string // the key for which the command runs
	Needs string // a Capability that all members must have before the command is called; optional

	// Version describes the alarm's settings. VersionCapability names a Capability that only releases with this Version
	// declare. Both are optional, and are for [AlarmHistory].
	Version           string
	VersionCapability string

	// CopyWhilePaused has the command called during a pause too, but only with AlarmHistory.Copied and Paused set.
	CopyWhilePaused bool
}

// AlarmHistory is what the node that calls an alarm remembers of it, also from before a restart.
//
// Deprecated: Not for authors. It is exported for package workflow.
type AlarmHistory struct {
	Version string    // the handler's. If the node has another, Since is the time of the call, and only a copy has Earlier
	Since   time.Time // when the node first ran with that Version
	Agreed  time.Time // when it first saw that all members have the VersionCapability; zero until then, and on a standby

	Earlier []AlarmHistory // up to eight earlier versions that all members have had, the oldest first

	// Copied says that a backup or a switch-over begins, or that the node leaves. None of those takes the history along,
	// so store what is needed.
	Copied bool
	// Paused says that the service is paused: do none of the alarm's work. See Alarm.CopyWhilePaused.
	Paused bool

	// Unbroken is the time since which the node has had the alarm at every start, in any version. It is zero while a
	// member runs a release of Ringcore before 6. PutBack says that a release had removed the alarm until then.
	Unbroken time.Time
	PutBack  bool
}

func historyOf(args alarm.Args) AlarmHistory {
	h := AlarmHistory{Version: args.Version, Since: args.Since, Agreed: args.Agreed, Copied: args.Copied, Paused: args.Paused}
	h.Unbroken = args.Unbroken
	h.PutBack = args.PutBack
	for _, earlier := range args.Earlier {
		h.Earlier = append(h.Earlier, historyOf(earlier))
	}
	return h
}

// By sets the alarm's handler. The handler returns the time at which it should next be called, or the zero time for
// never.
//
// Use the history in place of a stored start time, and write nothing until there is work: a new cluster that holds
// records cannot join another one, take a restore or become a standby.
func (a Alarm) By(fn func(tx *ringcore.Tx, h AlarmHistory) (next time.Time, err error)) Method {
	m := Command[alarm.Args, time.Time]{Name: a.Name}.By(func(tx *ringcore.Tx, args alarm.Args) (time.Time, error) {
		next, err := fn(tx, historyOf(args.ForHandler(a.Version, tx.Now())))
		return next.UTC(), err
	})
	m.alarm = new(alarm.Declaration(a))
	if a.Name == "" || a.Key == "" {
		m.invalid = ringcore.Errorf(ringcore.CodeBadRequest, "the alarm %q needs both a Name and a Key", a.Name)
	}
	return m
}

// DeclaredAlarms returns the alarms among the methods. A node calls it at its start.
//
// Deprecated: Not for authors. It is exported for the node.
func (m Methods) DeclaredAlarms() (all []alarm.Declaration) {
	for i := range m {
		if m[i].alarm != nil {
			all = append(all, *m[i].alarm)
		}
	}
	return all
}
