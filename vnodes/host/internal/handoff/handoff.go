package handoff

import (
	"context"
	"fmt"

	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/journal"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/host/internal/transfer"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// Logs is what a handoff needs of the slots' replicated logs.
type Logs interface {
	// At the source.
	PrepareLeave(ctx context.Context, s *journal.Session, vs []*slot.Vnode) (stay func(), err error)
	SealWhenMovable(ctx context.Context, v *slot.Vnode) error
	Export(v *slot.Vnode, to ring.NodeID) (*journal.LogState, error)
	// At the target of a move or swap, of an add, and of a drop.
	Adopt(svc *service.Service, p ring.Partition, s *journal.LogState) error
	AddVoters(ctx context.Context, services []*service.Service, p ring.Partition, fill func() error) error
	PrepareDrop(ctx context.Context, v *slot.Vnode) error
}

// Hints is what a handoff needs of hinted handoff.
type Hints interface {
	// Awaited reports whether a slot that s moves waits for hints, and whether some are known to exist.
	Awaited(s *journal.Session) (waits, held bool)
	// AskAgain is called when hints for this node have arrived.
	AskAgain()
	// Keep stores hints for another node.
	Keep(svc *service.Service, p ring.Partition, owner ring.NodeID, writes []storage.Write) error
}

// Needs is what the package uses of the rest of the host.
type Needs struct {
	Slots *slot.Table
	Jobs  *transfer.Jobs
	Logs  Logs
	Hints Hints
	// Fill copies the other replicas' records into the slots that the job's session adds.
	Fill func(context.Context, *transfer.Job, []*service.Service) error
}

// Part is the part of a host that moves slots to and from other nodes.
type Part struct {
	*staging
	source *source
	target *target
}

// New returns the part. It does nothing before Resume.
func New(n Needs) *Part {
	e := n.Slots.Env
	sg := newStaging(n.Slots, n.Logs)
	return &Part{
		staging: sg,
		source:  &source{Env: e, Needs: n, cleaner: &cleaner{Env: e, slots: n.Slots, jobs: n.Jobs}},
		target:  &target{Env: e, Needs: n, staging: sg},
	}
}

// Resume restores the sessions that an earlier run has proposed or verified.
func (h *Part) Resume() error {
	notes, err := h.Journal.Sessions()
	if err != nil {
		return fmt.Errorf("read the vnodes' journal: %w", err)
	}
	for _, n := range notes {
		switch p := n.Session.Partition; n.State {
		case journal.NoteProposed:
			// Of several, all but the newest are decided and only wait for their files to be deleted.
			if other, ok := h.slots.Proposal(p); !ok || other.Gen < n.Session.Gen {
				h.slots.SetProposal(n.Session)
			}
		case journal.NoteReady:
			s := newStaged(n.Session)
			s.note = &n
			h.put(s)
		}
	}
	return nil
}

// Schedule starts and cancels jobs to match the installed ring and its sessions.
func (h *Part) Schedule() {
	h.discardEnded()
	h.source.schedule()
	h.source.cleaner.schedule()
}

// Serve serves a stream of OpHandoff.
func (h *Part) Serve(ctx context.Context, in *transfer.Inbound) error {
	return h.target.receive(ctx, in)
}
