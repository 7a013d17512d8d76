package slot

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/contain"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/deferred/calls"
	"github.com/ringcore/ringcore/vnodes/host/internal/deferred/messages"
	"github.com/ringcore/ringcore/vnodes/host/internal/deferred/operator"
	"github.com/ringcore/ringcore/vnodes/host/internal/deferred/tasks"
	"github.com/ringcore/ringcore/vnodes/host/internal/deferred/timers"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/internal/bridge"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// visible is a txn as the user's code has it: without hidden records.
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
	return r, ok, err
}

func (t visible) Held(key []byte) (vnodes.Record, bool, error) {
	if hidden.Is(key) {
		return vnodes.Record{}, false, errReserved
	}
	return t.txn.Held(key)
}

func (t visible) Write(key []byte, r vnodes.Record) error {
	if hidden.Is(key) {
		return errReserved
	}
	t.warnIfStray(key, strayWrite)
	return t.txn.Write(key, r)
}

func (t visible) Ascend(from []byte, fn func(key []byte, r vnodes.Record) bool) error {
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
func (t *txn) whole() *vnodes.Tx {
	tx := new(bridge.Tx[vnodes.Record])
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
	return fn(calls.Store{Tx: t.whole(), Partitions: t.v.Service.Partitions, Limited: t.parent == nil, Freed: &t.freedCalls})
}

func (t *txn) At(name string, when time.Time, cmd []byte) error {
	return t.withCalls(func(store calls.Store) error { return timers.Set(store, t.owner(), name, t.v.env.Translate(when), cmd) })
}

func (t *txn) Cancel(name string) error {
	return t.withCalls(func(store calls.Store) error { return timers.Cancel(store, t.owner(), name) })
}

func (t *txn) Start(task []byte) error {
	if _, ok := t.v.Service.Proto.(vnodes.Tasker); !ok {
		return wire.Errorf(wire.Refused, "service %s starts a task, and its vnode is no Tasker", t.v.Service.Name)
	}
	return t.withCalls(func(store calls.Store) error {
		if t.parent != nil {
			store.Origin = t.command.origin
		}
		return tasks.Start(store, t.owner(), task)
	})
}

func (t *txn) Send(name, bucket string, key, cmd []byte) error {
	to := t.v.env.Services[wire.ServiceID(name)]
	switch {
	case to == nil && t.v.env.Config.HoldCalls:
		to = service.Bare(name, 0)
	case to == nil:
		return wire.Errorf(wire.NotSupported, "a message for service %store, which this node does not run: add it to Config.Services", name)
	case !to.Plain:
		return wire.Errorf(wire.Refused, "a message for service %s, which is not exact: its vnode has Merge, Blind or Exact", name)
	case len(key) == 0:
		return wire.Errorf(wire.BadRequest, "a message for service %s has no key", name)
	}
	r := t.v.env.Rings.Ring()
	p := ring.Locate(r.Position(bucket, key), r.Q())
	var from []byte
	if t.Capability(hidden.Capability) >= 2 {
		from = hidden.Sender(t.owner(), t.v.ID.Partition, r)
	}
	if from != nil && t.Capability(messages.Capability) > 0 {
		from = messages.Sign(from, t.v.ID.Service, t.owner())
	}
	return t.withCalls(func(store calls.Store) error {
		return messages.Send(store, from, to.ID, p, hidden.Owner{Bucket: bucket, Key: key}, cmd)
	})
}

// Paused reports whether an operator has paused the deferred calls of the vnode's service.
func (v *Vnode) Paused() bool { return v.env.Config.Paused(v.ID.Service) }

// FirstCall is calls.First in the slot's own records.
func (v *Vnode) FirstCall(l hidden.Lane, from uint64) (uint64, error) {
	return calls.First(v.Store.ascendShort, l, from)
}

// ownCommand is the Caller of a request that this node has made for its deferred calls.
type ownCommand func(calls.Store, calls.Runner) error

func (ownCommand) Forsaken() bool { return false }

// ownTimeout limits a command of the node's own.
const ownTimeout = 5 * time.Second

// RunOwn runs fn as a command, if this replica leads or is the only one, and returns when that is committed. With
// elect it has a leader elected unless it knows one that works. After an error fn may still be running.
func (v *Vnode) RunOwn(ctx context.Context, elect bool, fn func(calls.Store, calls.Runner) error) error {
	g, answer := v.Gate(), make(chan *wire.Error, 1)
	v.table.Dispatch(&wire.Request{
		Op: wire.OpCommand, Service: v.ID.Service, Partition: uint16(v.ID.Partition), Gen: g.Gen, Epoch: v.env.Epoch(),
		Exact: v.exact(g, ""), Hasty: !elect, Deadline: time.Now().Add(ownTimeout), Caller: ownCommand(fn),
		Replier: wire.ReplyFunc(func(code wire.Code, _ uint64, body []byte) { answer <- &wire.Error{Code: code, Message: string(body)} }),
	})
	select {
	case e := <-answer:
		if e.Code != wire.OK {
			return e
		}
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// forCalls reports whether r is a command of the toolkit for deferred calls.
func forCalls(r *wire.Request) bool {
	_, own := r.Caller.(ownCommand)
	return own || r.Call.Flags&wire.CallDeliver != 0
}

// runForCalls runs such a command.
func (x *running) runForCalls() (err error) {
	if !x.v.Service.Plain {
		return wire.Errorf(wire.Refused, "service %s is not exact", x.v.Service.Name)
	}
	if x.v.env.Config.HoldCalls {
		tx := x.tx.user(x.r.Call.Bucket, x.r.Call.Key)
		x.tx.handle.Call().Deferred = true
		x.reply, err = x.v.User().Command(tx, x.r.Call.Body)
		return service.UserError(err)
	}
	tx := x.tx.user("", nil)
	c := x.tx.handle.Call()
	c.Host, c.Reserve = &x.tx, true // only the service's own writes need room
	store, r := calls.Store{Tx: tx, Partitions: x.v.Service.Partitions, Ring: x.v.env.Rings.Ring()}, &nested{x: x}
	if own, ok := x.r.Caller.(ownCommand); ok {
		if x.tx.Capability(wire.RestoreCapability) > 0 { // an older leader would run a named task under another ID
			x.origin = new(calls.Origin)
			store.Origin = x.origin
		}
		err = own(store, r)
	} else if err = x.tx.checkHidden("messages"); err == nil { // an older node passes on a client's CallDeliver
		x.reply, err = serveCalls(store, r, x.r.Call.Body)
	}
	return err
}

// serveCalls runs a command with wire.CallDeliver: a delivery, or an operator's.
func serveCalls(store calls.Store, r calls.Runner, body []byte) ([]byte, error) {
	if from, ok := messages.SourceOf(body); ok {
		return messages.Deliver(store, r, from, body)
	}
	return nil, operator.Run(store, body)
}

// maxNestedWrites bounds the bytes that one deferred command writes, so that it fits into a log entry with others.
const maxNestedWrites = 2 << 20

// nested runs deferred commands as parts of one command. It implements calls.Runner.
type nested struct {
	x       *running
	written int  // bytes
	spoiled bool // the user's vnode must be replaced before it runs another
}

func (n *nested) Full() bool { return n.spoiled || n.written > maxBatchWrites || n.x.v.Paused() }

func (n *nested) Run(c *calls.Call) (failed, fatal error) {
	v, parent := n.x.v, &n.x.tx
	t := &txn{v: v, command: n.x, log: parent.log, parent: parent, room: parent.room}
	t.user(c.Bucket, c.Key)
	t.handle.Call().Deferred = true
	v.inOwn.Store(true)
	defer v.inOwn.Store(false)
	failed = t.runDeferred(c)
	parent.room = t.room
	if f := t.handler.failure; f != nil {
		return n.contained(f)
	}
	if err := t.err(); err != nil {
		// The command may have put any error there with Tx.Fail, so the store must confirm that it is at fault.
		if e := env.AsError(err); e.Code == wire.DiskFull && t.room == roomRefused {
			fatal = e
		} else if errors.Is(err, storage.ErrCorrupt) || v.Check() != nil {
			fatal = err
		}
	}
	size := storage.MaxEncodedSize(t.writes)
	if failed = cmp.Or(t.err(), failed); failed == nil && size > maxNestedWrites {
		failed = wire.Errorf(wire.TooLarge, "the command writes %d bytes, and a deferred one at most %d: split it", size, maxNestedWrites)
	}
	if failed != nil {
		if len(t.writes) > 0 || t.err() != nil || errors.Is(failed, service.ErrPanicked) {
			n.spoiled = true // its fields may reflect writes that are undone
			v.MarkStale()
		}
		t.warnIfLacking(c, failed)
		n.written += len(c.Body) // it is stored for another try
		return failed, fatal
	}
	n.written += size
	for i, w := range t.writes {
		parent.keep(w, t.replaced[i])
	}
	return nil, nil
}

var deferredKinds = [...]contain.Kind{calls.Timer: contain.Timer, calls.Message: contain.Message, calls.Result: contain.TaskResult, calls.Chore: contain.Timer}

// runDeferred runs c as t's command.
func (t *txn) runDeferred(c *calls.Call) (err error) {
	if hidden.Is(c.Body) {
		_, err = t.v.call(func() ([]byte, error) { return nil, t.runChore(c.Body) })
		return err
	}
	call := contain.Call{Kind: deferredKinds[c.Kind], Body: c.Body, ID: cmp.Or(c.Number, c.ID), Due: c.Time}
	_, err = t.contain(call, t.v.User(), func(user vnodes.Vnode, tx *vnodes.Tx, cmd []byte) ([]byte, error) { return user.Command(tx, cmd) })
	return err
}

// contained is the result of Run for a command that was not begun, or has not returned. It is parked if it is at fault.
func (n *nested) contained(f *contain.Failure) (failed, fatal error) {
	if f.MayRun() {
		n.spoiled = true
		n.x.v.MarkStale()
	}
	if f.Final() {
		return vnodes.Permanent(f), nil
	}
	return f, f
}

// User returns the value of the user's type that serves the vnode now.
func (v *Vnode) User() vnodes.Vnode { return *v.user.Load() }
