package routing

import (
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
)

// missed stores the effect for slot i as a hint, on a fallback or else on this node. unreachable means that the
// slot's node was unreachable.
func (w *write) missed(i int, unreachable bool) {
	w.mu.Lock()
	if w.abandoned {
		w.mu.Unlock()
		return
	}
	node, hintNode := w.nodes[i], w.hintNodeFor(i)
	w.state[i], w.hintNode[i], w.unreachable[i] = hinting, hintNode, unreachable
	w.mu.Unlock()
	if hintNode == "" {
		w.hintLocally(i, node)
	} else {
		w.hint(i, node, hintNode)
	}
	w.checkQuorum() // a strict quorum may be lost already
}

// hintNodeFor picks the fallback for slot i: a node with no other copy of this write, so that
// each hint can count towards the quorum. It is called with mu held.
func (w *write) hintNodeFor(i int) ring.NodeID {
	return fallbackFor(w.ring, w.part, w.k, w.nodes[i], func(n ring.NodeID) bool {
		if w.slotOf(n) >= 0 {
			return n != w.nodes[i] // a primary is never a fallback
		}
		return !slices.Contains(w.hintNode[:w.k], n) && w.r.Up(n)
	})
}

// hint sends the effect for node in slot i to hintNode.
func (w *write) hint(i int, node, hintNode ring.NodeID) {
	h := w.fresh
	h.Slot, h.Flags = uint8(i), wire.FlagFallback
	if w.sloppy {
		h.Flags |= wire.FlagCounts
	}
	w.o.ask(hintNode, h, appendHint(nil, node, w.effect), w.hintDeadline(), func(code wire.Code, _ uint64, _ []byte) {
		if code != wire.OK {
			w.hintLocally(i, node)
			return
		}
		w.hintEnds(i, hinted, hintNode)
	})
}

// hintLocally stores the hint for node in slot i on this node. It does not count towards the
// quorum, which already includes this node.
func (w *write) hintLocally(i int, node ring.NodeID) {
	w.r.Local.Dispatch(&wire.Request{
		Op: wire.OpEffect, Service: w.fresh.Service, Partition: w.fresh.Partition, Flags: wire.FlagFallback,
		Gen: w.fresh.Gen, Epoch: w.fresh.Epoch, Effect: w.effect, For: string(node), Deadline: w.hintDeadline(),
		Replier: wire.ReplyFunc(func(code wire.Code, _ uint64, body []byte) {
			if code != wire.OK {
				w.r.Log.Warn("hint not kept", "node", node, "partition", w.part, "err", string(body))
				w.hintEnds(i, failed, "")
				w.r.Local.Suspect(w.part)
				return
			}
			w.hintEnds(i, hinted, "")
		}),
	})
}

// hintEnds records the outcome of a hint, unless the effect was resent to the slot meanwhile.
func (w *write) hintEnds(i int, s slotState, hintNode ring.NodeID) {
	w.mu.Lock()
	if w.state[i] == hinting {
		w.state[i], w.hintNode[i] = s, hintNode
	}
	w.mu.Unlock()
	w.checkQuorum()
}

// hintDeadline is independent of the caller's deadline: the replica needs the hint in any case.
func (w *write) hintDeadline() time.Time { return time.Now().Add(w.r.Timeout) }
