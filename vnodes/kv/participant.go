package kv

import (
	"cmp"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// Once prepared, a part must be able to commit. With codec.MaxPart, this keeps its writes, the lock
// table and a commit record within one frame.
const maxLockTable = 512 << 10

// participate runs a step of two-phase commit; see package txn.
func (v vnode) participate(tx records, cmd []byte) ([]byte, error) {
	c, err := codec.ParseTxnCommand(cmd)
	switch {
	case err != nil:
		return nil, err
	case c.Op == codec.OpPrepare:
		reply, err := v.prepare(tx, &c)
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
		locks[i].Committed, locks[i].Keys = true, nil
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
	result, err := v.evaluate(tx, &c.Program)
	if err != nil {
		return nil, err
	}
	locks, err := v.locks.load(tx)
	if err != nil {
		return nil, err
	}
	intent := codec.Intent{Bucket: tx.Bucket(), Writes: result.Writes}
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

	lock := codec.Lock{TTL: c.TTL, Keys: codec.NewKeySet(tx.Bucket(), result.Keys)}
	_, _ = rand.Read(lock.ID[:]) // never fails
	binary.BigEndian.PutUint16(lock.ID[:], uint16(v.partition))
	lock.Primary = cmp.Or(c.Lock, lock.ID)
	if writesSize(tx.Bucket(), result.Writes) > codec.MaxPart || len(lock.Keys) > maxLockTable/2 {
		return nil, codec.ErrPartTooLarge
	}
	if v.locks.store(tx, append(locks, lock)) > maxLockTable {
		return nil, errLocked
	}
	putPrivate(tx, lock.ID.RecordKey(), codec.AppendIntent(nil, &intent))
	return append(lock.ID[:], encodeReplies(result.Replies)...), nil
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
