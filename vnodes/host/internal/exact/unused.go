package exact

import "github.com/ringcore/ringcore/vnodes/host/internal/service"

// Unused reports whether it is certain that a replica has never voted or stored an entry. After a loss of the node's
// log store, that is never certain.
func (gs *Groups) Unused(id service.VnodeID) bool {
	gs.store.mu.Lock()
	defer gs.store.mu.Unlock()
	return gs.store.groups[id] == nil && !gs.store.lost
}
