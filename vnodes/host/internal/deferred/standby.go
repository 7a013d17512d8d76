package deferred

import (
	"github.com/ringcore/ringcore/internal/admission"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
)

// Only a primary runs deferred calls. One that is demoting finishes its deliveries, and the other roles have no runners.

// Resume searches a slot for the calls that have waited for the cluster to be a primary. imported says that some
// have come without a command, so that the partition's counts are wrong.
func (d *Part) Resume(v *slot.Vnode, imported bool) {
	if v.Service.Plain {
		d.tell(v, func(n *news) { n.search, n.recount = true, n.recount || imported })
	}
}

// byRole returns s.Do, which leaves timers and tasks alone unless the cluster is a primary when it runs.
func (r *runner) byRole(s *hidden.Step) func(hidden.Calls, hidden.Runner) error {
	return func(q hidden.Calls, run hidden.Runner) error {
		if !r.v.May(admission.Timer) {
			delete(s.Lanes, hidden.Queue)
			delete(s.Lanes, hidden.Tasks)
			s.Outcomes = nil
		}
		return s.Do(q, run)
	}
}
