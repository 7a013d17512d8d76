package deferred

import (
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
)

// Only a primary runs deferred calls. One that is demoting finishes its deliveries, and the other roles have no runners.

// Resume searches a slot for the calls that have waited for the cluster to be a primary. imported says that some
// have come without a command, so that the partition's counts are wrong.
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
