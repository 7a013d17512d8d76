package kv

import (
	"bytes"
	"cmp"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// vnode serves one partition.
type vnode struct {
	locks     *lockTable
	unwatched *unwatched
	partition ring.Partition
	node      ring.NodeID
	siblings  func(bucket string) bool
	ring      func() *ring.Ring // nil without WithRing
}

// records is what the vnode needs of a *vnodes.Tx.
type records interface {
	reader
	Put(key, value []byte)
	Delete(key []byte)
	Bury(key, value []byte)
	Actor() uint64
	NewStamp(have vnodes.Stamp) vnodes.Stamp
	Settled() uint64
}

// reader is what queries need.
type reader interface {
	Bucket() string
	Key() []byte
	Record(key []byte) (vnodes.Record, bool)
	Held(key []byte) (vnodes.Record, bool)
	Ascend(from []byte, fn func(key []byte, r vnodes.Record) bool)
	Err() error
	Exact() bool
	Now() time.Time
	Passed(at time.Time) bool
	Capability(name string) int
	UseReserve() // has no effect on a query
}

// releases reports whether cmd must pass on a full disk, whatever it stores on the side: it deletes a key, ends
// a lock, or keeps a change feed readable. For programs see evaluate.
func releases(cmd []byte) bool {
	if len(cmd) == 0 {
		return false
	}
	switch codec.Op(cmd[0]) {
	case codec.OpDelete, codec.OpTake, codec.OpCommit, codec.OpAbort, codec.OpApply, codec.OpDiscard, codec.OpFeed:
		return true
	}
	return false
}

func (v vnode) command(tx records, cmd []byte) ([]byte, error) {
	if releases(cmd) {
		tx.UseReserve()
	}
	switch {
	case codec.OpRun.Is(cmd):
		return v.runProgram(tx, cmd[1:])
	case codec.OpFeed.Is(cmd):
		return v.renewFeed(tx)
	case codec.IsTxn(cmd):
		return v.participate(tx, cmd)
	}
	c, err := codec.ParseCommand(cmd)
	if err == nil && c.Hash {
		err = checkHashFormat(tx)
	}
	if err != nil {
		return nil, err
	}
	if err := codec.CheckKey(tx.Bucket(), tx.Key()); err != nil {
		return nil, err
	}
	key := codec.RecordKey(tx.Bucket(), tx.Key())
	keeps := v.siblings(tx.Bucket())
	switch {
	case c.Op == codec.OpPut && !keeps:
		return nil, v.write(tx, key, change{value: codec.PlainValue(cmd), event: "set"})
	case c.Op == codec.OpPut:
		return nil, v.add(tx, key, &c)
	case c.Op == codec.OpDelete && (!keeps || c.Context.IsZero()):
		return nil, v.write(tx, key, deletion)
	case c.Op == codec.OpDelete:
		return nil, v.forget(tx, key, c.Context)
	}
	old, err := v.look(tx, key)
	if err != nil {
		return nil, err
	}
	if c.Op == codec.OpTake {
		if old.Exists() {
			err = v.write(tx, key, deletion)
		}
		return codec.AppendResult(nil, &old), err
	}
	if c.Op == codec.OpExpire {
		c.Cond = codec.KeepValue
	}
	out := codec.Outcome{Applied: c.Meets(&old), Old: old}
	if out.Applied {
		if err := v.replace(tx, key, &c, &old); err != nil {
			return nil, err
		}
	}
	return codec.AppendOutcome(nil, &out), nil
}

// replace stores c's value in the place of old, which is all that this copy holds,
// and of what c's context has seen.
func (v vnode) replace(tx records, key []byte, c *codec.Command, old *codec.Result) error {
	if v.siblings(tx.Bucket()) {
		if c.Context.IsZero() {
			c.Context = old.Context()
		}
		return v.add(tx, key, c)
	}
	if _, err := v.after(tx, old.Stamp, c.Context); err != nil {
		return err
	}
	next := change{value: codec.AppendEnvelope(nil, c.Envelope()), event: "set"}
	switch {
	case c.Expires != 0 && c.Expires <= unixMS(tx.Now()): // a conditional delete
		next = deletion
		tx.UseReserve()
	case c.Op == codec.OpExpire && c.Expires == 0:
		next.event = "persist"
	case c.Op == codec.OpExpire:
		next.event = "expire"
	}
	return v.write(tx, key, next)
}

func (v vnode) query(tx reader, q []byte) ([]byte, error) {
	if codec.QueryFeed.Is(q) || codec.QueryFeedSeek.Is(q) {
		return v.queryFeed(tx, q)
	}
	if codec.QueryRun.Is(q) {
		return v.queryProgram(tx, q[1:])
	}
	op, err := codec.ParseQuery(q)
	if err != nil {
		return nil, err
	}
	if op == codec.QueryPing {
		return codec.AppendPong(nil, &codec.Pong{Partition: uint16(v.partition), Node: string(v.node)}), nil
	}
	if err := codec.CheckKey(tx.Bucket(), tx.Key()); err != nil {
		return nil, err
	}
	key := codec.RecordKey(tx.Bucket(), tx.Key())
	// A locked key may belong to a transaction that has committed elsewhere. Its old value would show half of that.
	if err := v.checkLock(tx, key); err != nil {
		return nil, err
	}
	record, ok := tx.Record(key)
	r, err := result(tx, &record, ok)
	switch {
	case err != nil:
		return nil, err
	case r.State == codec.Versions && v.isOnlyFallback():
		return nil, errSomeSiblings
	case op == codec.QueryStat:
		r.Value = nil
		r.Object.Strip()
	case r.State == codec.Live:
		var head [codec.ResultHead]byte
		return record.Behind(codec.AppendResultHead(head[:0], &r)), nil
	}
	return codec.AppendResult(nil, &r), nil
}

var errSomeSiblings = wire.Errorf(wire.Unavailable, "the owner is down, and its fallback may lack some of this key's siblings")

// isOnlyFallback reports whether the vnode stands in for a partition's only replica.
func (v vnode) isOnlyFallback() bool {
	return v.ring != nil && v.ring().N == 1 && v.ring().Place(v.partition, v.node) < 0
}

// look reads the record under key.
func (v vnode) look(tx reader, key []byte) (codec.Result, error) {
	if err := v.checkLock(tx, key); err != nil {
		return codec.Result{}, err
	}
	r, ok := tx.Record(key)
	return result(tx, &r, ok)
}

// result converts the record r, if tx found one (ok), to a Result. An expired value is a deleted
// one, with its stamp, so that it outweighs older values on other replicas.
func result(tx reader, r *vnodes.Record, ok bool) (codec.Result, error) {
	s := stored(r)
	switch {
	case tx.Err() != nil:
		return codec.Result{}, tx.Err()
	case !ok:
		return codec.Result{}, nil
	case s.IsObject():
		o, err := s.Object()
		o.Expire(unixMS(tx.Now()))
		return codec.Result{State: codec.Versions, Stamp: r.Stamp, Object: o}, err
	case s.Deleted:
		return codec.Result{State: codec.Deleted, Stamp: r.Stamp}, nil
	}
	e, err := codec.ParseEnvelope(r.Value)
	switch {
	case err != nil:
		return codec.Result{}, err
	case e.Expires != 0 && tx.Passed(codec.ExpiryTime(e.Expires)): // most values never expire: avoid reading the clock
		return codec.Result{State: codec.Deleted, Stamp: r.Stamp}, nil
	}
	return codec.Result{State: codec.Live, Stamp: r.Stamp, Expires: e.Expires, Value: e.Value, Hash: e.Hash}, nil
}

func (v vnode) cover(tx reader, req []byte, emit func(vnodes.Item) error) error {
	switch {
	case codec.CoverPage.Is(req):
		return v.coverPage(tx, req, emit)
	case codec.CoverUsage.Is(req):
		return v.coverUsage(tx, req, emit)
	}
	c, err := codec.ParseCover(req)
	if err != nil {
		return err
	}
	if !c.Touches(uint16(v.partition)) {
		return nil
	}
	prefix := codec.RecordKey(c.Bucket, nil)
	now := unixMS(tx.Now())
	var failed error
	tx.Ascend(prefix, func(key []byte, r vnodes.Record) bool {
		if !bytes.HasPrefix(key, prefix) {
			return false
		}
		if !c.Wants(uint16(v.partition), key) {
			return true
		}
		it := vnodes.Item{Key: key[len(prefix):], Stamp: r.Stamp}
		s := stored(&r)
		it.Value, it.Deleted, failed = codec.ListStored(c.Op, &s, now)
		if failed == nil {
			failed = emit(it)
		}
		return failed == nil
	})
	return cmp.Or(failed, tx.Err())
}

// unixMS is t in the unit in which values expire.
func unixMS(t time.Time) uint64 { return uint64(max(t.UnixMilli(), 0)) }

func stored(r *vnodes.Record) codec.Stored {
	return codec.Stored{Stamp: r.Stamp, Deleted: r.Deleted(), Value: r.Value}
}

// record undoes stored.
func record(s codec.Stored) vnodes.Record {
	r := vnodes.Record{Stamp: s.Stamp, Value: s.Value}
	if s.Deleted {
		r.Flags = vnodes.FlagTombstone
	}
	return r
}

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
	case newest-at.Time > wire.StampSpan(maxContextAhead):
		return at, wire.Errorf(wire.ClockAhead, "the context has seen writes of %d ms ahead of this node's clock: "+
			"read the key again; if that does not help, set the nodes' clocks", (newest-at.Time)>>16)
	}
	at = tx.NewStamp(vnodes.Stamp{Time: newest})
	return at, tx.Err()
}
