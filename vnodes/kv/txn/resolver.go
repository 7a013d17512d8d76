package txn

import (
	"context"
	"log/slog"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

const (
	resolveEvery = 250 * time.Millisecond
	laneParallel = 32
)

// Resolver ends the transactions of coordinators that have died or stalled. Each node runs one.
// Resolving is safe at any moment and from several nodes at once; timing only affects progress.
type Resolver struct {
	Coordinator *Coordinator
	Locks       func() []codec.Lock // returns those in this node's replicas
	Log         *slog.Logger
}

// lane is a set of locks that need the same partitions to be resolved. Lanes do not wait for each other,
// so an unavailable partition delays only the locks that need it.
type lane struct {
	own, primary uint16
	committed    bool // a commit record needs all partitions of its transaction
}

// Run resolves the locks that outlive their TTL, until ctx ends.
func (r *Resolver) Run(ctx context.Context) {
	var workers sync.WaitGroup
	defer workers.Wait()
	tick := time.NewTicker(resolveEvery)
	defer tick.Stop()
	var due schedule
	var busy sync.Map // the lanes that have a worker
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		due.distance = roundtrip.In(ctx).Wait(lockTTL, roundtrip.Transaction) - lockTTL
		for id, locks := range due.overdue(r.Locks(), r.Coordinator.Ring().Policy.Changed, time.Now()) {
			if _, running := busy.LoadOrStore(id, true); !running {
				workers.Go(func() {
					defer busy.Delete(id)
					r.resolveAll(ctx, locks)
				})
			}
		}
	}
}

// schedule says when each lock is due.
type schedule struct {
	due        map[codec.LockID]time.Time
	conversion ring.Epoch    // the latest one seen
	distance   time.Duration // what each lock gets beyond its TTL, since the commits of a live coordinator take that much longer
}

// overdue returns the locks that are to be resolved now. A conversion waits for the locks that precede it,
// so they get no more time than a first attempt.
func (s *schedule) overdue(locks []codec.Lock, conversion ring.Epoch, now time.Time) map[lane][]codec.Lock {
	hurry := conversion > s.conversion
	lanes := map[lane][]codec.Lock{}
	due := make(map[codec.LockID]time.Time, len(locks))
	for _, l := range locks {
		at, seen := s.due[l.ID]
		if !seen {
			at = now.Add(l.TTL + s.distance)
		} else if !now.Before(at) {
			id := lane{l.ID.Partition(), l.Primary.Partition(), l.Committed}
			lanes[id] = append(lanes[id], l)
			at = now.Add(lockTTL)
		}
		if hurry && at.Sub(now) > lockTTL+s.distance {
			at = now.Add(lockTTL + s.distance)
		}
		due[l.ID] = at
	}
	s.due = due
	s.conversion = max(conversion, s.conversion)
	return lanes
}

// resolveAll resolves the locks of one lane.
func (r *Resolver) resolveAll(ctx context.Context, locks []codec.Lock) {
	var workers sync.WaitGroup
	defer workers.Wait()
	for share := range slices.Chunk(locks, len(locks)/laneParallel+1) {
		workers.Go(func() {
			for i := 0; i < len(share) && ctx.Err() == nil; i++ {
				err := r.Coordinator.Resolve(ctx, share[i])
				r.Log.Debug("resolving an abandoned transaction", "partition", share[i].ID.Partition(), "err", err)
			}
		})
	}
}

// Resolve ends l. It completes l's transaction if that is committed, and aborts it otherwise.
func (c *Coordinator) Resolve(ctx context.Context, l codec.Lock) error {
	ctx, cancel := context.WithTimeout(ctx, roundtrip.In(ctx).Wait(cleanupTimeout, roundtrip.Transaction))
	defer cancel()
	d, err := c.decide(ctx, codec.TxnCommand{Op: codec.OpAbort}, c.holder(l.Primary))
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
		key = strconv.AppendInt(key[:0], i, 36)
		if r.Locate("", key) == want {
			return participant{Part: &codec.Part{Key: key}, lock: id}
		}
	}
}
