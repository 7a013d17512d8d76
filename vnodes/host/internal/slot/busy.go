package slot

import (
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/host/internal/overlay"
)

// A worker that is Busy takes no requests, with two exceptions. Calls wait for a slow handler if no other replica could
// serve them. And exact requests are sent on to the other replicas once this one is not to lead, since "overload" would
// end them although the partition has a leader.

const busyText = "the vnode has been busy with one request for too long"

// busyState is what decides on the requests of a busy worker.
type busyState struct {
	inHandler bool // it runs a slow handler, which is still worth waiting for
	givesWay  bool // another replica leads, or is about to
	alone     bool // the partition has no other replica
}

func (v *Vnode) busyState() busyState {
	inDeferred := v.inbox.Progress.InOwn() && v.InSlowTurn() && v.HandlerTime() < slowLimit
	leads := v.Log() != nil && v.Log().Leading(new(overlay.View)) != nil
	return busyState{
		inHandler: inDeferred || v.InSlowCommand() || v.ranges.BeganWithin(slowLimit),
		givesWay:  v.hasOtherVoters() && (v.Stuck() || !leads),
		alone:     v.sole(),
	}
}

// waits reports whether a new request may wait.
func (s busyState) waits(r *wire.Request) bool {
	return s.inHandler && r.Ticket().QueuesFairly() && !s.runsAnywhere(r) && !s.redirects(r)
}

// leaves reports whether a call that waits already is better off at another replica.
func (s busyState) leaves(r *wire.Request) bool {
	mayRunOut := !r.Deadline.IsZero() && time.Until(r.Deadline) < slowLimit
	return s.redirects(r) || s.inHandler && s.runsAnywhere(r) && mayRunOut
}

func (s busyState) runsAnywhere(r *wire.Request) bool { return !r.Exact && !s.alone }

func (s busyState) redirects(r *wire.Request) bool {
	_, own := r.Caller.(ownCommand)
	return s.givesWay && r.Exact && !own
}

// refuseBusy answers a request that does not wait for a busy worker. A router tries the other replicas of an exact
// partition after Unavailable, and those of a leaderless one after Overload too.
func (v *Vnode) refuseBusy(r *wire.Request, s busyState) {
	code := wire.Overload
	if s.redirects(r) {
		code = wire.Unavailable
	}
	v.env.Fail(r, code, busyText)
}

// reviewWaiting sends away the calls that another replica can serve, while the worker is busy.
func (v *Vnode) reviewWaiting() {
	s := v.busyState()
	for _, r := range v.inbox.Withdraw(s.leaves) {
		v.links.dropGrant(r)
		v.refuseBusy(r, s)
	}
}
