package slot

import (
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
)

// ScanLane implements calls.Host. t is no part: the cache takes its writes, and is reset if the command fails.
func (t *commandTx) ScanLane(l hidden.Lane, from []byte, fn func(key []byte, r vnodes.Record) bool) error {
	prefix := from[:len(l)]
	if t.log == nil { // the append of an earlier command may have failed unnoticed
		return t.ScanPrefix(prefix, from, fn)
	}
	cache := &t.v.lanes
	for i := range t.writes {
		if w := &t.writes[i]; l.Has(w.Key) {
			cache.Note(w.Key, w.Record)
		}
	}
	cached := cache.Scan(l, from, fn)
	if cached {
		return nil
	}
	return cache.Fill(l, func(from []byte, fn visit) error { return t.ScanPrefix(prefix, from, fn) }, from, fn)
}

// cacheCalls brings the lane cache up to date with a command that has succeeded.
func (t *commandTx) cacheCalls() {
	if t.log == nil {
		t.v.lanes.Reset()
		return
	}
	for i := range t.writes {
		t.v.lanes.Note(t.writes[i].Key, t.writes[i].Record)
	}
}

// ScanPrefix implements calls.Host.
func (t *commandTx) ScanPrefix(prefix, from []byte, fn func(key []byte, r vnodes.Record) bool) error {
	return t.Scan(prefix, from, false, fn)
}
