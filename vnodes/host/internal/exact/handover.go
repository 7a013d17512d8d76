package exact

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/consensus"
)

// AwaitHandOver waits until a draining node leads no partition that has other voters. If ctx ends first,
// or none of those voters is eligible, the error says what the node still leads and why.
func (gs *Groups) AwaitHandOver(ctx context.Context, eligible func(ring.NodeID) bool) error {
	for gs.Config.Draining() {
		var led, blocked int
		for _, g := range gs.all() {
			if others := g.awaitedSuccessors(); len(others) > 0 {
				led++
				if !slices.ContainsFunc(others, eligible) {
					blocked++
				}
			}
		}
		switch {
		case led == 0:
			return nil
		case led == blocked:
			return fmt.Errorf("still leads %d of its partitions: their other replicas are down or draining", led)
		case !system.Sleep(ctx, busyTick) || gs.Ctx.Err() != nil:
			return fmt.Errorf("still leads %d of its partitions: their other replicas are behind, or have full or slow disks", led)
		}
	}
	return nil
}

// awaitedSuccessors returns the other voters if this replica still leads, or has just handed over and knows no new
// leader yet. Otherwise it returns nil.
func (g *group) awaitedSuccessors() (others []ring.NodeID) {
	g.mu.Lock()
	defer g.mu.Unlock()
	electing := g.view.leader == consensus.None && g.handOverAt > 0 && g.uptime() < g.handOverAt+g.set.successorWait()
	if !g.core.Leads() && !electing {
		return nil
	}
	c := g.core.Config()
	for _, m := range c.Members[:c.Voters()] {
		if m.Node != g.Node {
			others = append(others, m.Node)
		}
	}
	return others
}

// handOver transfers the leadership of the groups in leaving to other replicas, and waits for that. The caller has
// marked this node's replicas as unfit to lead. It gives up on a group that has no possible successor, and on all after
// successorWait.
func (gs *Groups) handOver(ctx context.Context, leaving []*group) {
	ctx, cancel := context.WithTimeout(ctx, gs.successorWait())
	defer cancel()
	since := gs.uptime()
	leaving = slices.DeleteFunc(leaving, func(g *group) bool { return !g.seekSuccessor(since) })
	for len(leaving) > 0 && system.Sleep(ctx, 2*time.Millisecond) {
		gs.tick(leaving)
		leaving = slices.DeleteFunc(leaving, func(g *group) bool { return g.handedOver(since) })
	}
}

// HandOverAll passes the leadership of all partitions to other replicas, for good.
func (gs *Groups) HandOverAll() {
	gs.stopping.Store(true)
	gs.handOver(gs.Ctx, gs.all())
}

// seekSuccessor marks this replica as unfit to lead, and reports whether it leads other voters. If so it sends them
// heartbeats, whose answers say which of them could take over.
func (g *group) seekSuccessor(now time.Duration) (leads bool) {
	g.advance(func() {
		g.core.Fitness = consensus.Unfit
		leads = g.core.Leads() && g.core.Config().Voters() > 1
		if !leads {
			return
		}
		g.core.Confirm(now)
		if !g.core.HandingOver() {
			g.handOverAt = 0
		}
	})
	return leads
}

// handedOver reports whether to stop waiting for a hand-over that began at since: another replica leads or has had time
// to, or the voters' answers since then show that none can.
func (g *group) handedOver(since time.Duration) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	c := g.core.Config()
	if !g.core.Leads() {
		return g.view.leader != consensus.None || g.uptime() > g.handOverAt+g.set.electionTime()
	}
	for i, m := range c.Members[:c.Voters()] {
		if f := g.core.Follower(i); i != g.core.Self() && f.Heard < since && !f.Failing && g.Config.Up(m.Node) {
			return false
		}
	}
	return g.core.Ready() && !g.core.HandingOver() && g.successor(since) == consensus.None
}
