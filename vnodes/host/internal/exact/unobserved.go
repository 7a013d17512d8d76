package exact

import "github.com/ringcore/ringcore/vnodes/host/internal/slot"

// HasUnobserved reports whether v's log may have entries that its observers have not seen: they were not executed
// here, and are not applied yet.
func HasUnobserved(v *slot.Vnode) bool {
	g := groupOf(v)
	if g == nil {
		return false
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	applied := g.core.Applied()
	restIsOwn := g.core.Leads() && applied.Term == g.core.Hard().Term
	return !restIsOwn && applied.Index < g.core.Last().Index
}
