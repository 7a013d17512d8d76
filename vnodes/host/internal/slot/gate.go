package slot

import (
	"errors"

	"github.com/ringcore/ringcore/internal/admission"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/consensus"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
)

// Gate has the facts of admission that belong to one slot. A vnode's worker alone swaps it, so that a verdict and
// what follows it in the worker are one step.
type Gate struct {
	Gen      uint64
	rebuilt  uint64 // requests that were planned before this gen are stale
	Phase    admission.Phase
	Reason   string // why it is lost or stranded
	Unproven bool   // as in State
	voters   admission.Voters
	Voting   *voting // nil for a fallback, and until the ring of gen is installed
}

// voting is the part of a gate that concerns the slot's log.
type voting struct {
	consensus.Config
	Sole bool // the service has one replica, so its requests bypass the log
}

func (g *Gate) sole() bool { return g.Voting != nil && g.Voting.Sole }

// sole reports whether the slot is the only replica. It goes by the gate, which admitted the running
// request: the ring may be newer.
func (v *Vnode) sole() bool { return v.Gate().sole() }

// TakesCopy reports whether the slot answers no reads, and may get a new file with the records of other replicas.
func (g *Gate) TakesCopy() bool {
	return g.Phase == admission.Catching || g.Phase == admission.Retiring
}

// RefreshGate makes the slot's vnode, if it is open, recompute its gate.
func (t *Table) RefreshGate(svc *service.Service, p ring.Partition) {
	if v := t.Get(svc, p); v != nil {
		v.Post(Turn.refreshGate)
	}
}

// Gate is the gate that the installed ring and the slot's state call for.
func (t *Table) Gate(svc *service.Service, p ring.Partition) Gate {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.gateLocked(svc, t.installed, p)
}

func (t *Table) gateLocked(svc *service.Service, r *ring.Ring, p ring.Partition) Gate {
	a := &r.Assignments[p]
	g := Gate{Gen: uint64(a.Gen), rebuilt: uint64(a.Rebuilt), voters: admission.OneVoter}
	g.Voting = &voting{
		Config: consensus.Config{Gen: g.Gen, Forced: uint64(a.Forced), Members: svc.Members(r, p), Shrinking: svc.Count(r).Next > 0},
		Sole:   svc.Replicas(r) == 1,
	}
	if g.Voting.Voters() > 1 {
		g.voters = admission.SeveralVoters
	}
	s := t.states[svc.Slot(p)]
	g.Unproven = s.Unproven
	session, proposes := t.proposals[p]
	proposes = proposes && session.Moves(svc.Replicas(r))
	switch place := r.Place(p, t.Node); {
	case !svc.PlacedOn(r, p, t.Node):
		g.Phase = admission.Gone
	case s.Lost != "":
		g.Phase = admission.Lost
		g.Reason = s.Lost
	case proposes:
		g.Phase = admission.Proposed
	case a.Replicas[place].CatchingUp || s.Emptied || s.Forced || s.Stage.Rebuilding():
		g.Phase = admission.Catching
	case place >= svc.Staying(r):
		g.Phase = admission.Retiring
	case s.Waits && s.Why != "":
		g.Phase = admission.Stranded
		g.Reason = s.Why
	case s.Waits:
		g.Phase = admission.Recovering
	}
	return g
}

// SetGate swaps the gate and gives held requests another try.
func (v Turn) SetGate(g Gate) {
	old := v.gate.Swap(&g)
	switch wasSole := old != nil && old.sole(); {
	case g.Phase == admission.Gone:
		v.ceaseToLead(Loss{Cause: NotServed})
	case g.Phase == admission.Lost:
		v.ceaseToLead(Loss{Cause: StorageFailed, Err: errors.New(g.Reason)})
	case wasSole && !g.sole():
		v.ceaseToLead(Loss{Cause: ReplicasChanged})
	}
	if l := v.Log(); l != nil {
		l.Configure(v, &g)
	}
	v.observers.gateChanged(&g)
	v.RetryHeld()
}

// Change swaps the phase if it is from, and reports whether it is to now.
func (v Turn) Change(from, to admission.Phase) bool {
	g := *v.Gate()
	if g.Phase == from {
		g.Phase = to
		v.SetGate(g)
	}
	return g.Phase == to
}

// withoutFile returns the gate of a slot whose file is taken away, which fails a handoff that has sealed it. ok is
// false if that handoff may be committed already.
func (g *Gate) withoutFile() (next Gate, ok bool) {
	next = *g
	next.Phase = admission.Catching
	return next, g.Phase != admission.Proposed
}

// refreshGate recomputes the gate. A sealed or proposed vnode stays so until its handoff ends,
// unless the ring has moved it: the gate turns proposed before the slot table knows of the
// proposal.
func (v Turn) refreshGate() {
	g := v.table.Gate(v.Service, v.ID.Partition)
	switch now := v.Gate().Phase; {
	case now == admission.Sealed && g.Phase == admission.Serving, now == admission.Proposed && g.Phase != admission.Gone:
		g.Phase = now
	}
	v.SetGate(g)
}

// Doubt has the vnode recompute its gate before the next request, because hints for the slot may exist.
func (v *Vnode) Doubt() { v.doubts.Add(1) }

// doubted reports whether the gate is out of date because hints for the slot may exist.
func (v *Vnode) doubted() bool { return v.doubts.Load() != v.applied.Load() }

// applyDoubts recomputes the gate if it is doubted. The vnode stays doubted until that is done;
// a doubt raised meanwhile is handled by the next call.
func (v Turn) applyDoubts() {
	if doubts := v.doubts.Load(); doubts != v.applied.Load() {
		v.refreshGate()
		v.applied.Store(doubts)
	}
}
