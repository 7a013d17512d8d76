package txn

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

func lockID(partition, n int) codec.LockID {
	return codec.LockID{1: byte(partition), 2: byte(n >> 8), 3: byte(n)}
}

// Many locks that cannot be resolved, because partition 0 does not answer, come before one that can.
func TestStuckLocksDelayNoOthers(t *testing.T) {
	for name, stuck := range map[string]func(n int) codec.Lock{
		"the primary lock is unavailable": func(n int) codec.Lock { return codec.Lock{ID: lockID(2, n), Primary: lockID(0, n)} },
		"the lock itself is unavailable":  func(n int) codec.Lock { return codec.Lock{ID: lockID(0, n), Primary: lockID(1, n)} },
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Run(t, func(t *testing.T) {
				var locks []codec.Lock
				for n := range 1000 {
					locks = append(locks, stuck(n))
				}
				free := codec.Lock{ID: lockID(2, 1000), Primary: lockID(1, 1000), TTL: lockTTL}
				locks = append(locks, free)
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				g, began := ring.New(8, 1, "a"), time.Now()
				var freed sync.Once
				took := time.Minute
				commands := func(ctx context.Context, calls []wire.Call, each func(int, []byte, error)) {
					for i, call := range calls {
						c, err := codec.ParseTxnCommand(call.Body)
						if c.Lock.Partition() == 0 {
							<-ctx.Done()
							err = ctx.Err()
						}
						if c.Lock == free.ID {
							freed.Do(func() { took = time.Since(began); cancel() })
						}
						each(i, codec.AppendDecision(nil, codec.Decision{}), err)
					}
				}
				r := Resolver{
					Coordinator: &Coordinator{Ring: func() *ring.Ring { return g }, Commands: commands},
					Locks:       func() []codec.Lock { return slices.Clone(locks) }, Log: slog.New(slog.DiscardHandler),
				}
				if r.Run(ctx); took > lockTTL+2*resolveEvery {
					t.Errorf("the lock was still held after %v", took)
				}
			})
		})
	}
}
