package deferred

import (
	"slices"
	"sync/atomic"

	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// countsCache keeps a slot's counts until they change, so that a status opens no file of an idle slot.
type countsCache struct {
	changes atomic.Uint64
	last    atomic.Pointer[slotCounts]
}

// slotCounts is the counts of a slot. A resize or an import drops them (see hidden.Place), and until a step has stored
// them again only the parked calls are counted.
type slotCounts struct {
	calls.Counts
	stored  bool
	changes uint64 // of the cache, before they were read
}

// beforeAppend has the counts read again once writes that change them are durable, since reads see them only then.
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

// get returns the counts of v. The store itself reports its damage.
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
