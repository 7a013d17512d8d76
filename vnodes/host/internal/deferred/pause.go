package deferred

import (
	"context"
	"maps"
	"slices"

	"github.com/ringcore/ringcore/internal/admission"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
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
	if !r.Config.Paused(target) {
		return false
	}
	if r.leads && r.stepped {
		return !slices.Contains(r.sending, l)
	}
	return r.v.Drained()
}

// runStep runs s as far as the operator allows, and cancels the tasks that it finds parked or dropped.
func (r *runner) runStep(s *hidden.Step) error {
	paused, resting := r.paused, make(map[hidden.Lane]uint64)
	for _, l := range []hidden.Lane{hidden.Queue, hidden.Tasks} {
		if t, ok := s.Lanes[l]; ok && paused {
			resting[l] = t
			delete(s.Lanes, l)
		}
	}
	var started []string
	if r.tasks != nil {
		started = slices.Collect(maps.Keys(r.tasks.cancels))
	}
	var gone []string
	do := r.byRole(s)
	err := r.v.RunOwn(r.Ctx, r.elect, func(q hidden.Calls, run hidden.Runner) error {
		if paused && r.v.May(admission.Timer) {
			if err := s.StoreOutcomes(q, run); err != nil {
				return err
			}
		}
		if err := do(q, run); err != nil {
			return err
		}
		gone = slices.DeleteFunc(started, q.Has)
		return nil
	})
	if err != nil {
		return err
	}
	maps.Copy(s.Lanes, resting)
	for _, key := range gone {
		r.tasks.cancels[key]()
		delete(r.tasks.cancels, key)
	}
	if r.v.Paused() {
		s.Start = nil
	}
	return nil
}

// contextOf returns the context for a run of the task c. It ends when a step no longer finds c's record.
func (ts *tasks) contextOf(c *hidden.Call) context.Context {
	if ts.cancels == nil {
		ts.cancels = make(map[string]context.CancelFunc)
	}
	key := string(c.RecordKey())
	if earlier := ts.cancels[key]; earlier != nil {
		earlier()
	}
	ctx, cancel := context.WithCancel(ts.ctx)
	ts.cancels[key] = cancel
	return ctx
}
