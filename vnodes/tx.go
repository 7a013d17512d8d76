package vnodes

import (
	"time"

	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/internal/bridge"
)

// Tx is the transaction through which a handler reads and writes its partition's records during one call. It must not
// be kept after the call returns, nor used from another goroutine.
//
// Its methods do not return errors. Instead the Tx remembers its first failure: later reads find nothing, nothing
// is written, and the caller gets that failure whatever the vnode returns. Use [Tx.Err] to check for it early.
type Tx bridge.Tx[Record]

func (t *Tx) call() *bridge.Call[Record] { return (*bridge.Tx[Record])(t).Call() }

// Partition is the partition that the vnode serves.
func (t *Tx) Partition() ring.Partition { return t.call().Partition }

// Bucket is the bucket that the command or query is addressed to; empty in coverage calls. It is not part of a
// record's key. In an exact or typed service, the record under Key belongs to the bucket that has written it, and a
// call of another bucket fails if it reads, replaces or deletes that record.
func (t *Tx) Bucket() string { return t.call().Bucket }

// Key is the key that the command or query is addressed to; empty in coverage calls.
func (t *Tx) Key() []byte { return t.call().Key }

// Caller returns the name of the end user who made the call, as authenticated by Node.PublicHandler. It is empty
// only for trusted code: nodes, Go clients and the node's HTTP port. Timers, messages and tasks are trusted too,
// even if an end user's command created them.
func (t *Tx) Caller() string { return t.call().Caller }

// After is the key of the last item that the caller of a coverage query has received, when the
// query resumes after a failure; else it is empty. Items up to that key are dropped, so Cover may
// skip them.
func (t *Tx) After() []byte { return t.call().After }

// Err is the first failure of t, nil if there was none.
func (t *Tx) Err() error { return t.call().Err }

// Get returns the value under key; false if there is none or it was deleted.
// A command sees its own writes.
func (t *Tx) Get(key []byte) ([]byte, bool) {
	r, ok := t.Record(key)
	if !ok || r.Deleted() {
		return nil, false
	}
	return r.Value, true
}

// Record returns the record under key, which may be a tombstone (deletion marker). On a fallback (a node that
// stands in for an unreachable owner), a missing key fails the call, because the owner may have it.
func (t *Tx) Record(key []byte) (r Record, ok bool) {
	if c := t.call(); c.Err == nil {
		c.Memo.Read = true
		r, ok, c.Err = c.Host.Record(key)
	}
	return r, ok && t.Err() == nil
}

// Held is like Record, but returns only what this node holds. It is for blind commands, which do not depend on the old
// value. In two cases where Record fails the call, Held just returns false: if this node is a fallback and lacks the
// key, and if the record was written under another bucket.
func (t *Tx) Held(key []byte) (r Record, ok bool) {
	if c := t.call(); c.Err == nil {
		c.Memo.Read = true
		r, ok, c.Err = c.Host.Held(key)
	}
	return r, ok && t.Err() == nil
}

// Ascend calls fn with every durable record whose key is at least from, tombstones
// included, in key order, until fn returns false. It does not see t's own writes.
// The slices are valid only during the call.
func (t *Tx) Ascend(from []byte, fn func(key []byte, r Record) bool) {
	c := t.call()
	if c.Err != nil {
		return
	}
	c.Memo.Read = true
	if err := c.Host.Ascend(from, fn); c.Err == nil { // fn may have failed t first
		c.Err = err
	}
}

// Put stores value under key. Both are copied. The record is stored in this partition, whatever its key. If that
// key belongs to another partition, calls to it do not see the record, and the cluster's status warns unless the
// vnode is a [Placer] or a [Splitter].
func (t *Tx) Put(key, value []byte) { t.write(key, 0, value) }

// Delete leaves a tombstone under key, so that the deletion reaches every replica.
func (t *Tx) Delete(key []byte) { t.write(key, FlagTombstone, nil) }

