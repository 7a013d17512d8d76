package routing

import (
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
)

// A fallback stands in for a node that is down. With one replica it serves what it
// holds; with several it keeps the effects that the slot misses, its hints.

// appendHint appends the body of an OpEffect with FlagFallback to dst.
//
//	u8 len, for | rest: effect
func appendHint(dst []byte, node ring.NodeID, effect []byte) []byte {
	dst = append(dst, byte(len(node)))
	dst = append(dst, node...)
	return append(dst, effect...)
}

// parseHint undoes appendHint; effect shares b's memory.
func parseHint(b []byte) (node string, effect []byte, err error) {
	if len(b) < 1 || len(b) < 1+int(b[0]) || b[0] == 0 {
		return "", nil, wire.ErrBody
	}
	n := int(b[0])
	return string(b[1 : 1+n]), b[1+n:], nil
}

// fallbackFor is the node that stands in for node in a slot of p's first k, given
// which nodes are up; empty if every up node has a slot itself.
func fallbackFor(g *ring.Ring, p ring.Partition, k int, node ring.NodeID, up func(ring.NodeID) bool) ring.NodeID {
	for _, t := range g.PreferencesOf(p, k, up).Targets {
		if t.Fallback && t.For == node {
			return t.Node
		}
	}
	return ""
}

// askFallback forwards an operation of a single-replica service to the owner's fallback. It
// returns false if there is none or that is not allowed, as for a command that is not blind: it
// needs the owner's data.
func (o *operation) askFallback() bool {
	if o.info.N != 1 || o.askedFallback || o.noHop() || !o.repeatable() || o.call.Flags&wire.CallStrict != 0 {
		return false
	}
	owner := o.slots[0].Node
	node := fallbackFor(o.ring, o.part, 1, owner, func(n ring.NodeID) bool { return n != owner && o.r.Up(n) })
	if owner == o.r.Self || node == "" {
		return false
	}
	o.askedFallback = true
	call := o.call
	call.For = string(owner)
	if node == o.r.Self {
		o.runAsFallback(call)
	} else {
		o.send(node, wire.FlagFallback, wire.AppendCall(nil, &call), o.answered)
	}
	return true
}

// serveAsFallback handles an operation sent to this node as the owner's fallback.
func (o *operation) serveAsFallback() {
	owner := ring.NodeID(o.call.For)
	switch {
	case o.slots[0].Node != owner && o.epoch > o.ring.Epoch:
		o.decline(-1)
	case o.slots[0].Node != owner || o.info.N != 1:
		o.finish(wire.Moved, message("node %s does not own partition %d alone", owner, o.part))
	case o.r.Reachable(owner):
		// Without a connection, this node goes by gossip, which takes seconds to notice a crash. A ping that fails
		// marks the owner down in time for the caller's next try.
		o.r.Peers.Send(owner, wire.Header{Op: wire.OpPing}, nil, o.deadline, func(wire.Frame, error) {})
		o.finish(wire.OwnerUp, message("node %s can be reached from its fallback", owner))
	default:
		o.runAsFallback(o.call)
	}
}

// runAsFallback runs the operation on what this node holds for the owner, call.For.
func (o *operation) runAsFallback(call wire.Call) {
	o.dispatch(&wire.Request{
		Op: o.vnodeOp(), Service: o.service, Partition: uint16(o.part), Flags: wire.FlagFallback,
		Gen: uint64(o.ring.Gen(o.part)), Epoch: uint64(o.ring.Epoch),
		Call: call, For: call.For, Deadline: o.deadline, Caller: o,
		Replier: wire.ReplyFunc(func(code wire.Code, epoch uint64, body []byte) {
			if o.noHop() {
				o.finish(code, body)
				return
			}
			o.answered(o.r.Self, code, epoch, body)
		}),
	})
}

// missed stores the effect for slot i as a hint, on a fallback or else on this node. unreachable means that the
// slot's node was unreachable.
func (w *write) missed(i int, unreachable bool) {
	w.mu.Lock()
	if w.phase == writeAbandoned {
		w.mu.Unlock()
		return
	}
	node := w.nodes[i]
	hintNode := w.hintNodeFor(i)
	w.state[i] = hinting
	w.hintNode[i] = hintNode
	w.unreachable[i] = unreachable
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
	h.Slot = uint8(i)
	h.Flags = wire.FlagFallback
	if w.sloppy {
		h.Flags |= wire.FlagCounts
	}
	w.o.ask(hintNode, h, appendHint(nil, node, w.effect), w.hintDeadline(), func(f wire.Frame, err error) {
		if err != nil || f.Code != wire.OK {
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
		w.state[i] = s
		w.hintNode[i] = hintNode
	}
	w.mu.Unlock()
	w.checkQuorum()
}

// hintDeadline is independent of the caller's deadline: the replica needs the hint in any case.
func (w *write) hintDeadline() time.Time { return time.Now().Add(w.r.RequestTimeout()) }
