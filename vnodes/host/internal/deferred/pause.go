package deferred

import (
	"github.com/ringcore/ringcore/internal/platform/system"
)

// While an operator has paused a service, its runners fire no timers and start no tasks. They still store the results
// of tasks that were running, and still send the service's outgoing messages. In addition, the vnode itself refuses to
// run deferred calls. That stops incoming messages, and covers a pause that begins after a runner has checked.

// Wake wakes all runners, so that they notice that a service's pause, or a hold on deliveries, has begun or ended.
func (d *Part) Wake() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, r := range d.runners {
		system.Wake(r.woken)
	}
}

// targetPaused reports whether o must send no new batch because the target service is paused. The sender still asks
// whether an earlier, unanswered batch has run, since a consistent backup waits for that answer.
func (r *runner) targetPaused(o *outbox) bool {
	return r.Config.Paused(o.target) && r.Runs(o.target) // the pause of a service that was removed does not count
}
