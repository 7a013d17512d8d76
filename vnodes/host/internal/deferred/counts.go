package deferred

import (
	"slices"
	"sync/atomic"

	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// countsCache caches how many deferred calls a replica has, so that a status request need not open the file of an idle
// replica.
type countsCache struct {
	changes atomic.Uint64
	last    atomic.Pointer[slotCounts]
}

// slotCounts is the numbers of a replica's deferred calls, as read from its record of counts. A resize or an import
// drops that record (see hidden.Place). Until the leader has stored it again, only the parked (dead-lettered) calls are
// counted.
type slotCounts struct {
	calls.Counts
	stored  bool
	changes uint64 // countsCache.changes before the read; the counts are stale once that differs
}

// beforeAppend wraps done so that it invalidates the cache, if the writes change the counts. That must wait until the
// writes are durable, since reads see them only then.
func (c *countsCache) beforeAppend(writes []storage.Write, done func(error)) func(error) {
	if !slices.ContainsFunc(writes, changesCounts) {
		return done
	}
	return func(err error) {
		c.changes.Add(1)
		done(err)
	}
}

func changesCounts(w storage.Write) bool {
	return string(w.Key) == hidden.StateKey || hidden.Parked.Has(w.Key)
}

// get returns the counts of v. After a failed read they may be incomplete, and are not cached. It returns no error,
// because the store reports its own damage.
func (c *countsCache) get(v *slot.Vnode) *slotCounts {
	changes := c.changes.Load()
	if last := c.last.Load(); last != nil && last.changes == changes {
		return last
	}
	record, stored, err := v.Store.Get([]byte(hidden.StateKey))
	counts := &slotCounts{Counts: calls.ParseCounts(record.Value), stored: stored, changes: changes}
	if !stored && err == nil {
		counts.Parked, err = calls.CountParked(v.Store.Ascend)
	}
	if err == nil {
		c.last.Store(counts)
	}
	return counts
}
