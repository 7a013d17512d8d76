package slot

import (
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
)

const heldMax = 4096 // requests held while a switch lasts; more are answered OVERLOAD

// heldRequests is the requests that wait for another verdict, in their order. That verdict may never come, so one timer
// follows the earliest deadline. Worker only.
type heldRequests struct {
	wake func() // has the worker call dropLate; it runs on the timer's goroutine

	requests []*wire.Request
	timer    *time.Timer
	wakes    time.Time // when the timer fires; zero if it is not set
}

// add keeps r; false if too many are held.
func (h *heldRequests) add(r *wire.Request) bool {
	if len(h.requests) >= heldMax {
		return false
	}
	h.requests = append(h.requests, r)
	h.wakeBy(r.Deadline)
	return true
}

// wakeBy has the timer fire no later than t, if that is not zero.
func (h *heldRequests) wakeBy(t time.Time) {
	soonEnough := !h.wakes.IsZero() && !t.Before(h.wakes)
	if t.IsZero() || soonEnough {
		return
	}
	h.wakes = t
	wait := max(time.Until(t), time.Millisecond)
	if h.timer == nil {
		h.timer = time.AfterFunc(wait, h.wake)
		return
	}
	h.timer.Reset(wait)
}

func (h *heldRequests) takeAll() []*wire.Request {
	all := h.requests
	h.requests = nil
	return all
}

// dropLate hands the requests whose deadline has passed to fail, and sets the timer for the others.
func (h *heldRequests) dropLate(fail func(*wire.Request)) {
	h.wakes = time.Time{}
	for _, r := range h.takeAll() {
		if Late(r) {
			fail(r)
			continue
		}
		h.add(r)
	}
}

// stop ends the timer, and returns what was held.
func (h *heldRequests) stop() []*wire.Request {
	if h.timer != nil {
		h.timer.Stop()
	}
	return h.takeAll()
}

// Late reports whether r's deadline has passed, by the monotonic clock.
func Late(r *wire.Request) bool { return !r.Deadline.IsZero() && time.Until(r.Deadline) <= 0 }
