package permits

import (
	"slices"
	"time"

	"github.com/ringcore/ringcore/metadata/ring"
)

const (
	// heartbeat is the longest time between two updates of a desk, while any group is listed.
	heartbeat = time.Second
	// followTime is for how long an answered update counts towards the keeper's majority.
	followTime = 3 * heartbeat
	// lossTime is how long a member that seems alive may fail to answer, before it counts as lost.
	lossTime = 10 * time.Second
)

// keeper connects the ledger of one term with the desks of all members. The limiter's mutex guards it.
type keeper struct {
	*limiter
	ledger ledger
	links  map[ring.NodeID]*link

	began           time.Time
	followed        time.Time // a majority has answered updates that were sent then or later; zero until one has
	formerLeasesEnd time.Time // those of earlier terms
}

// link is a keeper's exchange with one desk.
type link struct {
	account  *account
	counted  bool // the desk has listed all its permits in this term, or was lost
	hasNews  bool // the desk has more to report
	calling  bool
	number   uint64 // of the last update
	sent     time.Time
	answered time.Time // when the last update was sent that got a report
	failing  time.Time // since when updates fail; zero if the last one has not

	leaseEnds time.Time
}

func (k *keeper) link(node ring.NodeID) *link {
	if k.links[node] == nil {
		put(&k.links, node, &link{account: k.ledger.account(node)})
	}
	return k.links[node]
}

// tend grants permits and sends updates. It returns when it is to be called again.
func (k *keeper) tend(members []ring.NodeID) time.Duration {
	for _, node := range members {
		k.link(node)
	}
	k.noteFollowers(members)
	k.noteLosses(members)
	wait := never
	now := k.now()
	if k.mayGrant(members) {
		k.ledger.grant(now)
		if timers := k.ledger.timers; len(timers) > 0 {
			wait = max(timers[0].due.Sub(now), time.Millisecond)
		}
	}
	active := len(k.ledger.groups) > 0
	for _, node := range members {
		to := k.link(node)
		urgent := to.hasNews || to.account.hasNews() || !to.counted
		if !k.alive(node) || !urgent && !active {
			continue
		}
		wait = min(wait, retryPause)
		if !to.calling && time.Since(to.sent) >= to.pause(urgent) {
			k.send(node, to)
		}
	}
	return wait
}

// pause is the time between two updates.
func (to *link) pause(urgent bool) time.Duration {
	switch {
	case !to.failing.IsZero():
		return retryPause
	case urgent, to.account.state != current:
		return 0
	}
	return heartbeat
}

func (k *keeper) noteLosses(members []ring.NodeID) {
	for _, node := range members {
		to := k.link(node)
		lost := hasLasted(to.failing, lossTime) || !k.alive(node)
		switch {
		case k.wasCutOff():
			to.counted = to.account.state == current
		case lost && k.mayRunTries(node):
			if to.account.state != absent {
				k.ledger.suspend(to.account)
			}
		case lost:
			k.ledger.writeOff(to.account)
			to.counted = true
		}
	}
	for node, to := range k.links {
		if !slices.Contains(members, node) {
			k.ledger.writeOff(to.account)
			delete(k.ledger.accounts, node)
			delete(k.links, node)
		}
	}
}

// mayGrant reports whether all permits are counted, and a majority follows this keeper.
func (k *keeper) mayGrant(members []ring.NodeID) bool {
	uncounted := func(node ring.NodeID) bool { return !k.links[node].counted }
	return !slices.ContainsFunc(members, uncounted) && time.Since(k.followed) < k.cfg.Stretch(followTime)
}

func (k *keeper) send(node ring.NodeID, to *link) {
	to.number++
	to.calling = true
	to.hasNews = false
	to.sent = time.Now()
	u := k.ledger.nextUpdate(to.account, k.now())
	u.Number = to.number
	u.Lease = new(k.renewLease(to))
	u.TermAge = k.now().Sub(k.began)
	k.call(node, u, func(r *report, _ error) {
		to.calling = false
		if k.links[node] == to {
			k.takeReply(to, r)
		}
	})
}

// takeReply takes the report that answers an update; r is nil if there is none.
func (k *keeper) takeReply(from *link, r *report) {
	if r == nil {
		k.ledger.suspend(from.account)
		if from.failing.IsZero() {
			from.failing = time.Now()
		}
		return
	}
	k.ledger.takeReport(from.account, r, k.now())
	if from.answered.IsZero() && k.followed.IsZero() {
		k.noteFormerTerm(r.Idle)
	}
	from.account.noteTrip(time.Since(from.sent), r.Survey, time.Now())
	from.failing = time.Time{}
	from.answered = from.sent
	from.hasNews = from.hasNews || r.More
	from.counted = from.counted || from.account.state == current
}
