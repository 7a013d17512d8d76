package routing

import (
	"sync"
	"time"
)

// hedgeSlack is how much later than hedgeAfter a read may be hedged.
const hedgeSlack = 2 * time.Millisecond

// hedges schedules hedged reads. All share one timer, since nearly all are answered long before
// they are due. A read stays queued until it is due, answered or not. It is safe for concurrent
// use.
type hedges struct {
	mu    sync.Mutex // held for a few instructions
	reads []hedged   // in the order of their times
	first int        // index of the first read still queued
	timer *time.Timer
	armed bool
}

type hedged struct {
	q   *read
	due time.Time
}

// add has q hedged hedgeAfter from now, unless it is closed by then.
func (h *hedges) add(q *read) {
	due := time.Now().Add(hedgeAfter)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.reads = append(h.reads, hedged{q, due})
	if h.armed {
		return
	}
	h.armed = true
	if h.timer == nil {
		h.timer = time.AfterFunc(hedgeAfter, h.fire)
	} else {
		h.timer.Reset(hedgeAfter)
	}
}

// fire hedges the reads whose time has come.
func (h *hedges) fire() {
	for {
		now := time.Now()
		q := h.next(now)
		if q == nil {
			return
		}
		if q.slow() {
			q.askReplicas()
			h.add(q)
		}
	}
}

// next dequeues a read that is due. If none is, it sets the timer for the next one, if any, and
// returns nil.
func (h *hedges) next(now time.Time) *read {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.first == len(h.reads) {
		h.reads, h.first, h.armed = h.reads[:0], 0, false
		return nil
	}
	x := h.reads[h.first]
	if wait := x.due.Sub(now); wait > 0 {
		h.tidy()
		h.timer.Reset(max(wait, hedgeSlack))
		return nil
	}
	h.reads[h.first] = hedged{}
	h.first++
	return x.q
}

// tidy compacts the queue. mu is held.
func (h *hedges) tidy() {
	if h.first < len(h.reads)/2 {
		return
	}
	n := copy(h.reads, h.reads[h.first:])
	clear(h.reads[n:])
	h.reads, h.first = h.reads[:n], 0
}
