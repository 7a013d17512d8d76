package exact

import (
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/consensus"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
)

// This file has what a service's Lead and WhileLeading change in a group.

// Leader returns the node that leads v's partition, as far as v knows; "" if it knows none.
func (*Groups) Leader(v *slot.Vnode) ring.NodeID {
	g := groupOf(v)
	if g == nil {
		return ""
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if i := g.core.Leader(); i != consensus.None {
		return g.core.Config().Members[i].Node
	}
	return ""
}

// KeepLease sends heartbeats if v leads while a voter is out of reach, and reports whether that is so. It must then be
// called again within a third of a lease.
//
// The heartbeats tell a leader that has been replaced. They also keep the other voters from electing the missing one, which
// looks for a leader if only its link to this node is broken. The two would otherwise depose each other in turn.
func (*Groups) KeepLease(v *slot.Vnode) (needed bool) {
	g := groupOf(v)
	g.mu.Lock()
	up, _ := g.reachable()
	needed = up < g.core.Config().Voters() || g.hasOneWayLink()
	g.mu.Unlock()
	if needed {
		g.advance(func() { g.core.Confirm(g.uptime() - consensus.LeaseTime/2) })
	}
	return needed
}

// resignTime is how long one request to resign holds. A leader that wants to hand over repeats it at each tick, so
// WhileLeading starts again by itself if the hand-over fails, or is no longer due.
const resignTime = 5 * idleTick / 2

// resign asks the vnode's WhileLeading to return, and reports whether a hand-over may begin. An unfit leader does not
// wait: either it serves badly, or whoever has marked it has waited already. mu is held.
func (g *group) resign() bool {
	duty := g.v.Duty()
	return duty == nil || duty.Resign(resignTime) || g.core.Fitness == consensus.Unfit
}

// LeadEnded implements slot.LeadJudge. The ticks notice the end of the pause, since an unfit replica does not sleep.
func (g *group) LeadEnded() {
	if g.v.LastLead().GivesWay() {
		g.advance(func() { g.core.Fitness = consensus.Unfit })
	}
}

var _ slot.LeadJudge = (*group)(nil)
