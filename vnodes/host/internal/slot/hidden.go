package slot

import (
	"cmp"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/tasks"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/timers"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/internal/bridge"
)

// visible is a txn as the user's code has it: without hidden records, and with the stamps of service.Shown.
type visible struct{ *txn }

var errReserved = wire.Errorf(wire.BadRequest, "keys that begin with %q are reserved for the toolkit", hidden.Prefix)

func (t visible) Record(key []byte) (vnodes.Record, bool, error) {
	if hidden.Is(key) {
		return vnodes.Record{}, false, errReserved
	}
	r, ok, err := t.txn.Record(key)
	if !ok {
		t.warnIfStray(key, strayRead)
	}
	if err == nil {
		err = t.checkRead(key, &r, ok)
	}
	if err != nil {
		return vnodes.Record{}, false, err
	}
	return service.Shown(r), ok, nil
}

func (t visible) Held(key []byte) (vnodes.Record, bool, error) {
	if hidden.Is(key) {
		return vnodes.Record{}, false, errReserved
	}
	r, ok, err := t.txn.Held(key)
	if ok && t.foreign(&r) { // a write in its place fails
		return vnodes.Record{}, false, nil
	}
	return service.Shown(r), ok, err
}

func (t visible) Write(key []byte, r vnodes.Record) error {
	if hidden.Is(key) {
		return errReserved
	}
	t.warnIfStray(key, strayWrite)
	if t.v.Service.Buckets != nil {
		return t.writeMarked(key, r)
	}
	return t.txn.Write(key, r)
}

func (t visible) Ascend(from []byte, fn func(key []byte, r vnodes.Record) bool) error {
	if t.v.Service.Buckets == nil {
		return t.ascendShown(from, fn)
	}
	var refused error
	err := t.ascendShown(from, func(key []byte, r vnodes.Record) bool {
		if t.isState(key) && t.foreign(&r) {
			refused = t.refuseForeign(key, r.Stamp)
		}
		return refused == nil && fn(key, service.Shown(r))
	})
	return cmp.Or(err, refused)
}

// ascendShown scans the records that are not hidden.
func (t visible) ascendShown(from []byte, fn func(key []byte, r vnodes.Record) bool) error {
	if !t.v.Service.Plain {
		return t.txn.Ascend(from, fn)
	}
	met := false
	err := t.txn.Ascend(from, func(key []byte, r vnodes.Record) bool {
		met = hidden.Is(key)
		return !met && fn(key, r)
	})
	if err != nil || !met {
		return err
	}
	return t.txn.Ascend([]byte(hidden.End), fn)
}

// whole returns a Tx of t's call that sees hidden records. Its failures do not stick to the user's.
func (t *txn) whole() *vnodes.Tx { return t.wholeIn(new(bridge.Tx[vnodes.Record])) }

// wholeIn is whole in the caller's memory.
func (t *txn) wholeIn(tx *bridge.Tx[vnodes.Record]) *vnodes.Tx {
	*tx.Call() = *t.handle.Call()
	tx.Call().Host = t
	return (*vnodes.Tx)(tx)
}

// owner is what the call is addressed to.
func (t *txn) owner() hidden.Owner {
	c := t.handle.Call()
	return hidden.Owner{Bucket: c.Bucket, Key: c.Key}
}

// checkHidden fails unless the service may write hidden records. what names them for people.
func (t *txn) checkHidden(what string) error {
	switch {
	case !t.v.Service.Plain:
		return wire.Errorf(wire.Refused, "%s need an exact service, and the vnode of %s has Merge, Blind or Exact", what, t.v.Service.Name)
	case t.Capability(hidden.Capability) == 0:
		return wire.Errorf(wire.NotSupported, "%s need the capability %s: upgrade all members, or restart them without --hold, and see ringcore cluster capabilities", what, hidden.Capability)
	}
	return nil
}

// withCalls runs fn on the partition's deferred calls.
func (t *txn) withCalls(fn func(calls.Store) error) error {
	if err := t.checkHidden("timers, messages and tasks"); err != nil {
		return err
	}
	return fn(calls.Store{
		Tx: t.whole(), Partitions: t.v.Service.Partitions, Ring: t.v.env.Rings.Ring(), Service: t.v.ID.Service,
		Limit: t.limitOfCalls(), Freed: &t.freedCalls, Trace: t.traceOfCalls(), Chain: t.chainOfCalls(), Groups: t,
	})
}

// withReserve lets the writes of fn pass on a full disk. UseReserve would not do that for a Tx of whole, since Write asks
// the user's.
func (t *txn) withReserve(fn func() error) error {
	c := t.handle.Call()
	before := c.Reserve
	c.Reserve = true
	defer func() { c.Reserve = before }()
	return fn()
}

func (t *txn) At(name string, when time.Time, cmd []byte) error {
	return t.withCalls(func(store calls.Store) error { return timers.Set(store, t.owner(), name, t.v.env.Translate(when), cmd) })
}

func (t *txn) Cancel(name string) error {
	return t.withCalls(func(store calls.Store) error {
		if err := timers.Cancel(store, t.owner(), name); err != nil {
			return err
		}
		return t.withReserve(func() error { return tasks.Cancel(store, t.owner(), name) })
	})
}

func (t *txn) Start(task []byte) error {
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
func (t *txn) receiver(name string) (*service.Service, error) {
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

func (t *txn) CheckSend(name string) error {
	_, err := t.receiver(name)
	return err
}

func (t *txn) Send(name, bucket string, key, cmd []byte) error {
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
