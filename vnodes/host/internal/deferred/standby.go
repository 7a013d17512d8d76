package deferred

import (
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
)

// Only a primary runs deferred calls. One that is demoting finishes its deliveries, and the other roles have no runners.

// Resume searches a slot for the calls that have waited for the cluster to be a primary. imported says that some
// have come without a command, so that the partition's counts are wrong.
func (d *Part) Resume(v *slot.Vnode, imported bool) {
	if v.Service.Plain {
		d.tell(v, func(n *news) {
			n.search = true
			n.recount = n.recount || imported
		})
	}
}
