package slot

import (
	"github.com/ringcore/ringcore/internal/services/txstate"
	"github.com/ringcore/ringcore/vnodes/host/internal/deferred/calls"
	"github.com/ringcore/ringcore/vnodes/host/internal/deferred/tasks"
)

// This file implements txstate.Tasks.

func (t *txn) WakeTask(name string) (written int, err error) {
	err = t.withCalls(func(store calls.Store) error {
		written, err = tasks.WakeNamed(store, t.owner(), name)
		return err
	})
	return written, err
}

func (t *txn) FailedTries() txstate.FailedTries {
	if t.deferred == nil || t.deferred.TaskTries == nil {
		return txstate.FailedTries{}
	}
	return *t.deferred.TaskTries
}

func (t *txn) NoteFailing(f *txstate.Failing) error {
	return t.withCalls(func(store calls.Store) error { return store.NoteFailing(t.owner(), f) })
}

func (w *watchedHost) WakeTask(name string) (written int, err error) {
	defer w.runner.Leave(w.runner.Enter())
	return w.host.WakeTask(name)
}

func (w *watchedHost) FailedTries() txstate.FailedTries {
	defer w.runner.Leave(w.runner.Enter())
	return w.host.FailedTries()
}

func (w *watchedHost) NoteFailing(f *txstate.Failing) error {
	defer w.runner.Leave(w.runner.Enter())
	return w.host.NoteFailing(f)
}
