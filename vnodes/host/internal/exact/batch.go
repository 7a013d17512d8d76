package exact

import (
	"sync"

	"github.com/ringcore/ringcore/internal/fastpath"
)

// proposals holds back the new entries of leaders while a connection's requests are being read. The
// commands for one partition then share a message to each follower and a write to the log.
type proposals struct {
	mu     sync.Mutex
	groups []*group
}

// gather leaves the entry just proposed to the end of the current read; false if there is none. mu is
// held.
func (g *group) gather() bool {
	if g.gathering {
		return true
	}
	p := &g.set.proposals
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.groups) == 0 {
		if g.Config.Cork == nil || g.Config.Off.Has(fastpath.ProposalBatches) || !g.Config.Cork.Keep(g.set.sendGathered) {
			return false
		}
	}
	p.groups, g.gathering = append(p.groups, g), true
	return true
}

// sendGathered sends and saves the entries that were held back.
func (gs *Groups) sendGathered() {
	p := &gs.proposals
	p.mu.Lock()
	batch := p.groups
	p.groups = make([]*group, 0, len(batch))
	p.mu.Unlock()
	gs.Config.Cork.Hold()
	defer gs.Config.Cork.Release()
	for _, g := range batch {
		if !g.v.TryTurn(g.save) {
			g.workSoon()
		}
	}
}
