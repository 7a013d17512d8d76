package slot

import (
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
)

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
	v.held = nil
	v.expires = time.Time{}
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

// RetryHeld gives held requests another try. Worker only.
func (v *Vnode) RetryHeld() {
	held := v.held
	v.held = nil
	for _, r := range held {
		v.handle(r)
	}
}
