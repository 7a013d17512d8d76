package slot

import (
	"sync"
	"sync/atomic"
)

// spanHold is the state of HoldSpanning.
type spanHold struct {
	released atomic.Pointer[chan struct{}] // nil without a hold

	mu      sync.Mutex // held to change released and what follows
	holders int
	waiting map[*Vnode]struct{} // those that hold a request

	began func() // see OnHold
}

// OnHold has fn called whenever a hold has begun. It must be called before the first one, and fn must not block.
func (t *Table) OnHold(fn func()) { t.spanHold.began = fn }

// HoldSpanning makes new transactions and new batches of messages wait, until every hold has been released. Those
// under way go on. release may be called twice.
func (t *Table) HoldSpanning() (release func()) {
	h := &t.spanHold
	if h.began != nil {
		defer h.began()
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.holders++
	if h.holders == 1 {
		h.released.Store(new(make(chan struct{})))
		h.waiting = make(map[*Vnode]struct{})
	}
	return sync.OnceFunc(func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.holders--
		if h.holders > 0 {
			return
		}
		close(*h.released.Swap(nil))
		for v := range h.waiting {
			v.Post(Turn.RetryHeld)
		}
		h.waiting = nil
	})
}

// HoldEnds returns a channel that is closed when the present hold ends, nil if there is none.
func (t *Table) HoldEnds() <-chan struct{} {
	if ends := t.spanHold.released.Load(); ends != nil {
		return *ends
	}
	return nil
}

// retryAfterHold gives the vnode's held requests another try when the hold has ended.
func (v Turn) retryAfterHold() {
	h := &v.table.spanHold
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.holders == 0 { // it has ended since the verdict
		v.Post(Turn.RetryHeld)
		return
	}
	h.waiting[v.vnode] = struct{}{}
}
