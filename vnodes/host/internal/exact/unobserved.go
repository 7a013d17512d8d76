package exact

import (
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
)

// HasUnobserved reports whether a replica's log may have entries that its observers (the hooks that watch its writes)
// have not seen. Observers see a write when its command runs on this replica, or else when it is applied.
func (gs *Groups) HasUnobserved(svc *service.Service, p ring.Partition) bool {
	g := groupOf(gs.slots.Get(svc, p))
	if g == nil {
		return gs.store.unfinished(svc, p)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	applied := g.core.Applied()
	restIsOwn := g.core.Leads() && applied.Term == g.core.Hard().Term
	return !restIsOwn && applied.Index < g.core.Last().Index
}
