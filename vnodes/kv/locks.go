package kv

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

var (
	errLocked    = wire.Errorf(wire.Busy, "the key is locked by a transaction")
	lockTableKey = []byte(codec.LockTableKey)
)

// lockTable gives access to a partition's locks, which are one record. It saves the lookup of that
// record until the partition takes part in a transaction.
type lockTable struct {
	// used is set once this node has written the table. It is never cleared and outlives the vnode,
	// because a query does not see writes that are still to be committed.
	used *atomic.Bool
	// emptyIn is the ring under which this vnode found the table empty. Before it can serve what another
	// node has written, either the ring changes or the vnode is made anew.
	emptyIn atomic.Pointer[ring.Ring]
}

// lockTables makes the lockTable of each new vnode of a service.
type lockTables struct{ used sync.Map }

func (ts *lockTables) open(p ring.Partition) *lockTable {
	used, _ := ts.used.LoadOrStore(p, new(atomic.Bool))
	return &lockTable{used: used.(*atomic.Bool)}
}

// checkLock returns errLocked if a transaction holds the record key. It must precede the read of the record.
func (v vnode) checkLock(tx reader, key []byte) error {
	var unusedIn *ring.Ring
	switch {
	case v.ring == nil:
	case !tx.Exact():
		if !turnsQuorum(v.ring().Mode(tx.Bucket())) {
			return nil
		}
	case !v.locks.used.Load():
		unusedIn = v.ring()
		if v.locks.emptyIn.Load() == unusedIn {
			return nil
		}
	}
	locks, err := v.locks.load(tx)
	switch {
	case err != nil:
		return err
	case len(locks) > 0 && codec.Locked(locks, key):
		return errLocked
	case len(locks) == 0 && unusedIn != nil:
		v.locks.emptyIn.Store(unusedIn)
	}
	return nil
}

// turnsQuorum reports whether a quorum bucket may still have locks from when it was exact. A replica that
// converts has them all, and loses each in one step with applying its writes. So quorum requests that wait
// for the locks of their replica see every committed transaction. See LockBarrier.
func turnsQuorum(m ring.Mode) bool { return !m.Exact && m.Since != 0 }

// LockBarrier keeps the conversion of a bucket to quorum from ending while the bucket has locks, because
// its requests ignore them afterwards. The zero value is ready for use.
type LockBarrier struct {
	basis ring.Epoch
	locks []codec.Lock
}

// Open reports whether the locks are gone that this node had when it converted its slots to policy. tables
// returns the values that its replicas hold under codec.LockTableKey.
func (b *LockBarrier) Open(policy *ring.Policy, tables func() [][]byte) bool {
	if !slices.ContainsFunc(slices.Collect(maps.Values(policy.Buckets)), turnsQuorum) {
		return true
	}
	locks := parseLockTables(tables())
	if b.basis != policy.Changed {
		b.basis = policy.Changed
		b.locks = locks
	}
	held := make(map[codec.LockID]bool, len(locks))
	for _, l := range locks {
		held[l.ID] = !l.Committed
	}
	b.locks = slices.DeleteFunc(b.locks, func(l codec.Lock) bool { return !held[l.ID] })
	return len(b.locks) == 0
}

func parseLockTables(values [][]byte) (all []codec.Lock) {
	for _, value := range values {
		e, _ := codec.ParseEnvelope(value) // requests report a damaged table
		table, _ := codec.ParseLocks(e.Value)
		all = append(all, table...)
	}
	return all
}

func (t *lockTable) load(tx reader) ([]codec.Lock, error) {
	b, err := getPrivate(tx, lockTableKey)
	if err != nil {
		return nil, err
	}
	return codec.ParseLocks(b)
}

// store replaces the table, and returns its size in bytes.
func (t *lockTable) store(tx records, locks []codec.Lock) int {
	t.used.Store(true)
	if len(locks) == 0 {
		tx.Delete(lockTableKey)
		return 0
	}
	b := codec.AppendLocks(nil, locks)
	putPrivate(tx, lockTableKey, b)
	return len(b)
}

