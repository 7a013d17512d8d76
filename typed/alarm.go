package typed

import (
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/services/alarm"
)

// Alarm declares a command that the nodes call by themselves, for work that no caller starts.
//
// Every node calls the command when the node starts, when a [Capability] of the service changes, and at the time that
// the handler returned from that node's previous call. A failed call is retried. So the command often runs when there
// is nothing to do, and must record which work it has already done.
//
// The command is not called on a standby cluster, or while the service is paused or being restored. It is called as
// soon as that condition ends. It has no HTTP route.
//
// Deprecated: Not for authors. It is exported for package workflow. For a job that runs at fixed times, use workflow.Schedule.
type Alarm struct {
	Name  string // unique among the service's commands
	Key   string // the key for which the command runs
	Needs string // a Capability that all members must have before the command is called; optional

	// Version is a text that identifies the alarm's settings, and changes when they do. VersionCapability names a
	// Capability that only releases with this Version declare, from which a node learns that all members have these
	// settings. Both are optional, and are used to fill in [AlarmHistory].
	Version           string
	VersionCapability string

	// CopyWhilePaused makes one exception to the rule that the command is not called while the service is paused: the
	// calls that ask it to save its history are still made. In those calls, AlarmHistory.Copied and AlarmHistory.Paused
	// are both true.
	CopyWhilePaused bool
}

// AlarmHistory tells an alarm's handler which versions of the alarm the calling node has run, and since when. Each node
// keeps its own history, which survives restarts.
//
// Deprecated: Not for authors. It is exported for package workflow.
type AlarmHistory struct {
	// Version is the Alarm.Version of the release that runs the handler. During a rollout, the calling node may have a
	// different version. In that case Since is the time of the call, and Earlier is empty unless Copied is true.
	Version string
	Since   time.Time // when the node first ran with that Version
	Agreed  time.Time // when it first saw that all members have the VersionCapability; zero until then, and on a standby

	Earlier []AlarmHistory // up to eight earlier versions that all members have had, the oldest first

	// Copied is true if the call is made because a backup or a switch-over to a standby cluster is beginning, or because
	// the node is leaving. The node's history is not carried over in any of those cases, so the handler should now write
	// what it needs of the history into the service's records.
	Copied bool
	// Paused is true if the service is paused. The handler may then save the history, but must not do the alarm's regular
	// work. See Alarm.CopyWhilePaused.
	Paused bool

	// Unbroken is the time since which every release that this node has run has declared the alarm, in any version. It is
	// zero while any member runs a release of Ringcore older than 6. PutBack is true if an earlier release had removed the
	// alarm, and it was declared again at the time Unbroken.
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
// The handler should write nothing until it has work to do. In particular, it should take the alarm's start time from h
// instead of storing it. The reason is that a new cluster must hold no records if it is to join another cluster, have a
// backup restored into it, or become a standby.
func (a Alarm) By(fn func(tx *ringcore.Tx, h AlarmHistory) (next time.Time, err error)) Method {
	m := Command[alarm.Args, time.Time]{Name: a.Name}.By(func(tx *ringcore.Tx, args alarm.Args) (time.Time, error) {
		next, err := fn(tx, historyOf(args.ForHandler(a.Version, tx.Now())))
		return next.UTC(), err
	})
	m.builtin = true // only the nodes call it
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
