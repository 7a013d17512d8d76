package slot

import (
	"bytes"
	"slices"

	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// Scan calls fn with the records that Held would find, tombstones and t's own writes included, until fn returns
// false. It visits the keys from the key from on, or, descending, those below it.
func (t *txn) Scan(from []byte, descending bool, fn func(key []byte, r vnodes.Record) bool) error {
	var above []storage.Write
	if view := t.log; view != nil {
		view.reads += 2
		view.unsure = len(view.Uncommitted) > 0
		above = view.Overlay.AppendWrites(nil)
	} else if t.command == nil && t.stop == nil && !t.latest { // see answerInTurn
		t.v.scansMaps.Store(true)
		return storage.ErrWouldBlock
	}
	if t.parent != nil {
		above = append(above, t.parent.writes...)
	}
	records := func(from []byte, fn func(key []byte, r vnodes.Record) bool) error {
		st, err := t.v.Store.get()
		if st == nil {
			return err
		}
		return t.v.Store.notice(storage.Scan(st, from, storage.ScanOptions{Descending: descending, Latest: t.command != nil || t.latest}, fn))
	}
	return scanUnder(append(above, t.writes...), records, from, descending, fn)
}

// scanUnder is a scan of the records with some writes laid on top, of which the last of each key counts. It
// reorders the writes.
func scanUnder(above []storage.Write, records scan, from []byte, descending bool, fn func(key []byte, r vnodes.Record) bool) error {
	return mergeScan(inScanOrder(above, from, descending), records, from, descending, fn)
}

func direction(descending bool) (sign int) {
	if descending {
		return -1
	}
	return 1
}

// inScanOrder returns the last write of each key that a scan from a key on visits, in its order. It reorders above.
func inScanOrder(above []storage.Write, from []byte, descending bool) []storage.Write {
	sign := direction(descending)
	above = slices.DeleteFunc(above, func(w storage.Write) bool { return len(from) > 0 && (bytes.Compare(w.Key, from) < 0) != descending })
	slices.Reverse(above)
	slices.SortStableFunc(above, func(a, b storage.Write) int { return sign * bytes.Compare(a.Key, b.Key) })
	return slices.CompactFunc(above, func(a, b storage.Write) bool { return bytes.Equal(a.Key, b.Key) })
}

// mergeScan is scanUnder for a result of inScanOrder, which it leaves unchanged.
func mergeScan(above []storage.Write, records scan, from []byte, descending bool, fn func(key []byte, r vnodes.Record) bool) error {
	sign := direction(descending)
	more := true
	err := records(from, func(key []byte, r vnodes.Record) bool {
		for ; more && len(above) > 0 && sign*bytes.Compare(above[0].Key, key) < 0; above = above[1:] {
			more = fn(above[0].Key, above[0].Record)
		}
		if len(above) > 0 && bytes.Equal(above[0].Key, key) {
			r = above[0].Record
			above = above[1:]
		}
		more = more && fn(key, r)
		return more
	})
	for ; err == nil && more && len(above) > 0; above = above[1:] {
		more = fn(above[0].Key, above[0].Record)
	}
	return err
}
