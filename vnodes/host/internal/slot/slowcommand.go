package slot

import (
	"errors"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/contain"
	"github.com/ringcore/ringcore/vnodes/host/internal/inbox"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
)

// A caller's command may take so long that its vnode is Busy. If the leader gave way then, the outcome would be
// discarded, and the next leader would run the command with the same result. So the leader stays for as long as the
// command can commit. The command fails at its deadline, or once it has kept requests waiting beyond slowLimit. Its caller
// is told so while the handler still runs, with an error that no node or client retries.
//
// The leader of a vnode with WhileLeading stays beyond the deadline, up to slowLimit. It would otherwise lose its memory because
// one caller was impatient.
//
// A handler that only waits for the disk does not count as slow: another replica's disk may be sound.

const (
	// slowLimit is for how long others wait for one handler: 5 s, and the two ticks by which its age may be off.
	slowLimit = 5*time.Second + 2*inbox.WatchTick
	// reportLasts is how long a call of StillWorking counts. They come every 100 ms, and the last one must cover the
	// proposal of the command's outcome.
	reportLasts = 500 * time.Millisecond
)

// slowCommand is the state of a command whose handler is slow. StillWorking uses it while the handler runs, and the
// worker after that.
type slowCommand struct {
	name    contain.Name
	timeout *time.Timer // answers the caller at the deadline; whoever stops it must answer instead
	failed  bool        // it has kept others waiting for too long
}

// StillWorking implements contain.Observer.
func (x *running) StillWorking(name contain.Name, age time.Duration) {
	if x.r.Deadline.IsZero() {
		return
	}
	if x.slow == nil {
		x.beginSlow(name, age)
	}
	progress := &x.v.inbox.Progress
	replicated := x.r.Exact && x.v.hasOtherVoters()
	blocks := age >= slowLimit && progress.Blocks()
	switch {
	case x.slow.failed:
	case replicated && Late(x.r) && x.v.Duty() == nil:
	case !blocks:
		progress.NoteSlowCommand(time.Now().Add(reportLasts))
	case replicated:
		x.failSlow()
		progress.NoteSlowCommand(time.Time{})
	}
}

// beginSlow has the caller answered at its deadline, unless the handler returns before.
func (x *running) beginSlow(name contain.Name, age time.Duration) {
	caller, env := x.r.Replier, x.v.env // x may be recycled before the timer fires
	left := max(time.Until(x.r.Deadline), 0)
	x.slow = &slowCommand{name: name}
	x.slow.timeout = time.AfterFunc(left, func() {
		e := wire.Errorf(wire.Deadline, "%s has not finished in the %s before its deadline, and its writes are discarded: "+
			"allow more time, or move slow work into a task", name, (age + left).Round(inbox.WatchTick))
		caller.Reply(e.Code, env.Epoch(), []byte(e.Message))
	})
}

// failSlow gives the command up, so that another replica can lead.
func (x *running) failSlow() {
	x.slow.failed = true
	// The original of a retry may still arrive and commit, until the deadline. So the caller learns nothing before that.
	if x.r.Call.Age > 0 {
		return
	}
	if stopped := x.slow.timeout.Stop(); stopped {
		x.v.env.FailErr(x.r, wire.Errorf(wire.ServiceError, "%s has blocked its partition for %s, and its writes are discarded: "+
			"move slow work into a task", x.slow.name, slowLimit.Round(time.Second)))
	}
}

// endSlow takes the error of a slow handler that has returned, and returns that of the command. Worker only.
func (x *running) endSlow(err error) error {
	slow := x.slow
	x.slow = nil
	if !slow.failed {
		if stopped := slow.timeout.Stop(); stopped {
			return err
		}
	}
	x.r.Replier = wire.ReplyFunc(func(wire.Code, uint64, []byte) {}) // failSlow or the timer answers
	if !slow.failed || errors.Is(err, service.ErrPanicked) {
		return err // it is merely late, and execute decides as for a quick one
	}
	x.blocked = true
	x.v.MarkStale(Loss{Cause: LateCommand, Key: x.r.Call.Key}) // its caller may have been told that it has had no effect
	return wire.Errorf(wire.Deadline, "the command was too slow")
}

// InSlowCommand reports whether the worker is in a caller's slow command, which others are to wait for.
func (v *Vnode) InSlowCommand() bool { return v.inbox.Progress.InSlowCommand() }

// hasOtherVoters reports whether another replica could lead the slot's log.
func (v *Vnode) hasOtherVoters() bool {
	voting := v.Gate().Voting
	return voting != nil && voting.Voters() > 1
}
