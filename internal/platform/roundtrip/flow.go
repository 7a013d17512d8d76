package roundtrip

import (
	"sync"
	"sync/atomic"
	"time"
)

const (
	// SmallBacklog is how many bytes may be under way without counting as a queue.
	SmallBacklog = 64 << 10

	flowPeriod = 250 * time.Millisecond // or two round trips; bytes that take longer to arrive are late
	calmAfter  = 8                      // periods without late bytes or a full link, after which there is no limit
	rateAfter  = 6                      // late periods that show a link's rate; a hung peer is disconnected sooner
)

// Flow follows the requests on the connection to one peer, to tell a full link from a silent one. The transport
// feeds it. It is safe for concurrent use, and a nil Flow, which stands for no connection, can be asked.
type Flow struct {
	queued, arrived atomic.Int64 // bytes so far
	limit           atomic.Int64 // of the backlog; 0 while the link keeps up
	wasFull         atomic.Bool  // in this period
	silent          atomic.Bool
	refused         atomic.Pointer[time.Time] // see Table.Refuse

	mu          sync.Mutex
	periodBegan flowMark
	lateSince   flowMark
	lastArrival flowMark // at the last tick that saw more bytes arrived
	latePeriods int      // in a row
	calmPeriods int      // in a row
}

// flowMark is the state of a Flow at some time.
type flowMark struct {
	at              time.Time
	queued, arrived int64
}

// Queue counts a request, and returns the position of its end.
func (f *Flow) Queue(bytes int) (end int64) { return f.queued.Add(int64(bytes)) }

// Arrive notes that the peer has answered the request with that end. So all earlier ones have arrived too.
// Only one goroutine may call it.
func (f *Flow) Arrive(end int64) {
	if !f.HasArrived(end) {
		f.arrived.Store(end)
	}
}

// HasArrived reports whether the peer is known to have the request with that end.
func (f *Flow) HasArrived(end int64) bool { return end <= f.arrived.Load() }

// Backlog returns the bytes that are not known to have arrived.
func (f *Flow) Backlog() int64 { return f.queued.Load() - f.arrived.Load() }

// Tick must be called several times a period, with the round trip, and whether a sign of life is overdue.
func (f *Flow) Tick(trip time.Duration, silent bool) {
	f.silent.Store(silent)
	f.mu.Lock()
	defer f.mu.Unlock()
	began, now := f.periodBegan, flowMark{time.Now(), f.queued.Load(), f.arrived.Load()}
	if now.arrived > f.lastArrival.arrived {
		f.lastArrival = now
	}
	if now.at.Sub(began.at) < max(flowPeriod, 2*trip) {
		return
	}
	f.periodBegan = now
	late := began.queued-now.arrived > SmallBacklog
	f.latePeriods++
	if !late {
		f.latePeriods = 0
		f.lateSince = now
	}
	f.calmPeriods++
	wasFull := f.wasFull.Swap(false)
	if late || wasFull {
		f.calmPeriods = 0
		f.limit.Store(max(now.arrived-began.arrived, SmallBacklog))
	} else if f.calmPeriods >= calmAfter {
		f.limit.Store(0)
	}
}

// Full reports whether the link has been late, and has more under way than it carries in a period. What can wait
// should then not be sent. A period is at least two round trips, so the limit rises until the link is in full use.
func (f *Flow) Full() bool {
	if f == nil {
		return false
	}
	limit := f.limit.Load()
	full := limit > 0 && f.Backlog() > limit
	if full {
		f.wasFull.Store(true)
	}
	return full
}

// Live reports whether there is a connection, and no sign of life is overdue.
func (f *Flow) Live() bool { return f != nil && !f.silent.Load() }

// TooFullFor reports whether a command with that deadline is better refused than queued. It may have to queue
// three times: on the way to its leader, to a follower, and back.
func (f *Flow) TooFullFor(deadline time.Time) bool {
	delay := f.Delay()
	return delay > 0 && !deadline.IsZero() && 3*delay > time.Until(deadline)
}

// Delay estimates how long a new request would queue. It is 0 unless the link has been late for a while.
func (f *Flow) Delay() time.Duration {
	if !f.Full() {
		return 0
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	last := f.lastArrival // the link has been carrying the next request since then, which may be a long one
	carried := last.arrived - f.lateSince.arrived
	if f.latePeriods < rateAfter || carried < SmallBacklog { // one long request shows no rate
		return 0
	}
	perByte := float64(last.at.Sub(f.lateSince.at)) / float64(carried)
	drained := last.at.Add(time.Duration(perByte * float64(f.queued.Load()-last.arrived)))
	return max(time.Until(drained), 0)
}
