package kv

import (
	"sync/atomic"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

var (
	errLocked    = wire.Errorf(wire.Busy, "the key is locked by a transaction")
	lockTableKey = []byte(codec.LockTableKey)
)

// lockTable gives access to a partition's locks, which are one record. It saves the lookup of that
// record until the partition takes part in a transaction.
type lockTable struct{ state atomic.Int32 }

// The states of a lockTable. It never returns to an earlier one, because queries read older records
// than commands do, and a command may still fail.
const (
	locksUnknown = iota
	locksNone    // the table was found empty, and this vnode has not written it
	locksUsed
)

// check returns errLocked if a transaction holds the record key. It must precede the read of the record.
func (t *lockTable) check(tx reader, key []byte) error {
	state := t.state.Load()
	if state == locksNone || !tx.Exact() {
		return nil
	}
	locks, err := t.load(tx)
	switch {
	case err != nil:
		return err
	case len(locks) > 0 && codec.Locked(locks, key):
		return errLocked
	case len(locks) == 0 && state == locksUnknown:
		t.state.CompareAndSwap(locksUnknown, locksNone)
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
	t.state.Store(locksUsed)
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
