package kv

import (
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// maxContextAhead is how far the times in a context may lie ahead of the vnode's clock: a
// context read on another node may be slightly ahead. It is twice what replicas accept from each
// other.
const maxContextAhead = time.Second

// add stores c's value. It replaces the local values that c's context covers, and becomes a
// sibling of the others. Values on other replicas are reconciled by merging.
func (v vnode) add(tx records, key []byte, c *codec.Command) error {
	o, have, err := v.held(tx, key)
	if err != nil {
		return err
	}
	at, err := v.after(tx, have, c.Context)
	if err != nil {
		return err
	}
	o.Forget(c.Context)
	o.Put(codec.Sibling{
		Dot: codec.Dot{Actor: tx.Actor(), Time: at.Time}, ID: at.ID,
		Envelope: *c.Envelope(),
	})
	o.Settle(tx.Settled())
	if err := o.CheckRoom(); err != nil {
		return err
	}
	return v.write(tx, key, change{value: codec.AppendObject(nil, &o), event: "set"})
}

// forget removes the values that seen covers, and keeps seen as the record of their deletion.
func (v vnode) forget(tx records, key []byte, seen codec.Context) error {
	o, have, err := v.held(tx, key)
	if err != nil {
		return err
	}
	if _, err := v.after(tx, have, seen); err != nil {
		return err
	}
	o.Forget(seen)
	o.Settle(tx.Settled())
	return v.write(tx, key, change{value: codec.AppendObject(nil, &o), deleted: o.Empty(), event: "del"})
}

// held is what this copy holds under key, without what has expired, and its stamp.
func (v vnode) held(tx records, key []byte) (codec.Object, vnodes.Stamp, error) {
	r, ok := tx.Held(key)
	if !ok {
		return codec.Object{}, r.Stamp, tx.Err()
	}
	s := stored(&r)
	o, err := s.Object()
	o.Expire(unixMS(tx.Now()))
	return o, r.Stamp, err
}

// after returns a stamp later than have and everything in seen, which also advances the clock
// for the next write. A context from the future is refused, because it would drag the clock
// forward.
func (v vnode) after(tx records, have vnodes.Stamp, seen codec.Context) (vnodes.Stamp, error) {
	at := tx.NewStamp(have)
	newest := seen.Newest()
	switch {
	case tx.Err() != nil:
		return at, tx.Err()
	case newest < at.Time:
		return at, nil
	case newest-at.Time > uint64(maxContextAhead.Milliseconds())<<16:
		return at, wire.Errorf(wire.ClockAhead, "the context has seen writes of %d ms ahead of this node's clock: "+
			"read the key again; if that does not help, set the nodes' clocks", (newest-at.Time)>>16)
	}
	at = tx.NewStamp(vnodes.Stamp{Time: newest})
	return at, tx.Err()
}
