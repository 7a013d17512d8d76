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

// awaitedSuccessors lists the other voters, while this replica leads or its successor is being elected.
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

// handOver waits until other replicas lead the groups, which have become unfit. It gives up on
// those without a successor, and after successorWait.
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

// seekSuccessor reports whether this replica leads, and if so asks the others how fit they are.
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

// handedOver reports whether another replica leads, or none can, as far as they have said since.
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
