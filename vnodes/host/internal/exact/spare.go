package exact

import (
	"time"

	"github.com/ringcore/ringcore/internal/fastpath"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/consensus"
)

// A commit needs only a majority. So a busy leader picks a spare follower, which gets its entries in
// batches, a few ticks late. That saves nearly half of the messages.

// spareChoice is what a leader picks its spare follower by.
type spareChoice struct {
	trips    [ring.MaxReplicas]time.Duration // smoothed round trips of appends, syncs included
	previous uint64                          // the last index at the previous tick
	after    time.Duration                   // there is no spare before this
}

func (s *spareChoice) measured(member int, trip time.Duration) {
	s.trips[member] += (trip - s.trips[member]) / 8
}

// pickSpare returns the spare follower until the next tick, or None. mu is held.
func (g *group) pickSpare(now time.Duration) int {
	c, s, last := g.core.Config(), &g.spare, g.core.Last().Index
	busy, stalled := last > s.previous+1, now >= g.waiters.stallsAt()
	s.previous = last
	if !busy || stalled || now < s.after || c.Voters() < 3 || g.Config.Off.Has(fastpath.SpareFollower) {
		return consensus.None
	}
	// A distant follower may not have answered an append yet, and commits must not come to depend on it.
	trip := func(i int) time.Duration { return max(s.trips[i], g.Config.RoundTrips.To(c.Members[i].Node)) }
	// By default it is the node whose id precedes this one's, in a circle. Then a node's groups agree,
	// which saves system calls, and no node is everybody's spare.
	spare, slowest, avoided := consensus.None, consensus.None, consensus.None
	for i, m := range c.Members[:c.Voters()] {
		if i == g.core.Self() {
			continue
		}
		if g.core.Follower(i).Failing {
			return consensus.None
		}
		if g.Config.Avoided(m.Node) {
			avoided = i
		}
		if spare == consensus.None || between(c.Members[spare].Node, m.Node, g.Node) {
			spare = i
		}
		if slowest == consensus.None || trip(i) > trip(slowest) {
			slowest = i
		}
	}
	switch {
	case avoided != consensus.None:
		return avoided
	case trip(slowest) > trip(spare)*3/2:
		return slowest
	}
	return spare
}

// between reports whether b lies on the way from a up to c, in a circle.
func between(a, b, c ring.NodeID) bool { return a < b && b < c || c < a && (a < b || b < c) }

// needAll ends batching for a while, because a write waits for more than a majority. mu is held.
func (g *group) needAll() {
	g.spare.after = g.uptime() + time.Second
	g.core.SetSpare(consensus.None)
}
