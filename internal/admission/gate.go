package admission

import "github.com/ringcore/ringcore/dataplane/wire"

// Phase is the state of a slot's gate.
//
//	catching ─data complete→ serving ─seal→ sealed ─READY→ proposed ─committed→ gone
//	                            ↑──────unseal─┘                │
//	                            ↑──────────────aborted─────────┘
//
// The other phases interrupt serving.
type Phase uint8

// The phases.
const (
	Serving    Phase = iota
	Catching         // it is being filled from the other replicas
	Retiring         // it is complete, but its service is lowering the replica count and gives it up
	Recovering       // it waits for hints
	Stranded         // it is the only replica, and waits for hints that cannot arrive now
	Sealed           // a handoff sends its last writes
	Proposed         // the handoff may be committed at any moment
	Gone             // another node serves it
	Lost             // the data that this node should hold is not here
)

// Voters says how many replicas vote in the slot's log.
type Voters uint8

// The numbers of voters.
const (
	NoLog Voters = iota // the vnode is a fallback, or the ring that gives it the slot is not installed yet
	OneVoter
	SeveralVoters
)

// Plan says how the gen that a request was planned with compares to the slot's.
type Plan uint8

// The results of that comparison.
const (
	PlanValid    Plan = iota
	PlanNewer         // this node has yet to learn of it
	PlanOutdated      // the partition's replicas have been rebuilt since
)

func byGate(f *Facts, r Request) Verdict {
	switch {
	case f.Plan == PlanNewer:
		return Verdict{Action: FetchRing}
	case f.Phase == Gone:
		return whenGone(r)
	case f.Phase == Lost:
		return whenLost(f, r)
	case f.Plan == PlanOutdated:
		return refuse(wire.Stale, "")
	}
	switch f.Phase {
	case Catching, Retiring:
		return whenUnreadable(f, r)
	case Recovering, Stranded:
		return whenAwaitingHints(f, r)
	case Sealed:
		return whenSealed(f, r)
	case Proposed:
		return whenProposed(f, r)
	}
	return Verdict{}
}

func whenGone(r Request) Verdict {
	if r.is(queued | scans | ExactCover | ReadResult | Merge | Pull) {
		return refuse(wire.Moved, "")
	}
	return notServing(r)
}

func whenLost(f *Facts, r Request) Verdict {
	switch {
	case r.is(queued | scans | Merge):
		return refuse(wire.Unavailable, f.Reason)
	case r.is(Pull | compares): // they go on with the other replicas
		return refuse(wire.NotReadable, "this replica has lost its data: "+f.Reason)
	}
	return notServing(r)
}

func whenUnreadable(f *Facts, r Request) Verdict {
	switch {
	case r.is(Effect | Vote), r.Kind == Consensus && f.Voters != NoLog:
		return Verdict{}
	case f.Phase == Retiring && (r.is(Collect|Lead) || r.Kind == Barrier && f.Voters != NoLog):
		return Verdict{} // it may have writes that the slots which stay still need
	case r.is(queued | scans):
		return refuse(wire.NotReadable, "")
	}
	return notServing(r)
}

func whenAwaitingHints(f *Facts, r Request) Verdict {
	switch {
	case r.Kind == Compare:
		return notServing(r)
	case !r.is(queued&^Effect | scans):
		return Verdict{}
	case f.Phase == Stranded:
		return refuse(wire.Unavailable, f.Reason)
	case r.is(scans):
		return refuse(wire.Unavailable, waitsForHints)
	case r.goesElsewhere():
		return refuse(wire.NotReadable, waitsForHints)
	}
	return waitOrLeaveToLog(f, r)
}

func whenSealed(f *Facts, r Request) Verdict {
	switch {
	case r.Kind == Read && r.Exact && f.Voters == OneVoter: // a sealed slot does not lead, and no other can
		return Verdict{Action: Wait}
	case r.is(queries | Collect | Confirm):
		return Verdict{}
	case r.is(queued):
		return waitOrLeaveToLog(f, r)
	case r.Kind == Merge: // the handoff would miss these records
		return refuse(wire.Unavailable, aboutToMove)
	}
	return notServing(r)
}

// whenProposed lets nothing be read either, since the next owner may be taking writes already.
func whenProposed(f *Facts, r Request) Verdict {
	switch {
	case r.is(queued):
		return waitOrLeaveToLog(f, r)
	case r.is(scans):
		return refuse(wire.Unavailable, aboutToMove)
	case r.is(ReadResult | Merge | Pull):
		return refuse(wire.Moved, "")
	}
	return notServing(r)
}

// waitOrLeaveToLog holds r, unless it is for the log and that can answer it. Exact writes leave no hints, and a slot
// that moves names another voter as the leader.
func waitOrLeaveToLog(f *Facts, r Request) Verdict {
	switch {
	case r.Kind == Consensus && f.Voters != NoLog:
		return Verdict{}
	case r.Exact && r.Kind != StaleRead && f.Voters == SeveralVoters:
		return Verdict{}
	}
	return Verdict{Action: Wait}
}

// notServing stops what needs a serving slot, where the phase has no rule of its own for it.
func notServing(r Request) Verdict {
	switch {
	case r.is(compares):
		return refuse(wire.NotReadable, "this replica does not serve now")
	case r.Kind == Confirm:
		return refuse(wire.Unavailable, "this replica does not serve yet")
	case r.is(Lead | Vote):
		return Verdict{Action: Wait}
	}
	return Verdict{}
}

const (
	aboutToMove   = "the partition is about to move"
	waitsForHints = "the slot waits for what others have taken for it"
)
