package dataplane

import (
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
)

// hintLocally stores the hint for node in slot i on this node. It does not count towards the
// quorum, which already includes this node.
func (w *write) hintLocally(i int, node ring.NodeID) {
	w.r.local.Dispatch(&wire.Request{
		Op: wire.OpEffect, Service: w.fresh.Service, Partition: w.fresh.Partition, Flags: wire.FlagFallback,
		Gen: w.fresh.Gen, Epoch: w.fresh.Epoch, Effect: w.effect, For: string(node), Deadline: w.hintDeadline(),
		Replier: wire.ReplyFunc(func(code wire.Code, _ uint64, body []byte) {
			if code != wire.OK {
				w.r.log.Warn("hint not kept", "node", node, "partition", w.part, "err", string(body))
				w.hintEnds(i, failed, "")
				w.r.local.Suspect(w.part)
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
	w.checkQuorum()
}

// hintDeadline is independent of the caller's deadline: the replica needs the hint in any case.
func (w *write) hintDeadline() time.Time { return time.Now().Add(w.r.timeout) }
