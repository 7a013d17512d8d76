package repair

import (
	"context"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/consensus"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/host/internal/transfer"
)

// Logs is what repair needs of the slots' replicated logs.
type Logs interface {
	// CatchesUp reports whether a slot is about to get what it has missed from a leader.
	CatchesUp(service.VnodeID) bool
	// UnappliedBefore lists the partitions whose logs have yet to apply an entry of time t or older.
	UnappliedBefore(t uint64, without ...string) []ring.Partition
	// At the source of a fill, and at the slot that is filled.
	Applied(context.Context, *slot.Vnode) consensus.Mark
	Copied(context.Context, *service.Service, ring.Partition, consensus.Mark)
}

// Staging is what repair needs of the files that handoffs have brought.
type Staging interface {
	// ReadyPartitions lists the partitions whose staged files may become slots.
	ReadyPartitions() []ring.Partition
	// DropStaged deletes the staged files that have failed to become a slot's.
	DropStaged(*service.Service, ring.Partition) error
}

// Needs is what the package uses of the rest of the host.
type Needs struct {
	Slots   *slot.Table
	Jobs    *transfer.Jobs
	Logs    Logs
	Staging Staging
	// Hinted lists the partitions for which this node keeps hints.
	Hinted func(ctx context.Context, without ...string) []ring.Partition
	// ReopenHints starts the fallback for the slot of owner, unless it runs.
	ReopenHints func(svc *service.Service, p ring.Partition, owner ring.NodeID) error
	// Replaced is told of a vnode that has a new file, whose records have not passed its worker.
	Replaced func(*slot.Vnode)
}

// Part is the part of a host that makes replicas complete and equal.
type Part struct {
	*backfill
	*rebuilder
	*comparer
	*antiEntropy
	*losses
}

// New returns the part. It does nothing before Start.
func New(n Needs) *Part {
	e := n.Slots.Env
	ls := &losses{
		Env: e, slots: n.Slots, born: time.Now(), open: make(map[service.VnodeID]*openLoss), holders: make(map[service.VnodeID]bool),
	}
	bf := &backfill{Env: e, Needs: n, due: make(chan struct{}, 1), losses: ls}
	cp := &comparer{
		Env: e, Needs: n, losses: ls, rate: env.FixedThrottle(e.Config.CompareBytes),
		busy: make(map[ring.Partition]bool), last: make(map[ring.Partition]time.Time),
	}
	ae := &antiEntropy{Env: e, slots: n.Slots, comparer: cp, gc: &tombstoneGC{Env: e, Needs: n}, urgent: make(map[ring.Partition]urgency)}
	rb := &rebuilder{Env: e, Needs: n, backfill: bf, antiEntropy: ae, running: make(map[service.VnodeID]*rebuild), resumed: make(chan struct{})}
	return &Part{bf, rb, cp, ae, ls}
}

// Start starts the part's loops, and the rebuilds that Resume has found. A ring has been installed if there is one.
func (rp *Part) Start() {
	rp.rebuilder.startResumed()
	e := rp.backfill.Env
	e.Tasks.Go(rp.backfill.run)
	e.Tasks.Go(rp.rebuilder.run)
	if e.Config.CompareEvery > 0 {
		e.Tasks.Go(rp.runRounds)
		e.Tasks.Go(rp.runUrgent)
	}
}

// Serve serves a stream of OpPull, OpCompare or OpKeeps.
func (rp *Part) Serve(ctx context.Context, in *transfer.Inbound) error {
	switch in.First.Op {
	case wire.OpPull:
		return rp.servePull(ctx, in)
	case wire.OpCompare:
		return rp.comparer.serve(ctx, in)
	}
	return transfer.Answer(ctx, in, rp.gc.serveKeeps)
}

// AfterRestart has this node's slots get what they have missed while it was stopped. It is called once, before the
// first ring is installed.
func (rp *Part) AfterRestart(r *ring.Ring) {
	e := rp.backfill.Env
	slots := rp.backfill.Slots
	rp.compareSoon(sharedPartitions(r, e.Node))
	for _, svc := range e.Services {
		for p := range ring.Partition(r.Q()) {
			if e.Config.Memory && svc.Replicas(r) > 1 && svc.PlacedOn(r, p, e.Node) {
				slots.Update(svc.Slot(p), func(s *slot.State) { s.Emptied = true })
			}
		}
	}
}

// ResumeStale queues the fills of the slots that the journal lists as stale. It is called once, before the first ring is
// installed.
func (rp *Part) ResumeStale(r *ring.Ring) {
	e := rp.backfill.Env
	slots := rp.backfill.Slots
	for _, svc := range e.Services {
		for p := range ring.Partition(r.Q()) {
			if isStale(e.Journal, svc.File(p)) {
				slots.Update(svc.Slot(p), func(s *slot.State) { s.Forced = true })
			}
			if isOld(e.Journal, svc.File(p)) {
				rp.losses.begin(svc.Slot(p))
			}
		}
	}
}
