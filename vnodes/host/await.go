package host

import (
	"context"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/follow"
)

// Await answers r, a wire.OpAwait, when the reply to its query differs from the caller's, when this node stops leading
// the partition, or when ctx ends. It does not block.
func (m *Manager) Await(ctx context.Context, r *wire.Request) {
	svc := m.env.Services[r.Service]
	if svc == nil || int(r.Partition) >= svc.Partitions {
		m.env.Fail(r, wire.BadRequest, "unknown service or partition")
		return
	}
	m.hints.CheckRequest(svc, r)
	v, err := m.slots.Open(svc, ring.Partition(r.Partition), r.Gen)
	if err != nil {
		m.env.FailErr(r, err)
		return
	}
	follow.Of(v).Await(ctx, &r.Call, r.Replier)
}
