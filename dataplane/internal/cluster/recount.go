package cluster

import (
	"context"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
)

// While a service's replica count changes, reads ask only the slots of the lower count (see ring.Count),
// and a majority of those need not overlap a majority of all slots. Two rules keep reads current:
//
//   - A write waits for a quorum of all slots and for one of the readable slots.
//   - When a rise ends, the new slots may acknowledge writes before the old ones hear of it. So a read
//     during a rise first asks a quorum of all slots whether there is a newer ring.

// Rising reports whether a service is gaining replicas in ring g.
func Rising(g *ring.Ring, service string) bool {
	c := g.Policy.Services[service]
	return c.Changing() && !c.Falling()
}

// ConfirmRing returns when this node's ring is as new as those of need of the slots.
func (v *View) ConfirmRing(ctx context.Context, slots []ring.Replica, need int) error {
	deadline := v.Deadline(ctx)
	type answer struct {
		node  ring.NodeID
		epoch ring.Epoch
		err   error
	}
	answers, asked := make(chan answer, len(slots)), 0
	for _, s := range slots {
		switch {
		case s.Node == v.Self:
			answers <- answer{node: s.Node}
		case v.Up(s.Node):
			v.Peers.Send(s.Node, wire.Header{Op: wire.OpPing}, nil, deadline, func(f wire.Frame, err error) {
				answers <- answer{s.Node, ring.Epoch(f.Epoch), err}
			})
		default:
			continue
		}
		asked++
	}
	got := 0
	for ; got < need && asked > 0; asked-- {
		select {
		case a := <-answers: // each comes by the deadline
			if v.CatchUp(ctx, a.epoch, a.node, deadline); a.err == nil && a.epoch <= v.Rings.Ring().Epoch {
				got++
			}
		case <-ctx.Done():
			asked = 0
		}
	}
	if got < need {
		return wire.Errorf(wire.QuorumNotMet, "%s, while the service gains replicas", NotMet("r", got, need, len(slots)))
	}
	return nil
}
