package routing

import (
	"sync"
	"time"

	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/metadata/ring"
)

// hedgeAfter is how long a replica may take before another one is asked too, and hedgeSlack how much longer.
const (
	hedgeAfter = 30 * time.Millisecond
	hedgeSlack = 2 * time.Millisecond
)

// hedges schedules hedged reads. All share one timer, since nearly all are answered long before they are due. A read
// stays queued until then, answered or not.
type hedges struct {
	trips *roundtrip.Table

	mu    sync.Mutex // held for a few instructions
	reads []hedged   // in the order of their times
	armed bool
}

type hedged struct {
	q   *read
	due time.Time
}

// delay is hedgeAfter, unless the nearest majority is too far away to answer by then.
func (h *hedges) delay() time.Duration { return h.trips.WaitMajority(hedgeAfter, 2) }

// tooFar reports whether every read that asks node first would be hedged.
func (h *hedges) tooFar(node ring.NodeID) bool {
	return h.trips.Farthest() > hedgeAfter && h.trips.To(node) > h.delay()
}

// add has one more replica asked for q after the delay, if the read is still open then.
func (h *hedges) add(q *read) {
	due := time.Now().Add(h.delay())
	h.mu.Lock()
	defer h.mu.Unlock()
	h.reads = append(h.reads, hedged{q, due})
	if !h.armed {
		h.armed = true
		time.AfterFunc(h.delay(), h.fire)
	}
}

func (h *hedges) fire() {
	due := h.takeDue()
	defer clear(due)
	for _, x := range due {
		if x.q.canHedge() {
			x.q.hedge()
			h.add(x.q)
		}
	}
}

// hedge asks one more replica, unless the read only waits for slow handlers.
func (q *read) hedge() {
	if q.mayBeSlow {
		if enough := q.probeReplicas(); enough {
			return
		}
	}
	if wanted := q.wantAnother(); wanted {
		q.askReplicas()
	}
}

// takeDue dequeues the reads whose time has come, and sets the timer for the next one.
func (h *hedges) takeDue() (due []hedged) {
	now := time.Now()
	n := 0
	h.mu.Lock()
	defer h.mu.Unlock()
	for n < len(h.reads) && !h.reads[n].due.After(now) {
		n++
	}
	due, h.reads = h.reads[:n], h.reads[n:]
	h.armed = len(h.reads) > 0
	if h.armed {
		time.AfterFunc(max(h.reads[0].due.Sub(now), hedgeSlack), h.fire)
	} else {
		h.reads = nil
	}
	return due
}

// canHedge reports whether the read is open and has a replica left to ask.
func (q *read) canHedge() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.canHedgeLocked()
}

func (q *read) canHedgeLocked() bool { return !q.closed && q.next < q.n }

// wantAnother makes the read want one more reply. It returns false if the read cannot be hedged.
func (q *read) wantAnother() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.canHedgeLocked() {
		return false
	}
	q.want++
	return true
}
