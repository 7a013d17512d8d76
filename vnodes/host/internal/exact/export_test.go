package exact

import (
	"context"
	"slices"
	"time"

	"github.com/ringcore/ringcore/internal/admission"
	"github.com/ringcore/ringcore/internal/leaders"
	"github.com/ringcore/ringcore/internal/pressure"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/consensus"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/host/internal/slotstore"
	"github.com/ringcore/ringcore/vnodes/host/internal/transfer"
)

// Elect has v's replica campaign as after a hand-over, when no request waits for it, and returns once it is ready.
func Elect(ctx context.Context, v *slot.Vnode) error {
	g := groupOf(v)
	g.advance(func() { g.core.Campaign(g.uptime()) })
	return g.await(ctx, g.core.Ready)
}

// SendRecords sends the records of a snapshot.
func SendRecords(e *env.Env, v *slot.Vnode, in *transfer.Inbound, after uint64) error {
	return (&group{Env: e, set: newGroups(e), v: v, core: consensus.New(e.Node, consensus.State{}, 0)}).sendRecords(in, after, nil)
}

// bareVnode has no worker, so its turn is always free.
func bareVnode() *slot.Vnode {
	return &slot.Vnode{Service: new(service.Service), Store: new(slotstore.Store)}
}

// newTestGroup returns the group of a serving slot that nodes a, b and c replicate, without a vnode behind it.
func newTestGroup(self ring.NodeID, up, mutual []ring.NodeID) *group {
	e := &env.Env{Node: self, Now: time.Now, Faults: new(env.Faults), Valve: new(pressure.Valve), Config: env.Config{
		Up:       func(id ring.NodeID) bool { return slices.Contains(up, id) },
		Mutual:   func(id ring.NodeID) bool { return slices.Contains(mutual, id) },
		OneWay:   func(ring.NodeID) bool { return false },
		Avoided:  func(ring.NodeID) bool { return false },
		Draining: func() bool { return false },

		PeerDraining: func(ring.NodeID) bool { return false },
		LeaderOrder:  func() *leaders.Order { return nil },
	}}
	g := &group{Env: e, set: newGroups(e), v: bareVnode(), core: consensus.New(self, consensus.State{}, 0)}
	g.v.TryTurn(func(v slot.Turn) { v.SetGate(slot.Gate{Phase: admission.Serving}) })
	g.core.Configure(consensus.Config{Gen: 1, Members: []ring.Replica{{Node: "a"}, {Node: "b"}, {Node: "c"}}})
	return g
}

var everybody = []ring.NodeID{"a", "b", "c"}

// Ticks counts the ticks of all groups of a node.
func Ticks(slots *slot.Table) int64 { return slots.Logs.(*Groups).counts.ticks.Load() }

// OpenBarrier opens a slot's group as a transfer does, and returns a function that asks it for a barrier.
func OpenBarrier(ctx context.Context, slots *slot.Table, svc *service.Service, p ring.Partition) (func() error, error) {
	g, err := slots.Logs.(*Groups).openGroup(ctx, svc, p)
	return func() error {
		_, err := g.barrier(ctx, keepAsking)
		return err
	}, err
}
