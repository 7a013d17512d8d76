package backlog

import (
	"math"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// Small is how many bytes may be under way without counting as a queue.
	Small = 64 << 10

	spareBytes   = 32 << 10  // of short commands that may go without room, so that they need not wait for a long one
	overrunBytes = 256 << 10 // see Overrun
	sampleBytes  = 8 << 10   // arrivals are timed in steps of this size, which spares short requests the clock

	leastPeriod = 250 * time.Millisecond
	rateAfter   = 1500 * time.Millisecond // of being full, until a link has shown its rate; a hung peer is disconnected sooner
	rateMemory  = 4 * time.Second

	pausePeriods = 3 // without an arrival, from which the other end may have paused
)

// Window follows the bytes on one connection. It has room while its backlog is less than Small plus what it has carried
// in about the last period. So it starts small, grows with each round trip until the link is in full use, and then keeps
// the link's queue about one period long.
//
// The zero value is ready, and safe for concurrent use. A nil Window, which stands for no connection, has room.
type Window struct {
	// Positions in the connection's stream of bytes.
	queued, arrived atomic.Int64
	fitted          atomic.Int64 // the end of the last request that has found room
	probed          atomic.Int64 // see TakeProbe
	sampled         int64        // arrived, at the last sample; only Arrive uses it

	promised atomic.Int64 // bytes of the commands that a Queue has let go, and that are not queued yet
	spent    atomic.Int64 // of spareBytes, since there last was room
	trip     atomic.Int64
	lag      atomic.Int64          // about the longest time of the last writes to a Disk
	awaited  atomic.Pointer[Queue] // is told when there is room
	refused  atomic.Pointer[time.Time]

	mu        sync.Mutex
	carried   float64 // bytes until sampledAt, which fade exponentially over a period
	sampledAt time.Time
	busyAt    time.Time // when the backlog last grew beyond Small
	fullAt    time.Time // of the last sample that found no room
	gapAt     time.Time // of the last sample that took pausePeriods
	fullTime  time.Duration
	fullBytes int64 // carried in fullTime
}

// SetTrip sets the round trip of the idle link.
func (w *Window) SetTrip(trip time.Duration) { w.trip.Store(int64(trip)) }

// Period is how long bytes may take to arrive. It is at least two round trips, or a window could not grow.
func (w *Window) Period() time.Duration { return max(leastPeriod, 2*time.Duration(w.trip.Load())) }

// slack is by how much a crossing may exceed its estimate. A write may just miss a commit, and wait for the next.
func (w *Window) slack() time.Duration { return w.Period() + time.Duration(w.lag.Load()) }

// Queue counts a request, and returns the position of its end.
func (w *Window) Queue(bytes int) (end int64) {
	before, fits := w.Backlog(), w.HasRoom()
	end = w.queued.Add(int64(bytes))
	if fits {
		w.fitted.Store(end)
		w.spent.Store(0)
	}
	if before < Small && before+int64(bytes) >= Small {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.busyAt = time.Now()
	}
	return end
}

// TakeProbe reports whether its caller must send a ping now. Only replies show what has arrived, and
// without the ping a slow handler or disk would look like a full link.
func (w *Window) TakeProbe() bool {
	queued, probed := w.queued.Load(), w.probed.Load()
	return queued-probed >= Small/2 && w.Load() >= 0.5 && w.probed.CompareAndSwap(probed, queued)
}

// Arrive notes that the peer has answered the request with that end. So all earlier ones have arrived too. Only one
// goroutine may call it, and with no lock held: waiting commands may get their turn.
func (w *Window) Arrive(end int64) {
	w.advance(end)
	w.offerRoom()
}

func (w *Window) advance(end int64) {
	if w.HasArrived(end) {
		return
	}
	if end-w.sampled >= sampleBytes {
		w.sample(end - w.sampled)
		w.sampled = end
	}
	w.arrived.Store(end)
}

// sample accounts for bytes that have just arrived. They are spread over the time that they took, or one long value
// would open the window for several more.
func (w *Window) sample(bytes int64) {
	full := !w.HasRoom()
	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Now()
	took := max(min(now.Sub(w.sampledAt), now.Sub(w.busyAt)), 1)
	periods := w.periods(max(took, time.Duration(w.lag.Load()))) // the writes of one commit all end at once
	w.carried = w.carriedAt(now) + float64(bytes)*-math.Expm1(-periods)/periods
	w.sampledAt = now
	if w.calmAt(now.Add(-took)) {
		w.fullTime, w.fullBytes = 0, 0
	}
	if full {
		w.fullAt = now
	}
	paused := w.noteGap(now, took)
	if paused || w.calmAt(now) {
		return
	}
	if w.fullTime > rateMemory {
		w.fullTime /= 2
		w.fullBytes /= 2
	}
	w.fullTime += took
	w.fullBytes += bytes
}

