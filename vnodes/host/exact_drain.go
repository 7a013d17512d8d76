package host

import (
	"context"
	"fmt"
	"slices"

	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/consensus"
)

// AwaitHandOver waits until a draining node leads no partition that has other voters. If ctx ends first,
// or none of those voters is eligible, the error says what the node still leads and why.
func (m *Manager) AwaitHandOver(ctx context.Context, eligible func(ring.NodeID) bool) error {
	for m.cfg.Draining() {
		var led, blocked int
		for _, g := range m.groups.all() {
			if others := g.awaitedSuccessors(); len(others) > 0 {
				if led++; !slices.ContainsFunc(others, eligible) {
					blocked++
				}
			}
		}
		switch {
		case led == 0:
			return nil
		case led == blocked:
			return fmt.Errorf("still leads %d of its partitions: their other replicas are down or draining", led)
		case !pause(ctx, busyTick) || m.ctx.Err() != nil:
			return fmt.Errorf("still leads %d of its partitions: their other replicas are behind, or have full or slow disks", led)
		}
	}
	return nil
}

// awaitedSuccessors lists the other voters, while this replica leads or its successor is being elected.
func (g *group) awaitedSuccessors() (others []ring.NodeID) {
	g.mu.Lock()
	defer g.mu.Unlock()
	electing := g.view.leader == consensus.None && g.handOverAt > 0 && g.clock() < g.handOverAt+successorWait
	if !g.core.Leads() && !electing {
		return nil
	}
	c := g.core.Config()
	for _, m := range c.Members[:c.Voters()] {
		if m.Node != g.node {
			others = append(others, m.Node)
		}
	}
	return others
}
