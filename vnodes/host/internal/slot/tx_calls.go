package slot

import (
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/tasks"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/timers"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
)

// This file has the timers, messages and tasks that a command makes.

// withCalls runs fn on the partition's deferred calls.
func (t *commandTx) withCalls(fn func(calls.Store) error) error {
	if err := t.checkHidden("timers, messages and tasks"); err != nil {
		return err
	}
	return fn(calls.Store{
		Tx: t.whole(), Partitions: t.v.Service.Partitions, Ring: t.v.env.Rings.Ring(), Service: t.v.ID.Service,
		Limit: t.limitOfCalls(), Freed: &t.freedCalls, Trace: t.traceOfCalls(), Chain: t.chainOfCalls(), Groups: t,
	})
}

// withReserve lets the writes of fn pass on a full disk. Calling UseReserve on the Tx from whole would have no effect,
// since Write checks the flag of the user's Tx.
func (t *commandTx) withReserve(fn func() error) error {
	c := t.handle.Call()
	before := c.Reserve
	c.Reserve = true
	defer func() { c.Reserve = before }()
	return fn()
}

func (t *commandTx) At(name string, when time.Time, cmd []byte) error {
	return t.withCalls(func(store calls.Store) error { return timers.Set(store, t.owner(), name, t.v.env.Translate(when), cmd) })
}

func (t *commandTx) Cancel(name string) error {
	return t.withCalls(func(store calls.Store) error {
		if err := timers.Cancel(store, t.owner(), name); err != nil {
			return err
		}
		return t.withReserve(func() error { return tasks.Cancel(store, t.owner(), name) })
	})
}

func (t *commandTx) Start(task []byte) error {
	if _, ok := t.v.Service.Proto.(vnodes.Tasker); !ok {
		return wire.Errorf(wire.Refused, "service %s starts a task, and its vnode is no Tasker", t.v.Service.Name)
	}
	return t.withCalls(func(store calls.Store) error {
		if t.deferred != nil {
			store.Origin = t.command.origin
		}
		return tasks.Start(store, t.owner(), task)
	})
}

// receiver returns the service of that name, if it can take messages.
func (t *commandTx) receiver(name string) (*service.Service, error) {
	to := t.v.env.Services[wire.ServiceID(name)]
	switch {
	case to == nil && t.v.env.Config.HoldCalls:
		to = service.Bare(name, 0)
	case to == nil:
		return nil, wire.Errorf(wire.NotSupported, "a message for service %s, which this node does not run: add it to Config.Services", name)
	case !to.Plain:
		return nil, wire.Errorf(wire.Refused, "a message for service %s, which is not exact: its vnode has Merge, Blind or Exact", name)
	}
	return to, nil
}

func (t *commandTx) CheckSend(name string) error {
	_, err := t.receiver(name)
	return err
}

func (t *commandTx) Send(name, bucket string, key, cmd []byte) error {
	to, err := t.receiver(name)
	if err != nil {
		return err
	}
	if len(key) == 0 {
		return wire.Errorf(wire.BadRequest, "a message for service %s has no key", name)
	}
	if h, _ := header.Parse(cmd, header.Question); h.Has(header.Question) && h.Asker.Service != t.v.ID.Service {
		return wire.Errorf(wire.BadRequest, "a message for service %s begins with %.3q, which is reserved for Ask: put another byte first", name, cmd)
	}
	return t.withCalls(func(store calls.Store) error {
		return store.Send(t.owner(), to.ID, hidden.Owner{Bucket: bucket, Key: key}, cmd)
	})
}
