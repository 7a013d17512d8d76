// Package held keeps the requests that a vnode can neither run nor refuse yet, such as during an election or a handoff.
package held

import (
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// Max is how many requests a vnode holds. That is what a busy partition gets during a failover of a second or two.
const Max = 4096

// Requests is the requests that wait for another verdict, in their order. That verdict may never come, so one timer
// follows the earliest deadline. Worker only.
type Requests struct {
	Wake func() // has the worker call DropLate; it runs on the timer's goroutine

	requests []*wire.Request
	timer    *time.Timer
	wakes    time.Time // when the timer fires; zero if it is not set
}

// Add keeps r; false if too many are held.
func (h *Requests) Add(r *wire.Request) bool {
	if len(h.requests) >= Max {
		return false
	}
	h.requests = append(h.requests, r)
	h.wakeBy(r.Deadline)
	return true
}

// wakeBy has the timer fire no later than t, if that is not zero.
func (h *Requests) wakeBy(t time.Time) {
	soonEnough := !h.wakes.IsZero() && !t.Before(h.wakes)
	if t.IsZero() || soonEnough {
		return
	}
	h.wakes = t
	wait := max(time.Until(t), time.Millisecond)
	if h.timer == nil {
		h.timer = time.AfterFunc(wait, h.Wake)
		return
	}
	h.timer.Reset(wait)
}

// HasCalls reports whether a caller waits for one of the requests.
func (h *Requests) HasCalls() bool {
	return slices.ContainsFunc(h.requests, func(r *wire.Request) bool { return r.Ticket().QueuesFairly() })
}

// TakeAll removes and returns all requests.
func (h *Requests) TakeAll() []*wire.Request {
	all := h.requests
	h.requests = nil
	return all
}

// DropLate hands the requests whose deadline has passed to fail, and sets the timer for the others.
func (h *Requests) DropLate(fail func(*wire.Request)) {
	h.wakes = time.Time{}
	for _, r := range h.TakeAll() {
		if !r.Deadline.IsZero() && time.Until(r.Deadline) <= 0 {
			fail(r)
			continue
		}
		h.Add(r)
	}
}

// Stop ends the timer, and returns what was held.
func (h *Requests) Stop() []*wire.Request {
	if h.timer != nil {
		h.timer.Stop()
	}
	return h.TakeAll()
}
