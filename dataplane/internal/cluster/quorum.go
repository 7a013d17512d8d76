package cluster

import (
	"context"
	"fmt"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
)

// Quorum is how many of k slots must answer for q. Symbolic values are taken over
// k; a number greater than k is returned as it is, and cannot be met.
func Quorum(q wire.Quorum, k int) int {
	switch q {
	case wire.QuorumDefault, wire.QuorumMajority:
		return ring.Majority(k)
	case wire.QuorumAll:
		return k
	}
	return int(q)
}

// PrimaryQuorum is Quorum for PR and PW, whose default asks for nothing.
func PrimaryQuorum(q wire.Quorum, k int) int {
	if q == wire.QuorumDefault {
		return 0
	}
	return Quorum(q, k)
}

// CoverQuorum is how many of a partition's k slots a coverage query reads: enough to see every
// write that a majority acknowledged, n-W+1.
func CoverQuorum(q wire.Quorum, k int) int {
	if q == wire.QuorumDefault || q == wire.QuorumMajority {
		return k - ring.Majority(k) + 1
	}
	return Quorum(q, k)
}

// TooMany says that more slots were asked for than there are. name is r, w, pr or pw.
func TooMany(name string, asked, k int) []byte {
	return fmt.Appendf(nil, "%s=%d"+wire.CannotBeMet+"asked %d of %s", name, asked, asked, slotCount(k))
}

// NotMet says how far a quorum was met. name is r, w, pr or pw.
func NotMet(name string, reached, need, k int) []byte {
	return fmt.Appendf(nil, "%s=%d not met: reached %d of %d (%s)", name, need, reached, need, slotCount(k))
}

// slotCount names a number of slots.
func slotCount(k int) string {
	if k == 1 {
		return "1 slot"
	}
	return fmt.Sprintf("%d slots", k)
}

// SlotIndex returns the index of node in slots, or -1.
func SlotIndex(slots []ring.Replica, node ring.NodeID) int {
	for i := range slots {
		if slots[i].Node == node {
			return i
		}
	}
	return -1
}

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
	got := 0
	deadline := v.Deadline(ctx)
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
		v.CatchUp(ctx, x.Epoch, x.Node, deadline)
		if x.Epoch <= v.Rings.Ring().Epoch {
			got++
			if got == need {
				return nil
			}
		}
	}
	return wire.Errorf(wire.QuorumNotMet, "%s, while the service gains replicas", NotMet("r", got, need, len(slots)))
}
