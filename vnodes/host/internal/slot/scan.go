package slot

import (
	"sync"

	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// Scan calls fn with the records that Held would find, tombstones and t's own writes included, until fn returns
// false. It visits the keys with a prefix, which from has too: those from that key on, or, descending, those below it.
func (t *txn) Scan(prefix, from []byte, descending bool, fn func(key []byte, r vnodes.Record) bool) error {
	if t.stopped == nil {
		return t.scan(prefix, from, descending, fn)
	}
	return t.stopped.scan(func(fn visit) error { return t.scan(prefix, from, descending, fn) }, fn)
}

func (t *txn) scan(prefix, from []byte, descending bool, fn visit) error {
	above := scanOrders.Get().(*scanOrder)
	defer scanOrders.Put(above)
	defer above.reset()
	if view := t.log; view != nil {
		view.reads += 2
		view.Unsure = len(view.Uncommitted) > 0
		above.logged = view.Overlay
	} else if t.command == nil && t.stop == nil && !t.latest { // see answerInTurn
		t.ranged = true
		return storage.ErrWouldBlock
	}
	if t.deferred != nil {
		above.later = append(above.later, t.parent().writes...)
	}
	records := func(from []byte, fn func(key []byte, r vnodes.Record) bool) error {
		st, err := t.v.Store.get()
		if st == nil {
			return err
		}
		o := storage.ScanOptions{Descending: descending, Latest: t.command != nil || t.latest, PrefixLen: len(prefix)}
		return t.v.Store.notice(storage.Scan(st, from, o, fn))
	}
	above.later = append(above.later, t.writes...)
	above.prefix = append(above.prefix, prefix...)
	if t.query != nil {
		inSnapshot := func(from []byte, fn visit) error { return t.query.scan(records, from, fn) }
		return above.begin(from, descending).merge(0, inSnapshot, from, fn)
	}
	return above.begin(from, descending).merge(0, records, from, fn)
}

var scanOrders = sync.Pool{New: func() any { return new(scanOrder) }}
