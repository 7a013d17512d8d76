package txn

import (
	"context"
	"log/slog"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

const (
	resolveEvery    = 250 * time.Millisecond
	resolveParallel = 256
)

// Resolver ends the transactions of coordinators that have died or stalled. Each node runs one.
// Resolving is safe at any moment and from several nodes at once; timing only affects progress.
type Resolver struct {
	Coordinator *Coordinator
	Locks       func() []codec.Lock // returns those in this node's replicas
	Log         *slog.Logger
}

// Run resolves the locks that outlive their TTL, until ctx ends.
func (r *Resolver) Run(ctx context.Context) {
	var workers sync.WaitGroup
	defer workers.Wait()
	tick := time.NewTicker(resolveEvery)
	defer tick.Stop()
	var due map[codec.LockID]time.Time
	running, done := map[codec.LockID]bool{}, make(chan codec.LockID, resolveParallel)
	for {
		select {
		case <-ctx.Done():
			return
		case id := <-done:
			delete(running, id)
			continue
		case <-tick.C:
		}
		now, next := time.Now(), map[codec.LockID]time.Time{}
		for _, l := range r.Locks() {
			at, seen := due[l.ID]
			if !seen {
				at = now.Add(l.TTL)
			} else if !now.Before(at) && !running[l.ID] && len(running) < resolveParallel {
				running[l.ID], at = true, now.Add(lockTTL)
				workers.Go(func() {
					err := r.Coordinator.Resolve(ctx, l)
					r.Log.Debug("resolving an abandoned transaction", "partition", l.ID.Partition(), "err", err)
					done <- l.ID
				})
			}
			next[l.ID] = at
		}
		due = next
	}
}

// Resolve ends l. It completes l's transaction if that is committed, and aborts it otherwise.
func (c *Coordinator) Resolve(ctx context.Context, l codec.Lock) error {
	ctx, cancel := context.WithTimeout(ctx, cleanupTimeout)
	defer cancel()
	primary := c.holder(l.Primary)
	d, err := c.decide(ctx, primary.call(&codec.TxnCommand{Op: codec.OpAbort, Lock: l.Primary}))
	switch {
	case err != nil:
		return err
	case slices.Contains(d.Others, l.ID):
		return c.end(ctx, codec.OpApply, c.holder(l.ID))
	case l.ID == l.Primary:
		others := make([]participant, len(d.Others))
		for i, id := range d.Others {
			others[i] = c.holder(id)
		}
		if err := c.end(ctx, codec.OpApply, others...); err != nil {
			return err
		}
	}
	return c.end(ctx, codec.OpDiscard, c.holder(l.ID))
}

// holder addresses a lock's partition through the empty bucket, which is always exact. The lock's own
// bucket may have become a quorum bucket.
func (c *Coordinator) holder(id codec.LockID) participant {
	r := c.Ring()
	want := ring.Partition(int(id.Partition()) % r.Q()) // the id may come from a faulty client
	var key []byte
	for i := int64(0); ; i++ {
		if key = strconv.AppendInt(key[:0], i, 36); r.Locate("", key) == want {
			return participant{Part: &codec.Part{Key: key}, lock: id}
		}
	}
}
