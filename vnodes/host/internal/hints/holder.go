package hints

import (
	"context"
	"errors"
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/admission"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// fallbacks owns the vnodes that keep hints for other nodes, and the leases that allow
// them to. One lock covers both, because no such vnode may exist without its lease.
type fallbacks struct {
	*env.Env
	holders *holders
	slots   *slot.Table
	retired atomic.Bool // see Retire

	mu       sync.Mutex // never held while waiting for a worker or the network
	hints    map[service.VnodeID]*slot.Vnode
	leases   map[ring.NodeID]*lease  // by owner
	declined map[service.VnodeID]int // how often a node has refused to take these hints over; selects the next one to ask
}

// Retire stops taking hints, because this node is about to leave.
func (fb *fallbacks) Retire() { fb.retired.Store(true) }

// Get returns the fallback for id, nil if there is none.
func (fb *fallbacks) Get(id service.VnodeID) *slot.Vnode {
	fb.mu.Lock()
	defer fb.mu.Unlock()
	return fb.hints[id]
}

// All lists the fallbacks.
func (fb *fallbacks) All() []*slot.Vnode {
	fb.mu.Lock()
	defer fb.mu.Unlock()
	return slices.Collect(maps.Values(fb.hints))
}

// Dispatch hands r to its fallback. If that needs a lease first, r is dispatched from the start once it is taken.
func (fb *fallbacks) Dispatch(svc *service.Service, r *wire.Request) {
	r.Gen = 0 // hints belong to the slot, whatever the ring
	v, err := fb.forRequest(svc, r)
	if err == nil {
		v.Dispatch(r)
		return
	}
	if !errors.Is(err, errNoLease) {
		fb.FailErr(r, err)
		return
	}
	id := service.VnodeID{Service: svc.ID, Partition: ring.Partition(r.Partition), Fallback: ring.NodeID(r.For)}
	kind := exclusiveLease
	if r.Op == wire.OpEffect {
		kind = sharedLease
	}
	fb.requestLease(id, leaseRequest{kind: kind, counts: r.Flags&wire.FlagCounts != 0, done: func(err error) {
		switch {
		case err != nil:
			fb.FailErr(r, err)
		case !r.Deadline.IsZero() && !time.Now().Before(r.Deadline): // rivals may keep taking the lease
			fb.Fail(r, wire.Deadline, "the deadline passed before this node could stand in")
		default:
			fb.slots.Dispatch(r)
		}
	}})
}

// forRequest returns the fallback that r is for, or errNoLease if r needs a lease that this
// node lacks. With one replica, reads and commands need an exclusive one.
func (fb *fallbacks) forRequest(svc *service.Service, r *wire.Request) (*slot.Vnode, error) {
	p := ring.Partition(r.Partition)
	owner := ring.NodeID(r.For)
	now := fb.Rings.Ring()
	sole := svc.Replicas(now) == 1 && (r.Op == wire.OpRead || r.Op == wire.OpCommand)
	if sole && ring.Epoch(r.Epoch) < now.Epoch && !svc.PlacedOn(now, p, owner) {
		return nil, wire.Errorf(wire.Stale, "partition %d has another owner now", p)
	}
	v, err := fb.open(svc, p, owner, r.Op != wire.OpRead)
	if err != nil {
		return nil, err
	}
	id := service.VnodeID{Service: svc.ID, Partition: p, Fallback: owner}
	switch {
	case v == nil && (!sole || !fb.holders.names(owner, svc.Name, p)):
		return nil, slot.ErrPartial // nobody holds anything
	case sole && !fb.isExclusive(id), r.Flags&wire.FlagCounts != 0 && !fb.counts(id):
		return nil, errNoLease
	case v == nil:
		return nil, slot.ErrPartial
	}
	return v, nil
}

// open returns the fallback for node's slot of p; nil if there is none and create is false.
// Creating one without a lease fails with errNoLease.
func (fb *fallbacks) open(svc *service.Service, p ring.Partition, node ring.NodeID, create bool) (*slot.Vnode, error) {
	fb.mu.Lock()
	defer fb.mu.Unlock()
	id := service.VnodeID{Service: svc.ID, Partition: p, Fallback: node}
	if v := fb.hints[id]; v != nil {
		return v, nil
	}
	if !create {
		return nil, nil
	}
	if !fb.IsOtherNode(node) {
		return nil, wire.Errorf(wire.BadRequest, "a fallback needs another node to stand in for, not %q", node)
	}
	if fb.retired.Load() {
		return nil, wire.Errorf(wire.Unavailable, "this node is leaving and keeps nothing for others")
	}
	if fb.Ctx.Err() != nil {
		return nil, wire.Errorf(wire.ShuttingDown, "the node is stopping")
	}
	if c := fb.leases[node]; c == nil || !holdsSlot(c, id) {
		return nil, errNoLease
	}
	v := fb.slots.StartFallback(svc, id, func() *slot.Vnode { return fb.Get(id) })
	fb.hints[id] = v
	return v, nil
}

// Reopen opens hints that an earlier run has left, under the lease that it had.
func (fb *fallbacks) Reopen(svc *service.Service, p ring.Partition, owner ring.NodeID) error {
	n := fb.holders.note(owner, fb.Node)
	counted := n != nil && slices.Contains(n.Counted[svc.Name], p)
	fb.mu.Lock()
	fb.leaseOf(owner).held[service.VnodeID{Service: svc.ID, Partition: p, Fallback: owner}] = counted
	fb.mu.Unlock()
	_, err := fb.open(svc, p, owner, true)
	return err
}

// Keep durably merges hints for node's slot of p that another holder hands over. With several
// replicas a quorum may have counted them.
func (fb *fallbacks) Keep(svc *service.Service, p ring.Partition, node ring.NodeID, writes []storage.Write) error {
	id := service.VnodeID{Service: svc.ID, Partition: p, Fallback: node}
	v, err := fb.open(svc, p, node, true)
	if errors.Is(err, errNoLease) || err == nil && svc.Replicas(fb.Rings.Ring()) > 1 && !fb.counts(id) {
		if err := fb.awaitLease(id); err != nil {
			return err
		}
		v, err = fb.open(svc, p, node, true)
	}
	if err != nil {
		return err
	}
	return v.MergeFrom(slot.FromHints, writes)
}

// dropIfUnchanged deletes a fallback if its digest is still before. It stays listed until its
// file is gone, so that a new one never finds the old file.
func (fb *fallbacks) dropIfUnchanged(v *slot.Vnode, before storage.Digest) bool {
	same := false
	v.Do(func(v slot.Turn) {
		same = v.Store.Digest() == before
		if same {
			v.SetGate(slot.Gate{Phase: admission.Gone, Gen: math.MaxUint64}) // what comes now is answered MOVED and planned anew
		}
	})
	if !same {
		return false
	}
	v.Stop()
	if err := v.Store.Drop(); err != nil {
		fb.Log.Warn("hint file not removed", "service", v.Service.Name, "partition", v.ID.Partition, "err", err)
	}
	fb.mu.Lock()
	delete(fb.hints, v.ID)
	delete(fb.declined, v.ID)
	fb.leaseOf(v.ID.Fallback).release(v.ID)
	fb.mu.Unlock()
	return true
}

// ListStores answers OpHintStores: the service's hint stores that are readable and not empty.
func (fb *fallbacks) ListStores(svc *service.Service) []byte {
	var list []byte
	for _, v := range fb.All() {
		if v.Service == svc && v.Check() == nil && v.Store.Digest().Records > 0 {
			list = wire.AppendHintStore(list, &wire.HintStore{Partition: uint16(v.ID.Partition), For: string(v.ID.Fallback)})
		}
	}
	return list
}

// KeptPartitions lists the partitions for which this node has hints, or cannot tell before ctx ends. It passes over
// the services in without.
func (fb *fallbacks) KeptPartitions(ctx context.Context, without ...string) (all []ring.Partition) {
	for _, v := range fb.All() {
		if slices.Contains(without, v.Service.Name) {
			continue
		}
		queued := v.HasCommands()
		err := v.Idle(ctx) // behind all else that is queued
		if queued || err != nil || v.Check() != nil || fb.Faults.Has(v.Store.Name) || v.Store.Digest().Records > 0 {
			all = append(all, v.ID.Partition)
		}
	}
	return all
}

// holdingsFor answers OpHintsFor.
func (fb *fallbacks) holdingsFor(owner ring.NodeID) holdings {
	known := holdings{Newcomer: fb.holders.isNewcomer()} // read before the notes, which only get more complete
	if owner == "" {
		known.All = fb.holders.all()
		return known
	}
	known.Notes = fb.holders.of(owner)
	for name, partitions := range fb.idleLease(owner).Slots {
		for _, p := range partitions {
			known.Held = append(known.Held, heldHint{Service: name, Partition: p, Damaged: true})
		}
		known.Idle = append(known.Idle, name)
	}
	fb.mu.Lock()
	defer fb.mu.Unlock()
	c := fb.leases[owner]
	if c == nil {
		return known
	}
	for id := range c.held {
		v := fb.hints[id]
		damaged := v != nil && (v.Check() != nil || fb.Faults.Has(v.Store.Name))
		known.Held = append(known.Held, heldHint{Service: fb.Services[id.Service].Name, Partition: id.Partition, Damaged: damaged})
	}
	return known
}

// Idle reports whether this node keeps no hints, and has withdrawn all its leases.
func (fb *fallbacks) Idle() bool {
	fb.mu.Lock()
	defer fb.mu.Unlock()
	for _, c := range fb.leases {
		if len(c.held) > 0 || c.running || c.shrunk {
			return false
		}
	}
	return len(fb.hints) == 0
}
