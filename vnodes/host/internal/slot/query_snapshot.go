package slot

import (
	"bytes"
	"cmp"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/memory"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/clock"
	"github.com/ringcore/ringcore/vnodes/host/internal/overlay"
	"github.com/ringcore/ringcore/vnodes/host/internal/undo"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// This file connects a vnode's store to its undo.Log, from which pooled queries have their snapshots.

const (
	maxUndoBytes    = 512 << 20 // of a node; at most a sixteenth of its memory
	versionOverhead = 160       // bytes of an undo.Version in a map
)

var (
	errSnapshotTooOld = wire.Errorf(wire.Overload, "the partition has changed too much while the query ran: have the query read its records before it does slow work")
	errFileReplaced   = wire.Errorf(wire.NotReadable, "this replica was rebuilt while the query ran")
)

func newUndoBudget() *undo.Budget {
	return &undo.Budget{Limit: min(memory.Allowed()/16, maxUndoBytes), Exceeded: errSnapshotTooOld}
}

// needsUndo reports whether a query may have to see past the next append. That includes one which begins before the
// append is durable, unless the writes come from the log: then that query has them all in its overlay.
func (v *Vnode) needsUndo() bool {
	if v.Service.Quick {
		return false
	}
	return v.undo.InUse() || !v.Service.Plain || v.sole()
}

// keepReplaced saves the records that writes are about to replace, and wraps the done of their append. Worker only.
func (v *Vnode) keepReplaced(writes []storage.Write, done func(error)) func(error) {
	change := &undo.Change{Replaced: make([]undo.Version, len(writes))}
	mayBeCold := v.Log() != nil && v.Store.IsLarge() // other writers than the log have just read these records
	for i := range writes {
		w, old := &writes[i], &change.Replaced[i]
		old.Key = string(w.Key)
		if mayBeCold {
			old.Load = v.loadLater(w.Key)
		}
		size := len(w.Record.Value) // a guess
		if old.Load == nil {
			old.Record, old.Found, old.Err = v.Store.Latest(w.Key)
			size = len(old.Record.Value)
		}
		old.Size = versionOverhead + len(w.Key) + size
	}
	v.undo.Begin(change)
	return func(err error) {
		v.undo.End(change) // first: whoever learns of the writes may send a query
		done(err)
	}
}

// loadLater returns a function that reads the record which is under key now; nil if reading it is cheap. Worker only.
func (v *Vnode) loadLater(key []byte) func() undo.Version {
	var old undo.Version
	read := v.Store.PostponeLatest(key, func(r vnodes.Record, found bool, err error) {
		old = undo.Version{Record: r, Found: found, Err: err}
	})
	if read == nil {
		return nil
	}
	return func() undo.Version {
		read()
		return old
	}
}

// get is Store.Get in q's snapshot.
func (q *pooledQuery) get(key []byte) (vnodes.Record, bool, error) {
	r, found, err := q.v.Store.Get(key)
	if err != nil {
		return r, false, err
	}
	return q.asItWas(key, r, found)
}

// asItWas turns what has just been read from the store into the record of q's snapshot.
func (q *pooledQuery) asItWas(key []byte, r vnodes.Record, found bool) (vnodes.Record, bool, error) {
	old, replaced := q.snapshot.Replaced(key)
	if !replaced {
		return r, found, nil
	}
	old.Record.Value = bytes.Clone(old.Record.Value)
	return old.Record, old.Found, old.Err
}

// scan runs a scan of the store in q's snapshot. It meets the records that were deleted since by their tombstones, so it
// fails if those may have been collected, which takes over a minute.
func (q *pooledQuery) scan(records overlay.Scan, from []byte, fn visit) error {
	var failed error
	err := records(from, func(key []byte, r vnodes.Record) bool {
		var found bool
		r, found, failed = q.asItWas(key, r, true)
		if !found {
			return failed == nil
		}
		return fn(key, r)
	})
	outdated, lost := q.snapshot.Outdated()
	_, collected := q.v.env.Config.ByService.Of(q.v.Service.Name, q.v.ID.Partition)
	if outdated && collected > clock.Time(q.time.Stamps()) {
		lost = errSnapshotTooOld
	}
	return cmp.Or(err, failed, lost)
}

// ascend is txn.Ascend in q's snapshot, without the log.
func (q *pooledQuery) ascend(from []byte, fn visit) error {
	return q.scan(q.v.Store.AscendFew, from, fn)
}
