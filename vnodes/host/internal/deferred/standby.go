package deferred

import (
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
)

// Only the primary cluster runs deferred calls. A cluster that is being demoted to a standby finishes the deliveries in
// flight. In any other role it has no runners.

// Resume has a replica searched for stored calls, as when its cluster has become the primary. imported says that calls
// were copied in rather than written by commands, so that the partition must count its calls again.
func (d *Part) Resume(v *slot.Vnode, imported bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	r := d.runnerOf(v)
	if r == nil {
		return
	}
	r.news.any = true
	r.news.search = true
	if imported {
		r.news.recount = true
		r.sender.awaitsRecount.Store(true)
	}
	system.Wake(r.woken)
}
