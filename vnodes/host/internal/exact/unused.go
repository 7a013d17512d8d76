package exact

import "github.com/ringcore/ringcore/vnodes/host/internal/service"

// Unused reports whether a slot has never voted or stored an entry, and cannot have forgotten that.
func (gs *Groups) Unused(id service.VnodeID) bool {
	gs.store.mu.Lock()
	defer gs.store.mu.Unlock()
	return gs.store.groups[id] == nil && !gs.store.lost
}
