package exact

import (
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
)

// HasUnobserved reports whether a slot's log may have entries that its observers have not seen: they were not executed
// here, and are not applied yet.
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
