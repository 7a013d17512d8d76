package slot

import (
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
)

const heldMax = 4096 // requests held while a switch lasts; more are answered OVERLOAD

// heldRequests is the requests that wait for another verdict. Worker only.
type heldRequests struct {
	requests []*wire.Request
	timer    *time.Timer // wakes the worker at their first deadline
	wakes    time.Time   // when the timer fires; zero if it is not set
}

// Hold keeps r until the gate changes or r's deadline passes. Worker only.
func (v *Vnode) Hold(r *wire.Request) {
	if len(v.held.requests) >= heldMax {
		v.env.Fail(r, wire.Overload, "too many requests wait for the partition to move")
		return
	}
	v.held.requests = append(v.held.requests, r)
	v.wakeAt(r.Deadline)
}

// wakeAt has the worker look at what it holds at t, if that is not zero. Worker only.
func (v *Vnode) wakeAt(t time.Time) {
	if t.IsZero() || !v.held.wakes.IsZero() && !t.Before(v.held.wakes) {
		return
	}
	v.held.wakes = t
	wait := max(time.Until(t), time.Millisecond)
	if v.held.timer == nil {
		v.held.timer = time.AfterFunc(wait, func() { v.Post((*Vnode).failOverdue) })
		return
	}
	v.held.timer.Reset(wait)
}

// failOverdue answers the held requests whose deadline has passed. Worker only.
func (v *Vnode) failOverdue() {
	held := v.held.requests
	v.held.requests = nil
	v.held.wakes = time.Time{}
	for _, r := range held {
		if v.Late(r) {
			v.env.Fail(r, wire.Deadline, "the partition was about to move or had no leader, and the deadline passed")
			continue
		}
		v.held.requests = append(v.held.requests, r)
		v.wakeAt(r.Deadline)
	}
}

// Late reports whether r's deadline has passed, by the monotonic clock.
func (v *Vnode) Late(r *wire.Request) bool {
	return !r.Deadline.IsZero() && time.Until(r.Deadline) <= 0
}

// answerHeld refuses what is held: the worker ends.
func (v *Vnode) answerHeld() {
	if v.held.timer != nil {
		v.held.timer.Stop()
	}
	for _, r := range v.held.requests {
		v.env.Fail(r, wire.ShuttingDown, "the node is stopping")
	}
	v.held.requests = nil
}

// RetryHeld gives held requests another try. Worker only.
func (v *Vnode) RetryHeld() {
	held := v.held.requests
	v.held.requests = nil
	v.handleFirst(held)
}
