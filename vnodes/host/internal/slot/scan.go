package slot

import (
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/overlay"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// Scan calls fn with the records that Held would find, tombstones and t's own writes included, until fn returns
// false. It visits the keys with a prefix, which from has too: those from that key on, or, descending, those below it.
func (t *txn) Scan(prefix, from []byte, descending bool, fn func(key []byte, r vnodes.Record) bool) error {
	if t.stopped == nil {
		return t.scan(prefix, from, descending, fn)
	}
	return t.stopped.Scan(func(fn visit) error { return t.scan(prefix, from, descending, fn) }, fn)
}

func (t *txn) scan(prefix, from []byte, descending bool, fn visit) error {
	var logged overlay.Overlay
	if view := t.log; view != nil {
		view.Reads += 2
		view.Unsure = len(view.Uncommitted) > 0
		logged = view.Overlay
	} else if t.command == nil && t.stop == nil {
		if err := t.beginRange(); err != nil {
			return err
		}
	}
	var earlier []storage.Write
	if t.isPart() {
		earlier = t.parent().writes
	}
	records := func(from []byte, fn func(key []byte, r vnodes.Record) bool) error {
		st, err := t.v.Store.Inner()
		if st == nil {
			return err
		}
		o := storage.ScanOptions{Descending: descending, Latest: t.command != nil || t.latest, PrefixLen: len(prefix)}
		return t.v.Store.Notice(storage.Scan(st, from, o, fn))
	}
	keys := overlay.Range{Prefix: prefix, From: from, Descending: descending}
	if t.query != nil {
		inSnapshot := func(from []byte, fn visit) error { return t.query.scan(records, from, fn) }
		return logged.Scan(inSnapshot, keys, fn)
	}
	return logged.Scan(records, keys, fn, earlier, t.writes)
}