// getPrivate returns the value of a record outside all buckets; nil if there is none. Read repair does
// not copy it, which would part a lock table from the writes that go with it.
func getPrivate(tx reader, key []byte) ([]byte, error) {
	r, ok := tx.Held(key)
	if !ok || r.Deleted() {
		return nil, tx.Err()
	}
	e, err := codec.ParseEnvelope(r.Value)
	return e.Value, err
}

// putPrivate wraps value in an envelope, which merging and expiry expect of every record.
func putPrivate(tx records, key, value []byte) {
	tx.Put(key, codec.AppendEnvelope(nil, &codec.Envelope{Value: value}))
}

// Once prepared, a part must be able to commit. With codec.MaxPart, this keeps its writes, the lock
// table and a commit record within one frame.
const maxLockTable = 512 << 10

// participate runs a step of two-phase commit; see package txn.
func (v vnode) participate(tx records, cmd []byte) ([]byte, error) {
	c, err := codec.ParseTxnCommand(cmd)
	switch {
	case err != nil:
		return nil, err
	case c.Op == codec.OpPrepare || c.Op == codec.OpExtend:
		step := v.prepare
		if c.Op == codec.OpExtend {
			step = v.extend
		}
		reply, err := step(tx, &c)
		if !c.Wait && errors.Is(err, errLocked) {
			err = wire.Errorf(wire.Conflict, "%s", errLocked.Message)
		}
		return reply, err
	case !tx.Exact():
		return nil, wire.Errorf(wire.Refused, "bucket %q is no longer exact", tx.Bucket())
	}
	locks, err := v.locks.load(tx)
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(locks, func(l codec.Lock) bool { return l.ID == c.Lock })
	if i < 0 {
		return codec.AppendDecision(nil, codec.Decision{State: codec.TxnUnknown}), nil
	}
	key := c.Lock.RecordKey()
	saved, err := getPrivate(tx, key)
	switch {
	case err != nil:
		return nil, err
	case locks[i].Committed && c.Op != codec.OpDiscard:
		return saved, nil
	case c.Op == codec.OpCommit:
		decision := codec.AppendDecision(nil, codec.Decision{State: codec.TxnCommitted, Others: c.Others})
		locks[i].Committed = true
		locks[i].Keys = nil
		v.locks.store(tx, locks)
		putPrivate(tx, key, decision)
		return decision, v.applyIntent(tx, saved)
	}
	v.locks.store(tx, slices.Delete(locks, i, i+1))
	tx.Delete(key)
	if c.Op == codec.OpApply {
		return nil, v.applyIntent(tx, saved)
	}
	return codec.AppendDecision(nil, codec.Decision{State: codec.TxnAborted}), nil
}

func (v vnode) prepare(tx records, c *codec.TxnCommand) ([]byte, error) {
	lock := codec.Lock{TTL: c.TTL}
	_, _ = rand.Read(lock.ID[:]) // never fails
	binary.BigEndian.PutUint16(lock.ID[:], uint16(v.partition))
	lock.Primary = cmp.Or(c.Lock, lock.ID)
	return v.lock(tx, &c.Program, lock, codec.Intent{Bucket: tx.Bucket()})
}

var errLockGone = wire.Errorf(wire.Conflict, "the transaction no longer holds its lock")

// extend takes c's lock out of the table, and puts it back with the keys and writes of c's program added.
func (v vnode) extend(tx records, c *codec.TxnCommand) ([]byte, error) {
	locks, err := v.locks.load(tx)
	i := slices.IndexFunc(locks, func(l codec.Lock) bool { return l.ID == c.Lock && !l.Committed })
	if i < 0 {
		return nil, cmp.Or(err, error(errLockGone))
	}
	saved, err := getPrivate(tx, c.Lock.RecordKey())
	intent, malformed := codec.ParseIntent(saved)
	if err := cmp.Or(err, malformed); err != nil || intent.Bucket != tx.Bucket() {
		return nil, cmp.Or(err, error(errLockGone))
	}
	lock := locks[i]
	v.locks.store(tx, slices.Delete(locks, i, i+1))
	return v.lock(tx, &c.Program, lock, intent)
}

