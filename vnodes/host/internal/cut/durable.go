package cut

import (
	"context"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
)

// slowCheck is how often awaitDurable looks for workers that are in a slow turn.
const slowCheck = 50 * time.Millisecond

// awaitDurable returns when the stores have made durable what is in the tails. A tail has a write just before its store
// does, so that takes a turn of the worker, unless that is seen to be running a deferred call.
func awaitDurable(ctx context.Context, tails []*tail) error {
	type result struct {
		of  *tail
		err error
	}
	synced := make(chan result, len(tails))
	waiting := make(map[*tail]bool, len(tails))
	for _, t := range tails {
		waiting[t] = true
		done := func(err error) { synced <- result{t, err} }
		if !t.v.Post(func(v *slot.Vnode) { v.Store.Append(nil, done) }) {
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
			for t := range waiting {
				if err == nil && t.v.InSlowTurn() {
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
