package slot

import (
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

const maxUndoBytes = 512 << 20 // of a node; at most a sixteenth of its memory

var (
	errSnapshotTooOld = wire.Errorf(wire.Overload, "the partition has changed too much while the query ran: have the query read its records before it does slow work")
	errFileReplaced   = wire.Errorf(wire.NotReadable, "this replica was rebuilt while the query ran")
)

func newUndoBudget() *undo.Budget {
	return &undo.Budget{Limit: min(memory.Allowed()/16, maxUndoBytes), Exceeded: errSnapshotTooOld}
}

// needsUndo reports whether a query may need the records that the next append replaces. So may a query that begins before
// the append is durable, unless the writes come from the log: that query then finds them all in its overlay.
func (v *Vnode) needsUndo() bool {
	if v.Service.Quick {
		return false
	}
	return v.undo.InUse() || !v.Service.Plain || v.sole()
}

// keepReplaced saves the records that writes are about to replace, and wraps the done of their append.
func (v Turn) keepReplaced(writes []storage.Write, done func(error)) func(error) {
	mayBeCold := v.Log() != nil && v.Store.IsLarge() // other writers than the log have just read these records
	return v.undo.Keep(v.Store, writes, mayBeCold, done)
}

// get is Store.Get in q's snapshot.
func (q *pooledQuery) get(key []byte) (vnodes.Record, bool, error) {
	r, found, err := q.v.Store.Get(key)
	if err != nil {
		return r, false, err
	}
	return q.snapshot.AsItWas(key, r, found)
}

// scan runs a scan of the store in q's snapshot. It meets the records that were deleted since by their tombstones, so it
// fails if those may have been collected, which takes over a minute.
func (q *pooledQuery) scan(records overlay.Scan, from []byte, fn visit) error {
	err := q.snapshot.Scan(records, from, fn)
	outdated, lost := q.snapshot.Outdated()
	_, collected := q.v.env.Config.ByService.Of(q.v.Service.Name, q.v.ID.Partition)
	if outdated && collected > clock.Time(q.time.Stamps()) {
		lost = errSnapshotTooOld
	}
	return cmp.Or(err, lost)
}

// ascend is Store.Ascend in q's snapshot.
func (q *pooledQuery) ascend(from []byte, fn visit) error {
	return q.scan(q.v.Store.AscendFew, from, fn)
}
