package transfer

import (
	"context"
	"sync"

	"github.com/ringcore/ringcore/metadata/ring"
)

// LargeBytes is the size from which a partition waits in a Queue.
const LargeBytes = 4 << 20

// Queue lets jobs copy to or from each other node one at a time. The zero value is ready for use.
type Queue struct {
	locks sync.Map // by ring.NodeID, a chan struct{} of capacity 1
}

// Await waits for the lock on copying to or from node, and shows d as queued meanwhile. The lock is released by done,
// which is idempotent, or when ctx ends: an abort frees it even if the job hangs.
func (q *Queue) Await(ctx context.Context, d *Job, node ring.NodeID) (done func(), err error) {
	defer d.Enter(*d.phase.Load())
	d.Enter(PhaseQueued)
	entry, _ := q.locks.LoadOrStore(node, make(chan struct{}, 1))
	lock := entry.(chan struct{})
	select {
	case lock <- struct{}{}:
		held, done := context.WithCancel(ctx)
		context.AfterFunc(held, func() { <-lock })
		return done, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}
