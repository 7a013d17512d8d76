package slot

import (
	"bytes"
	"errors"
	"time"

	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/overlay"
	"github.com/ringcore/ringcore/vnodes/host/internal/querysync"
	"github.com/ringcore/ringcore/vnodes/internal/bridge"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// queryTx is the txn of a query, and of Lead. It has no bridge.Writer, so it can only read.
type queryTx struct {
	txn
	source  source
	ranged  bool             // it has tried to read a range without a log; see beginRange
	pooled  *pooledQuery     // has the snapshot, if source is fromSnapshot
	stopped *querysync.Stop  // nil unless its handler may be slow
	seen    *[]storage.Write // if not nil, collects the records read by key
}

// source is the state of the store that a query reads, beneath the log.
type source uint8

const (
	fromDurable  source = iota // as of the last sync
	fromMemory                 // the same, but a read that needs the disk fails the query
	fromLatest                 // as of the last append; only on the worker
	fromSnapshot               // as of the query's beginning
)

// newQueryTx returns a txn that is not recycled.
func (v *Vnode) newQueryTx(s source) *queryTx {
	t := &queryTx{source: s}
	t.v = v
	return t
}

// user returns the Tx to pass to the user's vnode.
func (t *queryTx) user(bucket string, key []byte) *vnodes.Tx { return t.begin(t, bucket, key) }

// needsDisk reports whether a query with the source fromMemory has failed because a read needs the disk.
func (t *queryTx) needsDisk() bool { return errors.Is(t.err(), storage.ErrWouldBlock) }

func (t *queryTx) Record(key []byte) (vnodes.Record, bool, error) {
	r, ok, err := t.Held(key)
	switch {
	case err != nil:
	case !ok && t.partial():
		err = ErrPartial
	case ok && t.seen != nil:
		*t.seen = append(*t.seen, storage.Write{Key: bytes.Clone(key), Record: r})
	}
	return r, ok, err
}

func (t *queryTx) Held(key []byte) (r vnodes.Record, found bool, err error) {
	t.noteRead(key)
	r, found = t.logged(key)
	switch {
	case found:
		r.Value = bytes.Clone(r.Value)
	case t.source == fromMemory:
		r, found, err = t.v.Store.TryGet(key)
	case t.source == fromSnapshot:
		r, found, err = t.pooled.get(key)
	case t.source == fromLatest:
		r, found, err = t.v.Store.Latest(key)
	default:
		r, found, err = t.v.Store.Get(key)
	}
	if stopped := t.stopped.Err(); stopped != nil {
		return vnodes.Record{}, false, stopped
	}
	return r, found, err
}

func (t *queryTx) Ascend(from []byte, fn visit) error {
	t.noteRange()
	return t.stopped.Scan(func(fn visit) error {
		if t.source == fromSnapshot {
			return t.ascendOver(t.pooled.ascend, from, fn)
		}
		return t.ascend(from, fn)
	}, fn)
}

// Scan implements maps.Records.
func (t *queryTx) Scan(prefix, from []byte, descending bool, fn visit) error {
	t.noteRange()
	keys := overlay.Range{Prefix: prefix, From: from, Descending: descending}
	return t.stopped.Scan(func(fn visit) error { return t.scan(keys, fn) }, fn)
}

func (t *queryTx) scan(keys overlay.Range, fn visit) error {
	if t.log == nil {
		if err := t.beginRange(); err != nil {
			return err
		}
	}
	o := storage.ScanOptions{Descending: keys.Descending, Latest: t.source == fromLatest, PrefixLen: len(keys.Prefix)}
	stored := func(from []byte, fn visit) error { return t.scanStore(o, from, fn) }
	if t.source != fromSnapshot {
		return t.allLogged().Scan(stored, keys, fn)
	}
	inSnapshot := func(from []byte, fn visit) error { return t.pooled.scan(stored, from, fn) }
	return t.allLogged().Scan(inSnapshot, keys, fn)
}

// noteRead tells the log's view of a read. By these notes the log decides whether the query's reply holds.
func (t *queryTx) noteRead(key []byte) {
	if t.log == nil {
		return
	}
	t.log.Reads++
	if _, ok := t.log.Uncommitted.Find(key); ok {
		t.log.Unsure = true
	}
}

// noteRange is noteRead for a range, which counts as several reads.
func (t *queryTx) noteRange() {
	if t.log != nil {
		t.log.Reads += 2
		t.log.Unsure = len(t.log.Uncommitted) > 0
	}
}

// Passed uses a time that stands still in a snapshot. A slow query would otherwise see an entry expire that a command has
// renewed meanwhile.
func (t *queryTx) Passed(at time.Time) bool {
	if t.source == fromSnapshot {
		return t.passed(at, t.pooled.time)
	}
	return t.reader.Passed(at)
}

func (t *queryTx) Map(bucket string, key []byte, name string) (bridge.Map, error) {
	return t.mapToRead(t, hidden.Owner{Bucket: bucket, Key: key}, name)
}
