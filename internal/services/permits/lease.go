package permits

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/ringcore/ringcore/metadata/ring"
)

// A node that is cut off may go on running tries, and the keeper cannot tell that from a crash. So a desk holds its permits
// on a lease, which each update renews. When the lease ends, the desk interrupts its tries. The keeper gives those permits
// to others only after that.
//
// A lease counts from the last time that both the desk and a majority have answered the keeper. Each later keeper needs a
// majority too, and so hears from a desk that has seen the earlier term go on until then. That tells it when all leases of
// earlier terms are over, even that of a member which it cannot ask.
const (
	// leaseTime outlasts a change of keeper, which takes about five seconds at worst, so that this interrupts no try.
	leaseTime = 10 * time.Second
	// leaseMargin allows for the time that an update travels, and that a desk takes to notice the end of its lease.
	leaseMargin = 2 * time.Second
	// farewellTime is how long a node that stops waits for the members to take its farewell.
	farewellTime = 200 * time.Millisecond
)

// lease is a desk's right to run the tries that have permits.
type lease struct {
	ends   time.Time
	ctx    context.Context // ends with the lease; nil until a permit needs it
	cancel context.CancelFunc
}

func (l *lease) renew(u *update) {
	left := leaseTime // a keeper of release 7 grants no leases, and updates its desks all the same
	if u.Lease != nil {
		left = *u.Lease
	}
	l.ends = later(l.ends, time.Now().Add(left))
}

func (l *lease) context() context.Context {
	if l.ctx == nil {
		l.ctx, l.cancel = context.WithCancel(context.Background())
	}
	return l.ctx
}

// checkLease interrupts the tries of a lease that has ended, unless no other node could exceed a limit with their permits.
func (l *limiter) checkLease(members []ring.NodeID) {
	matters := l.desk.rule.AtOnce > 0 && len(members) > 1
	if matters && l.lease.ctx != nil && time.Now().After(l.lease.ends) {
		l.lease.cancel()
		l.lease.ctx = nil
	}
}

// renewLease returns the lease for the next update of a desk.
func (k *keeper) renewLease(to *link) time.Duration {
	from := to.answered
	if k.followed.Before(from) {
		from = k.followed
	}
	to.leaseEnds = later(to.leaseEnds, from.Add(k.cfg.Stretch(leaseTime)))
	return max(time.Until(to.leaseEnds), 0)
}

// noteFollowers finds the latest time at which a majority has followed this keeper.
func (k *keeper) noteFollowers(members []ring.NodeID) {
	for _, node := range members {
		at := k.links[node].answered
		followedThen := func(other ring.NodeID) bool { return !k.links[other].answered.Before(at) }
		if at.After(k.followed) && k.majority(members, followedThen) {
			k.followed = at
		}
	}
}

// noteFormerTerm takes for how long a desk had been without an update, when it got the first one of this term.
func (k *keeper) noteFormerTerm(idle time.Duration) {
	k.formerLeasesEnd = later(k.formerLeasesEnd, time.Now().Add(k.cfg.Stretch(leaseTime)-idle))
}

// mayRunTries reports whether a member that does not answer may still run tries that count against Limit.AtOnce, or start
// tries in the slots of an earlier term. A keeper grants those until followTime after a majority has last followed it.
func (k *keeper) mayRunTries(node ring.NodeID) bool {
	if k.followed.IsZero() { // formerLeasesEnd needs the reports of a majority
		return true
	}
	if time.Since(k.farewells[node]) < leaseTime {
		return false
	}
	formerTermEnded := k.formerLeasesEnd.Add(-k.cfg.Stretch(leaseTime))
	if time.Since(formerTermEnded) < k.cfg.Stretch(followTime)+k.cfg.Stretch(maxLead) {
		return true
	}
	ends := later(k.links[node].leaseEnds, k.formerLeasesEnd)
	return k.ledger.countsTries() && time.Since(ends) < k.cfg.Stretch(leaseMargin)
}

// sayFarewell tells the members that this node has ended its tries for good, so that a planned stop has nobody wait for a
// lease. The broker's goroutines have ended.
func (b *Broker) sayFarewell() {
	var requests []Request
	others := slices.DeleteFunc(b.cfg.Others(), func(node ring.NodeID) bool { return !b.cfg.Up(node) })
	b.each(func(l *limiter) {
		if time.Since(l.updated) > b.cfg.Stretch(leaseTime+leaseMargin) {
			return
		}
		for _, node := range others {
			r := l.request(node)
			r.Farewell = true
			requests = append(requests, r)
		}
	})
	ctx, cancel := context.WithTimeout(context.Background(), b.cfg.Stretch(farewellTime))
	defer cancel()
	var calls sync.WaitGroup
	for i := range requests {
		calls.Go(func() { _, _ = b.cfg.Call(ctx, requests[i].To, &requests[i]) }) // else the member waits for the lease
	}
	calls.Wait()
}
