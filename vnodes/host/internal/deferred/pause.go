package deferred

import (
	"slices"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/quiesce"
)

// While a service is paused, its steps run no timer, start no task and store the results of those that were running.
// Its outboxes are still emptied. The vnode itself refuses to run a deferred command, which covers a pause that comes
// during a step, and the messages that arrive.

// Wake has all runners look again at what is paused.
func (d *Part) Wake() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, r := range d.runners {
		system.Wake(r.woken)
	}
}

// waitsForTarget reports whether the outbox l rests because its target is paused. A batch that may have run is still
// asked about, since cuts wait for the answer.
func (r *runner) waitsForTarget(l hidden.Lane) bool {
	target, _ := l.Target()
	if !r.Config.Paused(target) || r.Services[target] == nil { // the service may have been removed since
		return false
	}
	if r.standing == leading {
		return !slices.Contains(r.sending, l)
	}
	return quiesce.Of(r.v).Quiescent()
}