// noteGap takes the time that a sample took, and reports whether it was a pause, which says nothing about the rate. Long
// values on a slow link leave long gaps too, but one after the other. mu is held.
func (w *Window) noteGap(now time.Time, took time.Duration) (paused bool) {
	if w.periods(took) < pausePeriods {
		return false
	}
	between := now.Add(-took).Sub(w.gapAt)
	w.gapAt = now
	return between > w.Period()
}

func (w *Window) periods(d time.Duration) float64 { return float64(d) / float64(w.Period()) }

// calmAt reports whether the link had not been full for a while, so that its senders have set its rate. mu is held.
func (w *Window) calmAt(t time.Time) bool { return t.Sub(w.fullAt) > 2*w.Period() }

// carriedAt returns what is left of carried. mu is held.
func (w *Window) carriedAt(now time.Time) float64 {
	return w.carried * math.Exp(-w.periods(now.Sub(w.sampledAt)))
}

// size returns the backlog at which there is no room.
func (w *Window) size() int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return Small + int64(w.carriedAt(time.Now()))
}

// Positions returns the bytes that have been queued so far, and those that have arrived.
func (w *Window) Positions() (queued, arrived int64) { return w.queued.Load(), w.arrived.Load() }

// HasArrived reports whether the peer is known to have the request with that end.
func (w *Window) HasArrived(end int64) bool { return end <= w.arrived.Load() }

// Backlog returns the bytes that are not known to have arrived.
func (w *Window) Backlog() int64 { return w.queued.Load() - w.arrived.Load() }

// Load returns the backlog as a part of the window, and 0 if it is small. From 1 there is no room.
func (w *Window) Load() float64 {
	if w == nil || w.Backlog() < Small {
		return 0
	}
	return float64(w.Backlog()) / float64(w.size())
}

// HasRoom reports whether a request of any length may be queued.
func (w *Window) HasRoom() bool { return w.Load() < 1 }

// Overrun reports whether much has been queued without room. That happens if commands keep to a faster link's pace.
func (w *Window) Overrun() bool { return !w.HasRoom() && w.excess() > max(overrunBytes, w.size()) }

// excess returns the bytes that were queued since there last was room.
func (w *Window) excess() int64 { return w.queued.Load() - w.fitted.Load() }

// takes reports whether c may go now.
func (w *Window) takes(c *Command) bool {
	return w == nil || w.Backlog()+w.promised.Load() < w.size() || w.spares(c)
}

// spares reports whether c may go without room. It then need not wait for longer commands that rank before it.
func (w *Window) spares(c *Command) bool {
	if w == nil {
		return true
	}
	promised, spent := w.promised.Load(), w.spent.Load()
	if c.Guessed { // what such commands have really sent
		spent = w.excess() + promised
	}
	return spent+c.Bytes <= spareBytes
}

// spend accounts for a command that goes.
func (w *Window) spend(c *Command) {
	if w != nil && c.Bytes <= spareBytes {
		w.spent.Add(c.Bytes)
	}
}

// offerRoom tells the Queue that waits. It lets some room gather first, because the Queue looks at all of its commands.
func (w *Window) offerRoom() {
	if w.awaited.Load() == nil || w.Backlog()+w.promised.Load() > w.size()*15/16 {
		return
	}
	if q := w.awaited.Swap(nil); q != nil {
		q.serve()
	}
}

// timeFor estimates how long the link needs for so many bytes. It is 0 unless the link has been full for a while.
func (w *Window) timeFor(bytes int64) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.fullTime < rateAfter || w.calmAt(w.busyAt) {
		return 0
	}
	return time.Duration(float64(w.fullTime) * float64(bytes) / float64(w.fullBytes))
}

// Delay estimates when so many more bytes would have arrived. It is 0 unless the link has been full for a while.
func (w *Window) Delay(bytes int64) time.Duration {
	if w == nil {
		return 0
	}
	queue, own := w.timeFor(w.Backlog()), w.timeFor(bytes)
	w.mu.Lock()
	defer w.mu.Unlock()
	carrying := min(time.Since(w.sampledAt), time.Since(w.busyAt)) // the first request, which may be a long one
	return max(queue-carrying, 0) + own
}

// RefusedWithin reports whether a Queue has refused a command for this link in that time.
func (w *Window) RefusedWithin(d time.Duration) bool {
	at := w.refused.Load()
	return at != nil && time.Since(*at) < d
}
