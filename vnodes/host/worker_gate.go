package host

import (
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// phase says what a vnode does with requests.
//
//	catching ─data complete→ serving ─seal→ sealed ─READY→ proposed ─committed→ gone
//	                            ↑──────unseal─┘                │
//	                            ↑──────────────aborted─────────┘
//
// Two phases are outside this cycle: a recovering vnode waits for hints, and a lost one
// lacks its data.
type phase uint8

const (
	serving    phase = iota
	catching         // takes effects, answers no command and no read
	recovering       // takes effects; holds the rest until hints arrive, or fails if they cannot
	sealed           // holds commands and effects; reads go on
	proposed         // holds everything: the switch may be committed at any moment
	gone             // another node serves: MOVED
	lost             // the data that this node should hold is not here: UNAVAILABLE
)

// gate is what a vnode checks each request against. A vnode's worker alone
// swaps it, so that a check and what follows it in the worker are one step.
type gate struct {
	gen      uint64
	rebuilt  uint64 // requests planned before this gen are STALE
	phase    phase
	reason   string  // why it is lost, or why hints cannot arrive
	retiring bool    // it is complete, and catching only because the service is giving up this slot
	voting   *voting // nil for a fallback, and until the ring of gen is installed
}

// takesWrites reports whether the slot's records may change.
func (g *gate) takesWrites() bool {
	return g.phase == serving || g.phase == catching || g.phase == recovering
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
func (g *gate) check(op wire.Op, gen uint64) (verdict, wire.Code) {
	switch {
	case g.phase == gone:
		if gen > g.gen {
			return behind, wire.Behind
		}
		return reject, wire.Moved
	case gen > g.gen:
		return behind, wire.Behind
	case g.phase == lost:
		return reject, wire.Unavailable
	case gen < g.rebuilt:
		return reject, wire.Stale
	}
	switch g.phase {
	case catching:
		if op != wire.OpEffect {
			return reject, wire.NotReadable
		}
	case recovering:
		switch {
		case op == wire.OpEffect:
		case g.reason != "":
			return reject, wire.Unavailable
		default:
			return hold, 0
		}
	case sealed:
		if op != wire.OpRead && op != wire.OpCover {
			return hold, 0
		}
	case proposed:
		return hold, 0
	}
	return admit, 0
}

// admits is check for any request. The group decides on those that concern it, and it waits neither
// for hints nor for a move while there are other voters.
func (g *gate) admits(r *wire.Request) (verdict, wire.Code) {
	v, code := g.check(r.Op, r.Gen)
	switch {
	case g.voting == nil, !r.Exact && r.Op != wire.OpConsensus:
	case r.Op == wire.OpConsensus && (v == hold || code == wire.NotReadable),
		r.Op == wire.OpBarrier && g.retiring && code == wire.NotReadable:
		return admit, 0
	case r.Op == wire.OpRead && r.Call.Stale():
	case v == hold && g.voting.Voters() > 1:
		return admit, 0
	case v == admit && g.phase == sealed && g.voting.Voters() == 1:
		return hold, 0
	}
	return v, code
}

// setGate swaps the gate and gives held requests another try. Worker only.
func (v *vnode) setGate(g gate) {
	v.gate.Store(&g)
	if group := v.group.Load(); group != nil {
		group.configure(&g)
	}
	v.retryHeld()
}

// retryHeld gives held requests another try. Worker only.
func (v *vnode) retryHeld() {
	held := v.held
	v.held = nil
	for _, r := range held {
		v.handle(r)
	}
}

// change swaps the phase if it is from, and reports whether it is to now. Worker only.
func (v *vnode) change(from, to phase) bool {
	g := *v.gate.Load()
	if g.phase == from {
		g.phase = to
		v.setGate(g)
	}
	return g.phase == to
}

// refreshGate recomputes the gate. A sealed or proposed vnode stays so until its handoff ends,
// unless the ring has moved it: the gate turns proposed before the slot table knows of the
// proposal. Worker only.
func (v *vnode) refreshGate() {
	g := v.slots.gate(v.svc, v.id.partition)
	switch now := v.gate.Load().phase; {
	case now == sealed && g.phase == serving, now == proposed && g.phase != gone:
		g.phase = now
	}
	v.setGate(g)
}

// doubted reports whether the gate is out of date because hints for the slot may exist.
func (v *vnode) doubted() bool { return v.doubts.Load() != v.applied.Load() }

// applyDoubts recomputes the gate if it is doubted. The vnode stays doubted until that is done;
// a doubt raised meanwhile is handled by the next call. Worker only.
func (v *vnode) applyDoubts() {
	if doubts := v.doubts.Load(); doubts != v.applied.Load() {
		v.refreshGate()
		v.applied.Store(doubts)
	}
}

// hold keeps r until the gate changes or r's deadline passes. Worker only.
func (v *vnode) hold(r *wire.Request) {
	if len(v.held) >= heldMax {
		v.env.fail(r, wire.Overload, "too many requests wait for the partition to move")
		return
	}
	v.held = append(v.held, r)
	v.wakeAt(r.Deadline)
}

// wakeAt has the worker look at what it holds at t, if that is not zero. Worker only.
func (v *vnode) wakeAt(t time.Time) {
	if t.IsZero() || !v.expires.IsZero() && !t.Before(v.expires) {
		return
	}
	v.expires = t
	wait := max(time.Until(t), time.Millisecond)
	if v.expiry == nil {
		v.expiry = time.AfterFunc(wait, func() { v.post((*vnode).expire) })
		return
	}
	v.expiry.Reset(wait)
}

// expire answers the held requests whose deadline has passed. Worker only.
func (v *vnode) expire() {
	held := v.held
	v.held, v.expires = nil, time.Time{}
	for _, r := range held {
		if v.late(r) {
			v.env.fail(r, wire.Deadline, "the partition was about to move or had no leader, and the deadline passed")
			continue
		}
		v.held = append(v.held, r)
		v.wakeAt(r.Deadline)
	}
}

// late reports whether r's deadline has passed, by the monotonic clock.
func (v *vnode) late(r *wire.Request) bool {
	return !r.Deadline.IsZero() && time.Until(r.Deadline) <= 0
}

// answerHeld refuses what is held: the worker ends.
func (v *vnode) answerHeld() {
	if v.expiry != nil {
		v.expiry.Stop()
	}
	for _, r := range v.held {
		v.env.fail(r, wire.ShuttingDown, "the node is stopping")
	}
	v.held = nil
}
