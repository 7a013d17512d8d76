package slot

import (
	"cmp"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/admission"
	"github.com/ringcore/ringcore/vnodes/host/internal/deferred/messages"
)

// Deferred calls share the worker with callers, and any number of them may be due. So they run in short turns:
//
//   - A step or a delivery begins no further call after shortTurn, if anything else waits for the worker.
//   - Every partition may have a delivery here. When those have used up a turn, the others leave the inbox for a line
//     of their own, which goes on behind all that the inbox has by then. So does what is left of the batch: see pace_split.go.
//   - A delivery that cannot have a turn soon is skipped: it runs nothing, and gets its receipt. A sender that waits for
//     one is not quiescent, so during a hold that goes for the whole line.
//
// A single call cannot be interrupted. See lull.go for those that are slow.

const (
	shortTurn = 5 * time.Millisecond
	// lineTime is how long a delivery waits in line. It is well below messages.DeliveryTimeout, so its sender gets an answer.
	lineTime = time.Second
	// backlogTime is for how long deliveries that have used up a turn are taken to have a backlog.
	backlogTime = time.Second
)

// pace is the state of a vnode's turns.
type pace struct {
	began     atomic.Pointer[time.Time] // of the step or delivery that is running; nil between them
	restUntil atomic.Pointer[time.Time] // see Rest

	// The rest is worker only.
	skipping     bool          // the step or delivery that is running begins no call
	overdue      bool          // the delivery that is being handled has waited for lineTime
	messagesLeft bool          // the turn of the last delivery has ended before its batch
	spent        time.Duration // on deliveries, since they last yielded
	yielding     bool          // deliveries wait until the worker gets to resumeDeliveries
	yielded      time.Time     // when that last began
	line         []inLine
	served       map[messages.Source]time.Time // when each sender last had a turn, during this backlog
}

// inLine is a delivery that waits for a turn.
type inLine struct {
	r     *wire.Request
	from  messages.Source
	since time.Time
}

// sourceOf returns the sender of a delivery; false for any other request.
func sourceOf(r *wire.Request) (messages.Source, bool) {
	if r.Op != wire.OpCommand || r.Call.Flags&wire.CallDeliver == 0 {
		return messages.Source{}, false
	}
	return messages.SourceOf(r.Call.Body)
}

// RunsCalls reports whether r is a step, a delivery or another command for deferred calls.
func RunsCalls(r *wire.Request) bool { return forCalls(r) }

// waitsForTurn reports whether r must get in line. Worker only.
func (v *Vnode) waitsForTurn(r *wire.Request) bool {
	if !v.pace.yielding {
		return false
	}
	_, delivers := sourceOf(r)
	return delivers
}

// lineUp keeps a delivery for resumeDeliveries. Worker only.
func (v *Vnode) lineUp(r *wire.Request) {
	if len(v.pace.line) >= heldMax {
		v.env.Fail(r, wire.Overload, "too many deliveries wait for the partition")
		return
	}
	from, _ := sourceOf(r)
	v.pace.line = append(v.pace.line, inLine{r, from, time.Now()})
}

// runInTurn is runForCalls, and keeps account of its time.
func (x *running) runInTurn() error {
	v := x.v
	p := &x.v.pace
	from, delivers := sourceOf(x.r)
	began := time.Now()
	firstTurn := firstTurnOf(x.r, began)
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
		v.charge(from, took)
	}
	interrupted := err == nil && p.messagesLeft && p.yielding
	if interrupted && maySplit(x.r, firstTurn) {
		x.split = true
		v.lineUp(splitOff(x.r, firstTurn))
	}
	return err
}

// skipsDelivery reports whether the delivery that is about to run only gets its receipt. Worker only.
func (v *Vnode) skipsDelivery() bool {
	backlog := time.Since(v.pace.yielded) < backlogTime
	return v.pace.overdue || backlog && !v.May(admission.Backlog) || v.beingRestored()
}

// Yields implements calls.Runner.
func (n *nested) Yields(spent time.Duration) bool {
	v := n.x.v
	if v.pace.skipping {
		return true
	}
	return spent > shortTurn && (v.queued.Load() > 1 || len(v.pace.line) > 0 || !v.May(admission.Backlog))
}

// charge adds a delivery to the present turn, and has the next ones yield if that is used up. Worker only.
func (v *Vnode) charge(from messages.Source, took time.Duration) {
	p := &v.pace
	now := time.Now()
	if now.Sub(p.yielded) > took+backlogTime {
		p.served = nil
	}
	p.spent += took
	if p.spent <= shortTurn && len(p.line) == 0 {
		return
	}
	if p.served == nil {
		p.served = make(map[messages.Source]time.Time)
	}
	p.served[from] = now
	if p.spent > shortTurn {
		p.spent = 0
		p.yielded = now
		p.yielding = v.Post((*Vnode).resumeDeliveries) // a vnode that stops gets to the end of its line
	}
}

// resumeDeliveries gives the line a turn. The sender that has not had one for longest goes first, so that one whose
// delivery was skipped loses nothing by it. Worker only.
func (v *Vnode) resumeDeliveries() {
	p := &v.pace
	p.yielding = false
	for len(p.line) > 0 && !p.yielding {
		next := slices.MinFunc(p.line, func(a, b inLine) int {
			return cmp.Or(p.served[a.from].Compare(p.served[b.from]), a.since.Compare(b.since))
		})
		p.line = slices.DeleteFunc(p.line, func(w inLine) bool { return w.r == next.r })
		v.skipOverdue()
		v.handle(next.r)
	}
}

// skipOverdue answers the deliveries that have waited for lineTime. Worker only.
func (v *Vnode) skipOverdue() {
	p := &v.pace
	p.overdue = true
	for len(p.line) > 0 && time.Since(p.line[0].since) > lineTime {
		r := p.line[0].r
		p.line = slices.Delete(p.line, 0, 1)
		v.handle(r)
	}
	p.overdue = false
}
