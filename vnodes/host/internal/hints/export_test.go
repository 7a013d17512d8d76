package hints

import (
	"context"
	"time"

	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/journal"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/host/internal/transfer"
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

// DeliverReplaced plays a delivery whose fallback has been replaced since it was listed. It begins when ready is closed.
// The result says whether replacing has worked.
func (h *Part) DeliverReplaced(ready <-chan struct{}) (replaced <-chan error) {
	hd := h.witness.delivery
	listed := h.All()[0]
	result := make(chan error, 1)
	step := ring.Step{Kind: transfer.KindHinted, Partition: listed.ID.Partition, From: hd.Node, To: listed.ID.Fallback}
	hd.jobs.Start(deliveryKey(listed.ID), journal.Session{Step: step}, func(ctx context.Context, d *transfer.Job) {
		<-ready
		result <- h.quarantine(listed)
		_ = hd.deliver(ctx, d, listed, transfer.ModeHints) // the next job delivers what is left
	})
	return result
}

// AbandonQuarantine leaves a fallback as a quarantine does that has failed on the disk.
func (h *Part) AbandonQuarantine() { shutDown(h.All()[0]) }
