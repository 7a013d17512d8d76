package hints

import (
	"time"

	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
)

const Tick = tick

type HolderNote = holderNote

// Pause makes it look as if the node had not run for a while, until the next beat or request. No beat comes between before and that.
func (h *Part) Pause(before func()) {
	h.beatMu.Lock()
	defer h.beatMu.Unlock()
	before()
	h.beaten.Store(int64(time.Since(h.started) - 2*absentAfter))
}

func (h *Part) UpBefore() int32                     { return h.upBefore.Load() }
func (h *Part) AwaitLease(id service.VnodeID) error { return h.awaitLease(id) }
func (h *Part) Owners() []ring.NodeID               { return h.witness.holders.owners() }
func (h *Part) IsNewcomer() bool                    { return h.witness.holders.isNewcomer() }

func (h *Part) PutNote(owner, holder ring.NodeID, n *holderNote) error {
	return h.witness.holders.put(owner, holder, n)
}
