package slot

import (
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
)

// ConvertedTo is the Policy.Changed that a slot has been converted to since the start.
func (t *Table) ConvertedTo(svc *service.Service, p ring.Partition) ring.Epoch {
	return ring.Epoch(t.cells[svc.Index][p].converted.Load())
}

// SetConverted sets that, and releases the requests that have waited for it.
func (t *Table) SetConverted(svc *service.Service, p ring.Partition, changed ring.Epoch) {
	t.cells[svc.Index][p].converted.Store(uint64(changed))
	t.RefreshGate(svc, p)
}

// converting reports whether r must wait for the slot's conversion.
func (v *Vnode) converting(r *wire.Request) bool {
	policy := &v.env.Rings.Ring().Policy
	if policy.Changed == 0 || r.Op != wire.OpCommand && r.Op != wire.OpRead || v.ID.Fallback != "" {
		return false
	}
	var since ring.Epoch
	switch {
	case policy.Services[v.Service.Name].Falling():
		since = policy.Changed
	case v.Service.Name == v.env.Config.BucketService:
		since = policy.Buckets[r.Call.Bucket].Since
	}
	return v.unconverted(policy, max(since, policy.Promoted))
}

// unconverted reports whether the slot has yet to be converted for the change that was made at epoch since.
func (v *Vnode) unconverted(policy *ring.Policy, since ring.Epoch) bool {
	oldest, pending := policy.Pending[v.env.Node]
	return pending && since >= oldest && since > v.table.ConvertedTo(v.Service, v.ID.Partition)
}

// awaitConversion holds r, unless another replica can serve it. Worker only.
func (v *Vnode) awaitConversion(r *wire.Request) {
	switch {
	case v.env.DiskFull(): // the conversion may have to wait for room
		v.env.Fail(r, wire.NotReadable, "the slot is being converted, and its disk is full")
	case r.Hasty && !r.Exact:
		v.env.Fail(r, wire.NotReadable, "the slot is being converted")
	default:
		v.Hold(r)
	}
}

// Merged reports whether the slot has the imports of a majority, which it may lack for a while after a promotion.
func (v *Vnode) Merged() bool {
	policy := &v.env.Rings.Ring().Policy
	return !v.unconverted(policy, policy.Promoted)
}

var errResizing = wire.Errorf(wire.Busy, "the ring is being resized")

// pausedFor reports whether a resize refuses op. Effects pass until the seal, since their commands have run.
func (v *Vnode) pausedFor(op wire.Op) bool {
	phase := v.env.Rings.Ring().Policy.Split.Phase
	return op == wire.OpCommand && phase >= ring.Paused || op == wire.OpEffect && phase == ring.Sealed
}
