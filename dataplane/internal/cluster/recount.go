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
	var pings []Exchange
	got, deadline := 0, v.Deadline(ctx)
	for _, s := range slots {
		if s.Node == v.Self {
			got++
		} else if v.Up(s.Node) {
			pings = append(pings, Exchange{Node: s.Node})
		}
	}
	if got >= need {
		return nil
	}
	for x := range v.AskAll(ctx, wire.Header{Op: wire.OpPing}, nil, pings, deadline) {
		if v.CatchUp(ctx, x.Epoch, x.Node, deadline); x.Epoch <= v.Rings.Ring().Epoch {
			if got++; got == need {
				return nil
			}
		}
	}
	return wire.Errorf(wire.QuorumNotMet, "%s, while the service gains replicas", NotMet("r", got, need, len(slots)))
}
