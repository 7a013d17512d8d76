package hints

import (
	"context"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/host/internal/transfer"
)

// Part is the part of a host that does hinted handoff, in its three roles.
type Part struct {
	*fallbacks
	*waiter
	witness *witness
}

// Open reads the journal's notes of leases. polled is called after each poll of the other members, when this
// node has their ring.
func Open(slots *slot.Table, jobs *transfer.Jobs, polled func()) (*Part, error) {
	e := slots.Env
	notes, err := newHolders(e.Journal)
	if err != nil {
		return nil, err
	}
	fb := &fallbacks{
		Env: e, slots: slots, holders: notes,
		hints: make(map[service.VnodeID]*slot.Vnode), leases: make(map[ring.NodeID]*lease), declined: make(map[service.VnodeID]int),
	}
	hw := &waiter{
		Env: e, slots: slots, holders: notes, polled: polled,
		asking: make(chan struct{}, 1), waits: make(map[service.VnodeID]wait), started: time.Now(),
	}
	hd := &delivery{Env: e, slots: slots, fallbacks: fb, jobs: jobs}
	return &Part{fb, hw, &witness{Env: e, slots: slots, holders: notes, fallbacks: fb, delivery: hd, waiter: hw}}, nil
}

// Start starts the part's loops.
func (h *Part) Start() {
	lw := h.witness
	for _, loop := range []func(){lw.delivery.run, lw.run, lw.learnNotes, lw.waiter.run, lw.waiter.watchPauses} {
		lw.Tasks.Go(loop)
	}
}

// Serve serves a stream of OpHolds or OpHintsFor.
func (h *Part) Serve(ctx context.Context, in *transfer.Inbound) error {
	if in.First.Op == wire.OpHolds {
		return transfer.Answer(ctx, in, h.witness.serveHolds)
	}
	return transfer.Answer(ctx, in, h.witness.serveHintsFor)
}

// Held reports whether some node may hold hints for owner's slot of p, as far as this one has been told.
func (h *Part) Held(owner ring.NodeID, svc *service.Service, p ring.Partition) bool {
	notes := h.witness.holders
	return notes.known.Load() != 0 && notes.names(owner, svc.Name, p)
}

// Counted reports whether holder may keep hints for a slot of p that a quorum has counted, as far as this node has
// been told.
func (h *Part) Counted(holder ring.NodeID, svc *service.Service, p ring.Partition) bool {
	notes := h.witness.holders
	return notes.known.Load() != 0 && notes.counted(holder, svc.Name, p)
}