// lock evaluates p after the writes of intent. It adds p's keys to lock and its writes to intent, and saves both.
func (v vnode) lock(tx records, p *codec.Program, lock codec.Lock, intent codec.Intent) ([]byte, error) {
	result, err := v.evaluate(withWrites(tx, intent.Writes), p)
	if err != nil {
		return nil, err
	}
	locks, err := v.locks.load(tx)
	if err != nil {
		return nil, err
	}
	for _, w := range result.Writes {
		key := codec.RecordKey(tx.Bucket(), w.Key)
		if codec.Locked(locks, key) { // evaluate has checked only the keys that it read
			return nil, errLocked
		}
		if old, _ := tx.Record(key); old.Stamp.Compare(intent.Stamp) > 0 {
			intent.Stamp = old.Stamp
		}
	}
	intent.Stamp = tx.NewStamp(intent.Stamp)
	intent.Writes = append(intent.Writes, result.Writes...)
	lock.Keys = lock.Keys.With(tx.Bucket(), result.Keys)
	if writesSize(tx.Bucket(), intent.Writes) > codec.MaxPart || len(lock.Keys) > maxLockTable/2 {
		return nil, codec.ErrPartTooLarge
	}
	if v.locks.store(tx, append(locks, lock)) > maxLockTable {
		return nil, errLocked
	}
	putPrivate(tx, lock.ID.RecordKey(), codec.AppendIntent(nil, &intent))
	return append(lock.ID[:], encodeReplies(result.Replies)...), nil
}

// written is a call's view of the records after writes that are not stored yet.
type written struct {
	reader
	writes map[string]*codec.Write // the last of each record key
}

func withWrites(tx reader, writes []codec.Write) reader {
	if len(writes) == 0 {
		return tx
	}
	view := written{tx, map[string]*codec.Write{}}
	for i, w := range writes {
		view.writes[string(codec.RecordKey(tx.Bucket(), w.Key))] = &writes[i]
	}
	return view
}

func (view written) Record(key []byte) (vnodes.Record, bool) {
	switch w := view.writes[string(key)]; {
	case w == nil:
		return view.reader.Record(key)
	case w.Deleted:
		return vnodes.Record{Flags: vnodes.FlagTombstone}, true
	default:
		return vnodes.Record{Value: codec.AppendEnvelope(nil, &w.Envelope)}, true
	}
}

// applyIntent performs the saved writes of a lock that has just been removed. It keeps the newer values
// of writers that ignore locks: a restore, a fallback, or anyone once the bucket is a quorum bucket.
func (v vnode) applyIntent(tx records, saved []byte) error {
	intent, err := codec.ParseIntent(saved)
	if err != nil {
		return err
	}
	writes := slices.DeleteFunc(intent.Writes, func(w codec.Write) bool {
		now, _ := tx.Record(codec.RecordKey(intent.Bucket, w.Key))
		return now.Stamp.Compare(intent.Stamp) > 0
	})
	return v.apply(inBucket{tx, intent.Bucket}, writes)
}

// inBucket redirects a call to another bucket.
type inBucket struct {
	records
	bucket string
}

func (b inBucket) Bucket() string { return b.bucket }

var _ vnodes.Spanner = vnode{}

// OpenRecord implements vnodes.Spanner.
func (vnode) OpenRecord() []byte { return lockTableKey }

// Opens implements vnodes.Spanner: a transaction begins with the prepare that takes its primary lock.
func (vnode) Opens(cmd []byte) bool {
	return codec.OpPrepare.Is(cmd) && bytes.HasPrefix(cmd[1:], new(codec.LockID)[:])
}

// Ends implements vnodes.Spanner.
func (vnode) Ends(cmd []byte) bool {
	return codec.IsTxn(cmd) && !codec.OpPrepare.Is(cmd) && !codec.OpExtend.Is(cmd)
}
