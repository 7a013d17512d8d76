package slot

import (
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/consensus"
)

// Phase says what a vnode does with requests.
//
//	catching ─data complete→ serving ─seal→ sealed ─READY→ proposed ─committed→ gone
//	                            ↑──────unseal─┘                │
//	                            ↑──────────────aborted─────────┘
//
// Two phases are outside this cycle: a recovering vnode waits for hints, and a lost one
// lacks its data.
type Phase uint8

// The phases.
const (
	Serving    Phase = iota
	Catching         // takes effects, answers no command and no read
	Recovering       // takes effects; holds the rest until hints arrive, or fails if they cannot
	Sealed           // holds commands and effects; reads go on
	Proposed         // holds everything: the switch may be committed at any moment
	Gone             // another node serves: MOVED
	Lost             // the data that this node should hold is not here: UNAVAILABLE
)

// Gate is what a vnode checks each request against. A vnode's worker alone
// swaps it, so that a check and what follows it in the worker are one step.
type Gate struct {
	Gen      uint64
	rebuilt  uint64 // requests planned before this gen are STALE
	Phase    Phase
	Reason   string  // why it is lost, or why hints cannot arrive
	Retiring bool    // it is complete, and catching only because the service is giving up this slot
	Voting   *voting // nil for a fallback, and until the ring of gen is installed
}

// TakesWrites reports whether the slot's records may change.
func (g *Gate) TakesWrites() bool {
	return g.Phase == Serving || g.Phase == Catching || g.Phase == Recovering
}

// verdict is what the gate says of a request.
type verdict uint8

const (
	admit  verdict = iota
	hold           // keep it until the phase changes
	behind         // planned with a newer ring: fetch that first
	reject         // answer with the code
)

// check applies the rules of docs/design.md ("The gate") to a request.
func (g *Gate) check(op wire.Op, gen uint64) (verdict, wire.Code) {
	switch {
	case g.Phase == Gone:
		if gen > g.Gen {
			return behind, wire.Behind
		}
		return reject, wire.Moved
	case gen > g.Gen:
		return behind, wire.Behind
	case g.Phase == Lost:
		return reject, wire.Unavailable
	case gen < g.rebuilt:
		return reject, wire.Stale
	}
	switch g.Phase {
	case Catching:
		if op != wire.OpEffect {
			return reject, wire.NotReadable
		}
	case Recovering:
		switch {
		case op == wire.OpEffect:
		case g.Reason != "":
			return reject, wire.Unavailable
		default:
			return hold, 0
		}
	case Sealed:
		if op != wire.OpRead && op != wire.OpCover {
			return hold, 0
		}
	case Proposed:
		return hold, 0
	}
	return admit, 0
}

// admits is check for any request. The log decides on those that concern it, and it waits neither
// for hints nor for a move while there are other voters.
func (g *Gate) admits(r *wire.Request) (verdict, wire.Code) {
	v, code := g.check(r.Op, r.Gen)
	switch {
	case g.Voting == nil, !r.Exact && r.Op != wire.OpConsensus:
	case r.Op == wire.OpConsensus && (v == hold || code == wire.NotReadable),
		r.Op == wire.OpBarrier && g.Retiring && code == wire.NotReadable:
		return admit, 0
	case r.Op == wire.OpRead && r.Call.Stale():
	case v == hold && g.Voting.Voters() > 1:
		return admit, 0
	case v == admit && g.Phase == Sealed && g.Voting.Voters() == 1:
		return hold, 0
	}
	return v, code
}

// SetGate swaps the gate and gives held requests another try. Worker only.
func (v *Vnode) SetGate(g Gate) {
	if g.Phase == Catching {
		v.breaks.Add(1)
	}
	v.gate.Store(&g)
	v.endSoleTerm()
	if l := v.Log(); l != nil {
		l.Configure(&g)
	}
	v.WakeFollowers()
	v.RetryHeld()
}

// RetryHeld gives held requests another try. Worker only.
func (v *Vnode) RetryHeld() {
	held := v.held
	v.held = nil
	for _, r := range held {
		v.handle(r)
	}
}

// Change swaps the phase if it is from, and reports whether it is to now. Worker only.
func (v *Vnode) Change(from, to Phase) bool {
	g := *v.Gate()
	if g.Phase == from {
		g.Phase = to
		v.SetGate(g)
	}
	return g.Phase == to
}

// refreshGate recomputes the gate. A sealed or proposed vnode stays so until its handoff ends,
// unless the ring has moved it: the gate turns proposed before the slot table knows of the
// proposal. Worker only.
func (v *Vnode) refreshGate() {
	g := v.table.Gate(v.Service, v.ID.Partition)
	switch now := v.Gate().Phase; {
	case now == Sealed && g.Phase == Serving, now == Proposed && g.Phase != Gone:
		g.Phase = now
	}
	v.SetGate(g)
}

// Doubt has the vnode recompute its gate before the next request, because hints for the slot may exist.
func (v *Vnode) Doubt() { v.doubts.Add(1) }

// doubted reports whether the gate is out of date because hints for the slot may exist.
func (v *Vnode) doubted() bool { return v.doubts.Load() != v.applied.Load() }

// applyDoubts recomputes the gate if it is doubted. The vnode stays doubted until that is done;
// a doubt raised meanwhile is handled by the next call. Worker only.
func (v *Vnode) applyDoubts() {
	if doubts := v.doubts.Load(); doubts != v.applied.Load() {
		v.refreshGate()
		v.applied.Store(doubts)
	}
}

// Hold keeps r until the gate changes or r's deadline passes. Worker only.
func (v *Vnode) Hold(r *wire.Request) {
	if len(v.held) >= heldMax {
		v.env.Fail(r, wire.Overload, "too many requests wait for the partition to move")
		return
	}
	v.held = append(v.held, r)
	v.wakeAt(r.Deadline)
}

// wakeAt has the worker look at what it holds at t, if that is not zero. Worker only.
func (v *Vnode) wakeAt(t time.Time) {
	if t.IsZero() || !v.expires.IsZero() && !t.Before(v.expires) {
		return
	}
	v.expires = t
	wait := max(time.Until(t), time.Millisecond)
	if v.expiry == nil {
		v.expiry = time.AfterFunc(wait, func() { v.Post((*Vnode).expire) })
		return
	}
	v.expiry.Reset(wait)
}

// expire answers the held requests whose deadline has passed. Worker only.
func (v *Vnode) expire() {
	held := v.held
	v.held, v.expires = nil, time.Time{}
	for _, r := range held {
		if v.Late(r) {
			v.env.Fail(r, wire.Deadline, "the partition was about to move or had no leader, and the deadline passed")
			continue
		}
		v.held = append(v.held, r)
		v.wakeAt(r.Deadline)
	}
}

// Late reports whether r's deadline has passed, by the monotonic clock.
func (v *Vnode) Late(r *wire.Request) bool {
	return !r.Deadline.IsZero() && time.Until(r.Deadline) <= 0
}

// answerHeld refuses what is held: the worker ends.
func (v *Vnode) answerHeld() {
	if v.expiry != nil {
		v.expiry.Stop()
	}
	for _, r := range v.held {
		v.env.Fail(r, wire.ShuttingDown, "the node is stopping")
	}
	v.held = nil
}

// voting is the part of a gate that concerns the slot's log.
type voting struct {
	consensus.Config
	Sole bool // the service has one replica, so its requests bypass the log
}
