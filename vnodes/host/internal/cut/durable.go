package cut

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
)

// slowCheck is how often awaitDurable looks for workers that are busy with a slow handler.
const slowCheck = 50 * time.Millisecond

// awaitDurable returns when the stores have made durable all writes that are in the tails: the copies of recent writes
// that are kept in memory for a backup.
//
// A tail gets a write just before its store does, so a sync from this goroutine might miss the last one. The sync is
// therefore posted to the vnode's worker, behind that write. But a worker may be in a handler for long. If it is seen to be
// running a slow deferred call, or has not got to the sync within holdTime although its store has all of the tail, no write
// is between tail and store, and the store is synced directly.
func awaitDurable(ctx context.Context, tails []*tail) error {
	type result struct {
		of  *tail
		err error
	}
	synced := make(chan result, len(tails))
	waiting := make(map[*tail]*atomic.Bool, len(tails)) // true once the vnode's worker has begun the posted sync
	begun := time.Now()
	for _, t := range tails {
		reached := new(atomic.Bool)
		waiting[t] = reached
		done := func(err error) { synced <- result{t, err} }
		posted := t.v.Post(func(v slot.Turn) {
			reached.Store(true)
			v.Store.Append(nil, done)
		})
		if !posted {
			return wire.Errorf(wire.Unavailable, "partition %d has stopped here", t.v.ID.Partition)
		}
	}
	end := func(t *tail, err error) error {
		delete(waiting, t)
		if err == nil && t.breaks != breaksOf(t.v) {
			err = wire.Errorf(wire.Unavailable, "a write to partition %d has failed", t.v.ID.Partition)
		}
		return slot.Unwritten(err)
	}
	check := time.NewTicker(slowCheck)
	defer check.Stop()
	for len(waiting) > 0 {
		var err error
		select {
		case r := <-synced:
			err = end(r.of, r.err)
		case <-check.C:
			for t, reached := range waiting {
				heldUp := !reached.Load() && time.Since(begun) > holdTime && t.v.Store.AppendCount() >= t.appends.Load()
				inHandler := heldUp || t.v.InSlowTurn()
				if err == nil && inHandler {
					err = end(t, t.v.Store.Sync())
				}
			}
		case <-ctx.Done():
			err = ctx.Err()
		}
		if err != nil {
			return err
		}
	}
	return nil
}
