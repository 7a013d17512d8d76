package exact

import (
	"time"

	"github.com/ringcore/ringcore/vnodes/consensus"
)

// place returns a member's rank in the order of preferred leaders, where 0 is the best. Unless the operator has chosen
// zones for leaders, that is its index among the members. mu is held.
func (g *group) place(member int) int {
	return g.Config.LeaderOrder().Place(g.v.ID.Partition, g.core.Config().Members, member)
}

// precedes reports whether a member is preferred to this replica as the leader. mu is held.
func (g *group) precedes(member int) bool { return g.place(member) < g.place(g.core.Self()) }

// placeAsSuccessor is place, except that members which drain come last. A replica that drains reports the same fitness as
// one that has just restarted, but is about to stop. mu is held.
func (g *group) placeAsSuccessor(member int) int {
	if g.drains(member) {
		return len(g.core.Config().Members) + g.place(member)
	}
	return g.place(member)
}

// drains reports whether a member's node is about to stop. mu is held.
func (g *group) drains(member int) bool {
	if member == g.core.Self() {
		return g.Config.Draining()
	}
	return g.Config.PeerDraining(g.core.Config().Members[member].Node)
}

// successor returns the voter that should lead instead of this leader, or consensus.None. If there is one, it asks the
// vnode's WhileLeading to resign, and names that voter only once it has. mu is held.
func (g *group) successor(since time.Duration) int {
	to := g.core.SuccessorInOrder(since, g.placeAsSuccessor)
	if to == consensus.None {
		return to
	}
	resigned := g.resign()
	if !resigned {
		return consensus.None
	}
	return to
}
