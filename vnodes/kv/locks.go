package kv

import (
	"sync"
	"sync/atomic"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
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
	if v.ring != nil && !v.locks.used.Load() {
		unusedIn = v.ring()
	}
	if unusedIn != nil && v.locks.emptyIn.Load() == unusedIn || !tx.Exact() {
		return nil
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

// getPrivate returns the value of a record outside all buckets; nil if there is none.
func getPrivate(tx reader, key []byte) ([]byte, error) {
	r, ok := tx.Record(key)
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
