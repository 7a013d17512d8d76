package slot

import (
	"sync"
	"time"

	"github.com/ringcore/ringcore/internal/services/permits"
	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/internal/services/txstate"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/tasks"
	"github.com/ringcore/ringcore/vnodes/internal/bridge"
)

// This file implements txstate.Tasks.

func (t *txn) WakeTask(name string) (written int, err error) {
	err = t.withCalls(func(store calls.Store) error {
		written, err = tasks.WakeNamed(store, t.owner(), name)
		return err
	})
	return written, err
}

func (t *txn) LiftPause(name string) (lifted bool, err error) {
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

func (t *txn) LiftPauses(task string) int {
	return t.v.env.Permits.LiftAll(permits.Name{Service: t.v.Service.Name, Task: task})
}

func (t *txn) PauseOf(task, group string) time.Duration {
	return t.v.env.Permits.Pause(permits.Name{Service: t.v.Service.Name, Task: task}, group)
}

func (t *txn) WatchGroup(task, group string) {
	t.v.env.Permits.Watch(permits.Name{Service: t.v.Service.Name, Task: task}, group)
}

func (t *txn) GroupIsBlocked(task, group string) bool {
	return t.v.env.Permits.Blocked(permits.Name{Service: t.v.Service.Name, Task: task}, group)
}

func (t *txn) GroupOf(task []byte) (group string) {
	c := calls.Call{Owner: t.owner(), Body: task}
	var own sync.WaitGroup // the command may run on its caller's goroutine: see contain.Pool.Run
	own.Go(func() { group, _ = t.v.env.GroupOf(t.v.Service, t.v.ID.Partition, c) })
	own.Wait()
	return group
}

func (t *txn) WarnOfCopy(task []byte, started txstate.TaskOptions) {
	declared, _ := t.v.Service.TaskPolicy(task)
	if declared.Name == "" { // the service does not declare it, which its try reports
		return
	}
	options := taskcall.Options{Timeout: started.Timeout, Heartbeat: started.Heartbeat, Retry: taskcall.Retry(started.Retry)}
	if text := declared.WarningOfCopy(options); text != "" {
		t.Warn(bridge.Warning{Kind: taskcall.CopyWarning, Subject: declared.Name, Text: text})
	}
}

func (t *txn) FailedTries() txstate.FailedTries {
	if t.deferred == nil || t.deferred.TaskTries == nil {
		return txstate.FailedTries{}
	}
	return *t.deferred.TaskTries
}

func (t *txn) MayGrow() bool {
	may := true
	_ = t.withCalls(func(store calls.Store) error { // after an error, adding a call fails in the same way
		may = store.MayGrow()
		return nil
	})
	return may
}

func (t *txn) NoteFailing(f *txstate.Failing) error {
	return t.withCalls(func(store calls.Store) error { return store.NoteFailing(t.owner(), f) })
}

func (w *watchedHost) WakeTask(name string) (written int, err error) {
	defer w.runner.Leave(w.runner.Enter())
	return w.host.WakeTask(name)
}

func (w *watchedHost) LiftPause(name string) (lifted bool, err error) {
	defer w.runner.Leave(w.runner.Enter())
	return w.host.LiftPause(name)
}

func (w *watchedHost) LiftPauses(task string) int {
	defer w.runner.Leave(w.runner.Enter())
	return w.host.LiftPauses(task)
}

func (w *watchedHost) PauseOf(task, group string) time.Duration {
	defer w.runner.Leave(w.runner.Enter())
	return w.host.PauseOf(task, group)
}

func (w *watchedHost) WatchGroup(task, group string) {
	defer w.runner.Leave(w.runner.Enter())
	w.host.WatchGroup(task, group)
}

func (w *watchedHost) GroupIsBlocked(task, group string) bool {
	defer w.runner.Leave(w.runner.Enter())
	return w.host.GroupIsBlocked(task, group)
}

func (w *watchedHost) GroupOf(task []byte) string {
	defer w.runner.Leave(w.runner.Enter())
	return w.host.GroupOf(task)
}

func (w *watchedHost) WarnOfCopy(task []byte, started txstate.TaskOptions) {
	defer w.runner.Leave(w.runner.Enter())
	w.host.WarnOfCopy(task, started)
}

func (w *watchedHost) FailedTries() txstate.FailedTries {
	defer w.runner.Leave(w.runner.Enter())
	return w.host.FailedTries()
}

func (w *watchedHost) MayGrow() bool {
	defer w.runner.Leave(w.runner.Enter())
	return w.host.MayGrow()
}

func (w *watchedHost) NoteFailing(f *txstate.Failing) error {
	defer w.runner.Leave(w.runner.Enter())
	return w.host.NoteFailing(f)
}
