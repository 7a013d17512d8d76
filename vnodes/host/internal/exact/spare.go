package exact

import (
	"time"

	"github.com/ringcore/ringcore/internal/fastpath"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/consensus"
)

// A commit needs only a majority. So a busy leader picks a spare follower, which gets its entries in
// batches, a few ticks late. That saves nearly half of the messages.

// spareChoice is the data from which a leader chooses its spare follower.
type spareChoice struct {
	trips    [ring.MaxReplicas]time.Duration // by member, the smoothed time that an append takes, including its sync
	previous uint64                          // the log's last index at the previous tick
	after    time.Duration                   // until this time no follower is spare; see needAll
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
	// Count the network's round trip too. A distant follower that has answered no append yet would otherwise look fast,
	// and commits would come to wait for it.
	trip := func(i int) time.Duration { return max(s.trips[i], g.Config.RoundTrips.To(c.Members[i].Node)) }
	// By default the spare is the voter whose ID precedes this node's, wrapping around. So the groups that a node leads
	// tend to choose the same spare, and their messages share system calls, while different leaders choose different
	// ones.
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

// between reports whether b comes after a and before c, in ascending order with wrap-around.
func between(a, b, c ring.NodeID) bool { return a < b && b < c || c < a && (a < b || b < c) }

// needAll does without a spare follower for a second, because a write waits for more copies than a majority. mu is
// held.
func (g *group) needAll() {
	g.spare.after = g.uptime() + time.Second
	g.core.SetSpare(consensus.None)
}
