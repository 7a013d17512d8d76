package slot

import (
	"context"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
)

// ErrPlacing is the refusal to open a slot without a file while unused partitions are placed: see Policy.Placing.
var ErrPlacing = wire.Errorf(wire.Busy, "unused partitions are being placed on their nodes")

// Unused reports whether this node has no trace of a slot, apart from its log. While the installed ring is placing,
// that stays so.
func (t *Table) Unused(svc *service.Service, p ring.Partition) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.Get(svc, p) == nil && t.states[svc.Slot(p)] == State{} && !t.Journal.HasFile(svc.File(p)) && !t.HadFile(svc, p)
}

// placingWait bounds the wait of a request without a deadline.
const placingWait = 5 * time.Second

// RetryWhenPlaced dispatches r again when the placing has ended.
func (t *Table) RetryWhenPlaced(r *wire.Request) {
	deadline := r.Deadline
	if deadline.IsZero() {
		deadline = time.Now().Add(placingWait)
	}
	started := t.Tasks.Go(func() {
		ctx, cancel := context.WithDeadline(t.Ctx, deadline)
		defer cancel()
		for changed := t.Rings.Changed(); t.Rings.Ring().Policy.Placing != 0; changed = t.Rings.Changed() {
			select {
			case <-changed:
			case <-ctx.Done():
				t.Fail(r, wire.Unavailable, "unused partitions are being placed, and that has not ended in time; see ringcore cluster status")
				return
			}
		}
		t.Install()
		t.Dispatch(r)
	})
	if !started {
		t.Fail(r, wire.ShuttingDown, "the node is stopping")
	}
}
