package deferred

import (
	"github.com/ringcore/ringcore/internal/platform/system"
)

// While a service is paused, its steps run no timer, start no task and store the results of those that were running.
// Its outboxes are still emptied. The vnode itself refuses to run a deferred command, which covers a pause that comes
// during a step, and the messages that arrive.

// Wake has all runners look again at what is paused or held.
func (d *Part) Wake() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, r := range d.runners {
		system.Wake(r.woken)
	}
}

// targetPaused reports whether o sends no new batch because its target is paused. One that may have run is still asked
// about, since cuts wait for the answer.
func (r *runner) targetPaused(o *outbox) bool {
	return r.Config.Paused(o.target) && r.Runs(o.target) // the service may have been removed since
}
