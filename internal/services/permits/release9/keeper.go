package release9

import (
	"slices"
	"time"

	"github.com/ringcore/ringcore/internal/services/permits"
	"github.com/ringcore/ringcore/metadata/ring"
)

const (
	// heartbeat is the longest time between two updates to a desk, while any group has tasks or a delay.
	heartbeat = time.Second
	// followTime is how long a keeper may go on granting permits after a majority of the members has last answered it.
	followTime = 3 * heartbeat
	// lossTime is how long a member that seems alive may fail to answer, before it counts as lost.
	lossTime = 10 * time.Second
)

// keeper is the coordinator of one task name's limit, for one term. It sends the ledger's grants to each member's desk
// (the client side) in updates, and feeds the desks' replies, their reports, into the ledger.
//
// Giving each node a fixed part of the limit would need no coordinator, but cannot divide a limit of 1, and wastes the
// parts of idle nodes. Storing permits in a replicated log would cost commits for each try. So one node counts in
// memory, and its successor rebuilds the counts by asking the desks. The danger is that two keepers give out the same
// capacity, which these invariants prevent:
//   - A keeper grants nothing until it has counted every member's permits. A desk that has answered it refuses the
//     grants of earlier terms, so the count stays complete.
//   - It grants only within followTime of a majority's answers, so a keeper that is cut off stops.
//   - It frees a silent member's permits only when reusing them cannot exceed the limit: see mayRunTries.
//   - Each desk has at most one update in flight. If that fails, its permits count as held until the desk has reported
//     all its groups again.
//
// The limiter's mutex guards the keeper.
type keeper struct {
	*limiter
	ledger permits.Ledger
	links  map[ring.NodeID]*link

	began           time.Time
	followed        time.Time // the latest time such that a majority has answered updates sent then or later; zero at first
	formerTerm      term      // the latest earlier term that a desk of the first majority has obeyed
	formerLeasesEnd time.Time // when all leases that earlier keepers have granted will have expired
	loansEnd        time.Time // until when workers may run tries that no desk counts: see loan.go
}

// link is the state of the keeper's messages to and from one member's desk.
type link struct {
	account  *permits.Account
	counted  bool // the desk has listed all its permits in this term, or was lost
	hasNews  bool // the desk has more to report
	calling  bool
	number   uint64 // the sequence number of the last update sent
	sent     time.Time
	answered time.Time // when the latest answered update was sent
	failing  time.Time // when the current series of failed updates began; zero after a success

	leaseEnds time.Time
}

func (k *keeper) link(node ring.NodeID) *link {
	if k.links[node] == nil {
		put(&k.links, node, &link{account: k.ledger.Account(node)})
	}
	return k.links[node]
}

// tend grants permits and sends updates. It returns how long to wait before the next call.
func (k *keeper) tend(members []ring.NodeID) time.Duration {
	for _, node := range members {
		k.link(node)
	}
	k.noteFollowers(members)
	k.noteLosses(members)
	wait := never
	now := k.now()
	if k.mayGrant(members) {
		k.ledger.Grant(now)
		if due, ok := k.ledger.NextTimer(); ok {
			wait = max(due.Sub(now), time.Millisecond)
		}
	}
	active := k.ledger.Active()
	for _, node := range members {
		to := k.link(node)
		urgent := to.hasNews || to.account.HasNews() || !to.counted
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

// pause returns how long to wait after the previous update to this desk before sending the next.
func (to *link) pause(urgent bool) time.Duration {
	switch {
	case !to.failing.IsZero():
		return retryPause
	case urgent, !to.account.Current():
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
			to.counted = to.account.Current()
		case lost && k.mayRunTries(node):
			if !to.account.Absent() {
				k.ledger.Suspend(to.account)
			}
		case lost:
			k.ledger.WriteOff(to.account)
			to.counted = true
		}
	}
	for node := range k.links {
		if !slices.Contains(members, node) {
			k.ledger.Close(node)
			delete(k.links, node)
		}
	}
}

// mayGrant reports whether the keeper knows every member's permits, and a majority has answered it recently.
func (k *keeper) mayGrant(members []ring.NodeID) bool {
	if time.Now().Before(k.loansEnd) {
		return false
	}
	uncounted := func(node ring.NodeID) bool { return !k.links[node].counted }
	return !slices.ContainsFunc(members, uncounted) && time.Since(k.followed) < k.cfg.Stretch(followTime)
}

func (k *keeper) send(node ring.NodeID, to *link) {
	to.number++
	to.calling = true
	to.hasNews = false
	to.sent = time.Now()
	u := &update{Update: *k.ledger.NextUpdate(to.account, k.now())}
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

// takeReply handles a desk's reply to an update. r is nil if the call has failed or the desk has rejected the update.
func (k *keeper) takeReply(from *link, r *report) {
	if r == nil {
		k.ledger.Suspend(from.account)
		if from.failing.IsZero() {
			from.failing = time.Now()
		}
		return
	}
	k.noteForgottenLoans(from, r)
	k.ledger.TakeReport(from.account, &r.Report, k.now())
	if from.answered.IsZero() && k.followed.IsZero() {
		k.noteFormerTerm(r)
	}
	from.account.NoteTrip(time.Since(from.sent), r.Survey, time.Now())
	from.failing = time.Time{}
	from.answered = from.sent
	from.hasNews = from.hasNews || r.More
	from.counted = from.counted || from.account.Current()
}
