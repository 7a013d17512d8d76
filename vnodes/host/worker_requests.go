package host

import (
	"errors"
	"fmt"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// handle runs one request. Worker only.
func (v *vnode) handle(r *wire.Request) {
	if v.late(r) {
		v.env.fail(r, wire.Deadline, "the deadline passed before the work was done")
		return
	}
	v.applyDoubts()
	g := v.gate.Load()
	switch verdict, code := g.check(r.Op, r.Gen); verdict {
	case hold:
		if r.Hasty && g.phase == recovering {
			v.env.fail(r, wire.NotReadable, "the slot waits for what others have taken for it")
			return
		}
		v.hold(r)
	case behind:
		v.workers.redispatch(r)
	case reject:
		v.env.fail(r, code, g.reason)
	default:
		switch r.Op {
		case wire.OpCommand:
			if v.workers.stopping.Load() {
				v.env.fail(r, wire.ShuttingDown, "the node is stopping: the command was not run")
				return
			}
			v.command(r)
		case wire.OpEffect:
			v.effect(r)
		case wire.OpRead:
			reply, err := v.answer(r) // the gate cannot change meanwhile
			v.env.reply(r, reply, err)
		default:
			v.env.fail(r, wire.BadRequest, "vnodes run commands, reads and effects")
		}
	}
}

// command runs one command, hands out its effect, and answers when it is durable here.
func (v *vnode) command(r *wire.Request) {
	restores := r.Call.Flags&wire.CallRestore != 0
	reads := !restores && v.svc.reads(r.Call.Body)
	if err := v.env.writable("the command was not run"); err != nil {
		v.env.failErr(r, err)
		return
	}
	if v.stale.Swap(false) {
		v.renew()
	}
	switch {
	case reads && v.id.fallback != "":
		v.env.fail(r, wire.Unavailable, "the owner is down, and this command reads what only the owner knows")
		return
	case reads && v.svc.merger == nil && v.svc.replicas(v.env.rings.Ring()) > 1:
		v.env.fail(r, wire.Refused, "this command reads what it replaces: that needs one replica or a service with its own Merge")
		return
	}
	x := &running{v: v, r: r}
	x.tx = txn{v: v, command: x, writes: x.write[:0], replaced: x.replaced[:0]}
	run := x.run
	if restores {
		run = x.restore
	}
	err := run()
	if errors.Is(err, errPanicked) {
		defer v.renew() // its fields may be half changed; its records are as they were
	} else if x.tx.err() != nil {
		err = x.tx.err()
	}
	if err != nil {
		v.refuse(r, err)
		return
	}
	if v.late(r) || !reads && r.Caller != nil && r.Caller.Forsaken() {
		// If the process was paused, the caller may have retried elsewhere. These writes, stamped only
		// now, would overwrite what was written since.
		v.stale.Store(true)
		v.env.fail(r, wire.Deadline, "the deadline passed while the command ran, or its caller has given it up: nothing was written")
		return
	}
	if len(x.tx.writes) > 0 && r.Spreader != nil {
		r.Ahead, r.Written = v.ahead(x.tx.writes), x
		r.Spreader.Spread(storage.AppendWrites(make([]byte, 0, storage.MaxEncodedSize(x.tx.writes)), x.tx.writes), x.reply)
	}
	v.append(x.tx.writes, x.durable)
}

// running is a command from when it begins to run until what it has written is durable.
// It holds what most commands need, so that one costs few allocations.
type running struct {
	v        *vnode
	r        *wire.Request
	tx       txn
	reply    []byte
	write    [1]storage.Write
	replaced [1]vnodes.Stamp
}

// run calls the user's vnode; a panic becomes an error and is logged.
func (x *running) run() (err error) {
	defer func() {
		if why := recover(); why != nil {
			err = x.v.env.panicked(x.v.svc, x.v.id.partition, why)
		}
	}()
	x.reply, err = (*x.v.user.Load()).Command(x.tx.user(x.r.Call.Bucket, x.r.Call.Key), x.r.Call.Body)
	return err
}

// stamp issues a stamp for what the command writes in the place of have.
func (x *running) stamp(have vnodes.Stamp) (vnodes.Stamp, error) {
	return x.v.stamp(x.v.lowest(have, x.r.Above), x.r.Call.ID)
}

// durable answers the command.
func (x *running) durable(err error) {
	if err != nil {
		x.v.stale.Store(true)
		x.v.env.failErr(x.r, fmt.Errorf("write to disk: %w", err))
		return
	}
	x.r.Reply(wire.OK, x.v.env.epoch(), x.reply)
}

// stamp issues a stamp newer than have.
func (v *vnode) stamp(have vnodes.Stamp, id uint64) (vnodes.Stamp, error) {
	switch {
	case v.id.fallback != "":
		return v.env.stamps.fallback(have, id)
	case v.svc.replicas(v.env.rings.Ring()) == 1:
		return v.env.stamps.sole(have, id)
	}
	return v.env.stamps.replicated(have, id)
}

// refuse answers a command that has done nothing. If this copy is damaged and there
// are others, one of those may run it.
func (v *vnode) refuse(r *wire.Request, err error) {
	if errors.Is(err, storage.ErrCorrupt) && v.id.fallback == "" && v.svc.replicas(v.env.rings.Ring()) > 1 {
		v.env.fail(r, wire.NotReadable, err.Error())
		return
	}
	v.env.failErr(r, err)
}

// query answers a readable read. What it read counts only if the vnode still serves
// afterwards; else the worker decides.
func (v *vnode) query(r *wire.Request) {
	reply, err := v.answer(r)
	if !v.servesStill() {
		v.enqueue(r)
		return
	}
	v.env.reply(r, reply, err)
}

// readable reports whether r, an OpRead, can be answered beside the worker.
func (v *vnode) readable(r *wire.Request) bool {
	if !v.opened() || v.doubted() || v.late(r) {
		return false
	}
	verdict, _ := v.gate.Load().check(r.Op, r.Gen)
	return verdict == admit
}

// servesStill reports whether what was read beside the worker counts.
func (v *vnode) servesStill() bool {
	g := v.gate.Load()
	return g.phase != gone && g.phase != proposed
}

func (v *vnode) answer(r *wire.Request) ([]byte, error) {
	c := &r.Call
	q, ok := (*v.user.Load()).(vnodes.Querier)
	if !ok {
		return nil, wire.Errorf(wire.BadRequest, "service %s answers no queries", v.svc.Name)
	}
	tx := &txn{v: v}
	if r.Flags&wire.FlagRecords != 0 {
		return v.read(tx, q, c)
	}
	reply, err := v.call(func() ([]byte, error) { return q.Query(tx.user(c.Bucket, c.Key), c.Body) })
	if tx.err() != nil {
		return nil, tx.err()
	}
	return reply, err
}

// read runs a query and returns the records that it read, for read repair. The query's own
// result is ignored unless it panics.
func (v *vnode) read(tx *txn, q vnodes.Querier, c *wire.Call) ([]byte, error) {
	tx.seen = new([]storage.Write)
	_, err := v.call(func() ([]byte, error) { return q.Query(tx.user(c.Bucket, c.Key), c.Body) })
	switch {
	case tx.err() != nil:
		return nil, tx.err()
	case errors.Is(err, errPanicked):
		return nil, err
	}
	return storage.AppendWrites(nil, *tx.seen), nil
}
