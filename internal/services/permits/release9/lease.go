package release9

import (
	"time"

	"github.com/ringcore/ringcore/internal/services/permits"
	"github.com/ringcore/ringcore/metadata/ring"
)

// A node that is cut off may go on running tries, and the keeper (the node that grants permits) cannot tell that from a
// crash. So each node's desk holds its permits on a lease, which each update from the keeper renews. When the lease
// expires, the desk interrupts its tries. Only after that does the keeper give those permits to others.
//
// A new keeper must also wait for the leases of its predecessors, even that of a member which it cannot ask. So a lease
// counts from the desk's last answer or from a majority's last answer, whichever is earlier. The new keeper hears from
// a majority too, and each desk says when it was last updated. The two majorities overlap, so no earlier lease counts
// from later than the latest of those times.
const (
	// leaseTime is the length of a lease. A change of keeper takes about five seconds at worst, so leases survive it
	// and no try is interrupted.
	leaseTime = 10 * time.Second
	// leaseMargin is how long the keeper waits beyond the end of a lease. It covers the time that an update travels,
	// and that a desk takes to notice the expiry.
	leaseMargin = 2 * time.Second
)

// leaseEnds returns until when an update that arrives now lets its desk run tries.
func (u *update) leaseEnds() time.Time {
	if u.Lease == nil { // from a keeper of release 7
		return time.Now().Add(leaseTime)
	}
	return time.Now().Add(*u.Lease)
}

// renewLease extends a desk's lease, and returns its remaining time, to be sent in the next update.
func (k *keeper) renewLease(to *link) time.Duration {
	from := to.answered
	if k.followed.Before(from) {
		from = k.followed
	}
	to.leaseEnds = later(to.leaseEnds, from.Add(k.cfg.Stretch(leaseTime)))
	return max(time.Until(to.leaseEnds), 0)
}

// noteFollowers advances k.followed to the latest time such that a majority has answered updates sent then or later.
func (k *keeper) noteFollowers(members []ring.NodeID) {
	for _, node := range members {
		at := k.links[node].answered
		followedThen := func(other ring.NodeID) bool { return !k.links[other].answered.Before(at) }
		if at.After(k.followed) && k.majority(members, followedThen) {
			k.followed = at
		}
	}
}

// noteFormerTerm learns from a desk's first report which keeper came before this one, and when the leases of earlier keepers
// expire.
func (k *keeper) noteFormerTerm(r *report) {
	k.formerLeasesEnd = later(k.formerLeasesEnd, time.Now().Add(k.cfg.Stretch(leaseTime)-r.Idle))
	if r.Obeyed.after(k.formerTerm) {
		k.formerTerm = r.Obeyed
	}
}

// mayRunTries reports whether it is too early to free the permits of a member that does not answer. That is so in two
// cases. Its lease may still be valid, so that it runs tries which count against Limit.AtOnce. Or it may still get
// start times from the previous keeper, which grants for followTime after it has lost its majority, and up to a second
// ahead.
func (k *keeper) mayRunTries(node ring.NodeID) bool {
	if k.followed.IsZero() { // the end of earlier leases is unknown until a majority has reported
		return true
	}
	if k.hasStopped(node) {
		return false
	}
	formerTermEnded := k.formerLeasesEnd.Add(-k.cfg.Stretch(leaseTime))
	if time.Since(formerTermEnded) < k.cfg.Stretch(followTime)+k.cfg.Stretch(permits.MaxLead) {
		return true
	}
	ends := later(k.links[node].leaseEnds, k.formerLeasesEnd)
	return k.ledger.CountsTries() && time.Since(ends) < k.cfg.Stretch(leaseMargin)
}
