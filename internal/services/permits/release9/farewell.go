package release9

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/ringcore/ringcore/metadata/ring"
)

// A node that stops says farewell, so that the keeper can reuse its permits without waiting for its lease. But the node
// may restart, take new permits and be cut off, all while its farewell is fresh. So a keeper trusts a farewell only if no
// keeper can have given permits to a later process of that node:
//
//   - It has given none itself. It grants only to a desk that has reported to it, and any request or report from another
//     process ends the farewell. The order of arrival does not tell processes apart, since a node serves requests concurrently.
//   - No other keeper has given any. A keeper that grants is obeyed by a majority, so its successor learns of its term from
//     the desks. Either the stopping node knew a later term already, or it was that keeper itself. Otherwise the successor
//     waits for the lease.

// farewellTime is how long a stopping node waits for the other members to acknowledge that it stops.
const farewellTime = 200 * time.Millisecond

// farewell is a member's announcement that it is stopping, and runs no more tries.
type farewell struct {
	heard   time.Time
	process int64 // the Request.Process of the announcement
	term    term  // the highest term that the member knew
}

// noteProcess records a message from a process of a member. An unknown process, 0, is taken for a restart, which at worst makes
// the keeper wait for the lease.
func (l *limiter) noteProcess(node ring.NodeID, process int64) {
	put(&l.newestProcess, node, max(l.newestProcess[node], process))
	if process == 0 || process != l.farewells[node].process {
		remove(&l.farewells, node)
	}
}

// noteFarewell records a farewell, unless a process of the member with a later start time has been heard already. So after a
// rollback to release 8, or if the member's clock was set back, the keeper may wait for the lease.
func (l *limiter) noteFarewell(r *Request) {
	if r.Process >= l.newestProcess[r.From] {
		put(&l.farewells, r.From, farewell{heard: time.Now(), process: r.Process, term: r.Term})
	}
}

// hasStopped reports whether a member has said farewell, and can have got no permit since. A majority must have reported.
func (k *keeper) hasStopped(node ring.NodeID) bool {
	f := k.farewells[node]
	if time.Since(f.heard) >= leaseTime {
		return false
	}
	isFirstKeeper := k.formerTerm == term{}
	wasFormerKeeper := f.term == k.formerTerm && f.term.Keeper == node
	return isFirstKeeper || wasFormerKeeper || f.term.after(k.formerTerm)
}

// sayFarewell tells the other members that this node is stopping and runs no more tries. The keeper can then reuse its
// permits without waiting for its lease to expire. It is called after the broker's goroutines have ended. A node
// whose permits workers may still use says nothing.
func (b *Broker) sayFarewell() {
	var requests []Request
	others := slices.DeleteFunc(b.cfg.Others(), func(node ring.NodeID) bool { return !b.cfg.Up(node) })
	b.each(func(l *limiter) {
		expired := time.Since(l.updated) > b.cfg.Stretch(leaseTime+leaseMargin)
		desk := l.desk.State()
		onLoan := desk.Declared.Remote && desk.Declared.AtOnce > 0 && desk.Held > 0 || l.forgottenLoans() > 0
		if expired || onLoan {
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
		calls.Go(func() { _, _ = b.cfg.Call(ctx, requests[i].To, &requests[i]) }) // after a failure, the lease just expires
	}
	calls.Wait()
}