// Bury leaves a tombstone with a value under key, for a [Merger] that must know what
// a deletion removed. The value is copied.
func (t *Tx) Bury(key, value []byte) { t.write(key, FlagTombstone, value) }

// UseReserve is for commands that free space or finish work, and must store a little to do so. After it, the
// command's writes succeed even on a full disk, by using the node's reserved space; otherwise only Delete and Bury
// do. The command's timers, messages and tasks are also accepted when the backlog is too full for new work, and its
// tasks have priority over those of new work.
func (t *Tx) UseReserve() { t.call().Reserve = true }

func (t *Tx) write(key []byte, flags RecordFlags, value []byte) {
	if !t.writable() {
		return
	}
	// Copying before the interface call lets the caller's buffers stay on its stack.
	own := append(append(make([]byte, 0, len(key)+len(value)), key...), value...)
	r := Record{Flags: flags}
	if value != nil {
		r.Value = own[len(key):]
	}
	c := t.call()
	c.Err = c.Writer.Write(own[:len(key):len(key)], r)
	t.tellMemo(key, r.Value, r.Deleted())
}

// writable reports whether t belongs to a command and has not failed. It fails any other call.
func (t *Tx) writable() bool {
	c := t.call()
	if c.Writer == nil && c.Err == nil {
		c.Err = bridge.ErrReadOnly
	}
	return c.Err == nil
}

// Actor identifies this replica's copy of the partition, for use in version vectors and CRDTs. No two copies share one,
// and a replica that loses its records or receives them anew gets a new one, so a counter kept under an Actor has a
// single writer. If a command calls Actor, its writes are synced to this node's disk before they are sent to other
// replicas. So after a crash, no other replica has a higher counter for this Actor than this replica does. Actor is for
// commands only, and returns 0 after a failure.
func (t *Tx) Actor() (actor uint64) {
	if c := t.call(); t.writable() {
		actor, c.Err = c.Writer.Actor()
	}
	return actor
}

// NewStamp returns a unique stamp that is later than have and than every stamp this node
// has issued or seen in a write. It is for commands that identify events inside their
// values; Put and Delete stamp their records themselves.
func (t *Tx) NewStamp(have Stamp) (s Stamp) {
	if c := t.call(); t.writable() {
		s, c.Err = c.Writer.NewStamp(have)
	}
	return s
}

// Settled returns the partition's tombstone watermark, a stamp time up to which all
// replicas agree: they have compared their records, and no older write is in flight or
// will be issued. An older write that this replica lacks was replaced or deleted, so a
// [Merger] may discard older state that it keeps only for lagging replicas.
// It is 0 if unknown, and on a fallback.
func (t *Tx) Settled() uint64 {
	if h := t.call().Host; h != nil {
		return h.Settled()
	}
	return 0
}

// Capability returns the version of the named capability that the cluster has agreed on,
// 0 for none. Choose the encoding of a record by it: other members receive the record
// unchanged and may not know a newer encoding.
func (t *Tx) Capability(name string) int {
	if h := t.call().Host; h != nil {
		return h.Capability(name)
	}
	return 0
}

// Exact reports whether the call sees every acknowledged write: it runs on the partition's
// leader, or on its only replica.
func (t *Tx) Exact() bool {
	h := t.call().Host
	return h != nil && h.Exact()
}

// Now returns the cluster's time, which follows the clocks of most nodes. In a partition with a leader, a command
// never sees a time before that of an earlier write, even after a failover to a node with a slow clock. The only
// exception is when most clocks are set back by over 2 s.
func (t *Tx) Now() time.Time {
	if h := t.call().Host; h != nil {
		return h.Now()
	}
	return time.Now()
}

// Passed reports whether the time at has been reached. Use it for expiry: once a call has seen true and replied, all
// later leaders also see true, unless the clocks are set back. In a query, Passed may compare at with the time when the
// query began, instead of the current time.
func (t *Tx) Passed(at time.Time) bool {
	if h := t.call().Host; h != nil {
		return h.Passed(at)
	}
	return !time.Now().Before(at)
}
