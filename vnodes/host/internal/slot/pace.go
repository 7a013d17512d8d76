package slot

import (
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/admission"
	"github.com/ringcore/ringcore/vnodes/host/internal/deliveries"
	"github.com/ringcore/ringcore/vnodes/host/internal/fairqueue"
)

// Deferred calls share the worker with callers, and any number of them may be due. So they run in short turns:
//
//   - A step or a delivery begins no further call after shortTurn, if anything else waits for the worker.
//   - Every partition may have a delivery here. When those have used up a turn, the others leave the inbox for a line
//     of their own, which goes on behind all that the inbox has by then. So does what is left of the batch: see package
//     deliveries.
//   - A delivery that cannot have a turn soon is skipped: it runs nothing, and gets its receipt. A sender that waits for
//     one is not quiescent, so during a hold that goes for the whole line.
//
// A single call cannot be interrupted. See lull.go for those that are slow.

const shortTurn = fairqueue.ShortTurn

// pace is the state of the step or delivery that a vnode runs.
type pace struct {
	began     atomic.Pointer[time.Time] // of the step or delivery that is running; nil between them
	restUntil atomic.Pointer[time.Time] // see Rest

	slowCallsUntil atomic.Pointer[time.Time] // see HasSlowCalls

	handlerBegan atomic.Int64 // by the inbox's clock; 0 between handlers

	// The rest is worker only.
	skipping     bool // the step or delivery that is running begins no call
	messagesLeft bool // the turn of the last delivery has ended before its batch
}

// RunsCalls reports whether r is a step, a delivery or another command for deferred calls.
func RunsCalls(r *wire.Request) bool { return forCalls(r) }

// passDeliveries is the stage at which a delivery of messages lets callers go first.
func (v Turn) passDeliveries(r *wire.Request) (goesOn bool) {
	if !v.deliveries.MustWait(r) {
		return true
	}
	v.lineUp(r)
	return false
}

// lineUp keeps a delivery for resumeDeliveries.
func (v Turn) lineUp(r *wire.Request) {
	from, _ := deliveries.SourceOf(r)
	added := v.deliveries.Add(r, from)
	if !added {
		v.env.Fail(r, wire.Overload, "too many deliveries wait for the partition")
	}
}

// runInTurn is runForCalls, and keeps account of its time.
func (x *running) runInTurn() error {
	v := x.v
	p := &x.v.pace
	from, delivers := deliveries.SourceOf(x.r)
	began := time.Now()
	firstTurn := deliveries.FirstTurnOf(x.r, began)
	p.messagesLeft = false
	p.skipping = v.Rest() > 0 || delivers && v.skipsDelivery()
	p.began.Store(&began)
	defer p.began.Store(nil)
	err := x.runForCalls()
	if p.skipping {
		return err
	}
	took := time.Since(began)
	p.noteTurn(took)
	if delivers {
		v.deliveries.Charge(from, took)
	}
	interrupted := err == nil && p.messagesLeft && v.deliveries.Yielding()
	if interrupted && deliveries.MaySplit(x.r, firstTurn) {
		x.split = true
		v.lineUp(deliveries.SplitOff(x.r, firstTurn))
	}
	return err
}

// skipsDelivery reports whether the delivery that is about to run only gets its receipt.
func (v Turn) skipsDelivery() bool {
	backlogHeld := v.deliveries.HasBacklog() && !v.May(admission.Backlog)
	return v.deliveries.Overdue() || backlogHeld || v.beingRestored()
}

// Yields implements calls.Runner.
func (n *nested) Yields(spent time.Duration) bool {
	v := n.x.v
	if v.pace.skipping {
		return true
	}
	return spent > shortTurn && (v.inbox.Outstanding() > 1 || v.deliveries.Len() > 0 || !v.May(admission.Backlog))
}

// resumeDeliveries gives the line a turn.
func (v Turn) resumeDeliveries() { v.deliveries.Resume(v.handle) }
