package cluster

import (
	"cmp"
	"context"
	"log/slog"
	"time"

	"github.com/ringcore/ringcore/internal/system"
	"github.com/ringcore/ringcore/metadata/ring"
)

// Backoff is the delay between retries. It starts low because a handoff pauses writes for only milliseconds.
func Backoff(tries int) time.Duration {
	return system.Jitter(system.Backoff{First: 2 * time.Millisecond, Limit: 100 * time.Millisecond}.Delay(tries))
}

// Grace is how long to retry when too few nodes are up. It exceeds the time to detect a node's return.
const Grace = 600 * time.Millisecond

// View is the cluster as one node sees it. dataplane.RouterConfig documents the fields.
type View struct {
	Self     ring.NodeID
	Rings    Rings
	Local    Local
	Peers    Sender
	Up       func(ring.NodeID) bool
	Draining func(ring.NodeID) bool
	Members  func() []ring.NodeID
	Missing  func(service uint32, p ring.Partition) (why string, unserved bool)
	Log      *slog.Logger
	Timeout  time.Duration // of requests without a deadline
}

// WithDefaults returns a copy of v in which the optional fields are set.
func (v View) WithDefaults() *View {
	if v.Log = cmp.Or(v.Log, slog.Default()); v.Timeout <= 0 {
		v.Timeout = 5 * time.Second
	}
	if v.Draining == nil {
		v.Draining = func(ring.NodeID) bool { return false }
	}
	if v.Members == nil {
		v.Members = func() []ring.NodeID { return v.Rings.Ring().Nodes() }
	}
	if v.Missing == nil {
		v.Missing = func(uint32, ring.Partition) (string, bool) { return "", false }
	}
	return &v
}

// Epoch is that of this node's ring.
func (v *View) Epoch() uint64 { return uint64(v.Rings.Ring().Epoch) }

// Reachable reports whether node is this one, or is up.
func (v *View) Reachable(node ring.NodeID) bool { return node == v.Self || v.Up(node) }

// Deadline returns that of ctx, or the default one from now.
func (v *View) Deadline(ctx context.Context) time.Time {
	if end, ok := ctx.Deadline(); ok {
		return end
	}
	return time.Now().Add(v.Timeout)
}

// CatchUp fetches the ring of epoch from a node that has it, if it is newer than this node's. It blocks, at most
// until the deadline or the end of ctx.
func (v *View) CatchUp(ctx context.Context, epoch ring.Epoch, from ring.NodeID, deadline time.Time) {
	if from == "" || epoch <= v.Rings.Ring().Epoch {
		return
	}
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	if err := v.Rings.Fetch(ctx, epoch, from); err != nil {
		v.Log.Debug("ring not fetched", "epoch", epoch, "peer", from, "err", err)
	}
}
