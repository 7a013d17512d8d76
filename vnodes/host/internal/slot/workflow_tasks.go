package slot

import (
	"time"

	"github.com/ringcore/ringcore/internal/services/permits"
	"github.com/ringcore/ringcore/internal/services/txstate"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/tasks"
)

// This file implements txstate.Tasks.

func (t workflowHost) WakeTask(name string) (written int, err error) {
	err = t.withCalls(func(store calls.Store) error {
		written, err = tasks.WakeNamed(store, t.owner(), name)
		return err
	})
	return written, err
}

func (t workflowHost) LiftPause(name string) (lifted bool, err error) {
	err = t.withCalls(func(store calls.Store) error {
		key := store.NamedTaskKey(t.owner(), name)
		if key == nil {
			return store.Tx.Err()
		}
		value, there := store.Tx.Get(key)
		if !there {
			return store.Tx.Err()
		}
		c, err := calls.Parse(key, value)
		if err == nil {
			lifted = t.v.liftPause(&c)
		}
		return err
	})
	return lifted, err
}

func (v *Vnode) liftPause(task *calls.Call) bool {
	policy, _ := v.Service.TaskPolicy(task.Body) // a task that this release lacks has no Limit
	if !policy.Limit.Set() {
		return false
	}
	group, known := v.env.GroupOf(v.Service, v.ID.Partition, *task)
	return known && v.env.Permits.Lift(permits.Name{Service: v.Service.Name, Task: policy.Name}, group)
}

func (t workflowHost) LiftPauses(task string) int {
	return t.v.env.Permits.LiftAll(permits.Name{Service: t.v.Service.Name, Task: task})
}

func (t workflowHost) PauseOf(task, group string) time.Duration {
	return t.v.env.Permits.Pause(permits.Name{Service: t.v.Service.Name, Task: task}, group)
}

func (t workflowHost) WatchGroup(task, group string) {
	t.v.env.Permits.Watch(permits.Name{Service: t.v.Service.Name, Task: task}, group)
}

func (t workflowHost) GroupIsBlocked(task, group string) bool {
	return t.v.env.Permits.Blocked(permits.Name{Service: t.v.Service.Name, Task: task}, group)
}

func (t workflowHost) GroupOf(task []byte) string { return t.groupOf(task) }

func (t workflowHost) FailedTries() txstate.FailedTries {
	if t.deferred == nil || t.deferred.TaskTries == nil {
		return txstate.FailedTries{}
	}
	return *t.deferred.TaskTries
}

func (t workflowHost) MayGrow(task func() []byte) bool {
	may := true
	_ = t.withCalls(func(store calls.Store) error { // after an error, adding a call fails in the same way
		may = store.MayGrow(task)
		return nil
	})
	return may
}

func (t workflowHost) NoteFailing(f *txstate.Failing) error {
	return t.withCalls(func(store calls.Store) error { return store.NoteFailing(t.owner(), f) })
}
