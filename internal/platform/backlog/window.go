package backlog

import (
	"math"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// Small is the least size of a window: with fewer bytes in flight, there is always room.
	Small = 64 << 10

	spareBytes   = 32 << 10  // the total bytes that short commands may still send while the window stays full
	overrunBytes = 256 << 10 // the least number of bytes queued beyond a full window that counts as an Overrun
	sampleBytes  = 8 << 10   // arrivals are timed once for this many bytes, so that most short requests read no clock

	leastPeriod = 250 * time.Millisecond
	// rateAfter is how long a link must have been full before its measured rate is used. A hung peer is disconnected
	// sooner, and so is not mistaken for a slow link.
	rateAfter  = 1500 * time.Millisecond
	rateMemory = 4 * time.Second

	pausePeriods = 3 // after this many periods without an arrival, the peer may have paused
)

// Window is the congestion window of one connection: it says whether more may be sent without building a long queue.
//
// The backlog is the bytes that have been queued and are not known to have arrived. A fixed limit on it cannot work,
// because the right limit is the link's rate times a delay. One that fills a fast link is many seconds of queue on a slow
// one. Nor does it help to wait until the socket blocks: by then the kernel and the network hold a queue that cannot be
// reordered.
//
// So the window has room while the backlog is less than Small plus what the link has carried in about the last
// [Window.Period]. A link that carries 4 MB/s, with a period of 250 ms, has room up to about 1 MB. The window starts small,
// grows with each round trip until the link is in full use, and then keeps the link's queue about one period long. It
// shrinks by itself when nothing arrives. Room is room for a request of any length, so that no value is too large to be
// sent.
//
// Arrivals are inferred from replies: since the connection keeps its order, a reply shows that its request and all earlier
// ones have arrived. The link's rate is estimated only from times in which the window was full, since at other times the
// senders set the rate. Until there is such an estimate, [Window.Delay] is 0.
//
// The zero value is ready, and safe for concurrent use. A nil Window, which stands for no connection, has room.
type Window struct {
	// Offsets in the connection's stream: how many bytes have been queued in all, and how many are known to have
	// arrived.
	queued, arrived atomic.Int64
	fitted          atomic.Int64 // the offset after the last request that was queued while there was room
	probed          atomic.Int64 // the value of queued when TakeProbe last asked for a ping
	sampled         int64        // the value of arrived at the last sample; only Arrive uses it

	promised atomic.Int64 // bytes of the commands that a Queue has let go, and that are not queued yet
	spent    atomic.Int64 // how much of spareBytes has been used since there last was room
	trip     atomic.Int64
	lag      atomic.Int64          // for a Disk: a decaying maximum of how long recent writes took
	awaited  atomic.Pointer[Queue] // the queue to wake when there is room again
	refused  atomic.Pointer[time.Time]

	mu        sync.Mutex
	carried   float64 // the bytes that had arrived by sampledAt, decaying exponentially over a period
	sampledAt time.Time
	busyAt    time.Time // when the backlog last grew beyond Small
	fullAt    time.Time // when a sample last found the window full
	gapAt     time.Time // when the last gap of at least pausePeriods between arrivals ended
	fullTime  time.Duration
	fullBytes int64 // the bytes that have arrived in fullTime; their ratio is the link's rate
}

// SetTrip sets the round trip of the idle link.
func (w *Window) SetTrip(trip time.Duration) { w.trip.Store(int64(trip)) }

// Period is the delay of queueing that the window aims at. It is at least two round trips, or the window could not
// grow.
func (w *Window) Period() time.Duration { return max(leastPeriod, 2*time.Duration(w.trip.Load())) }

// slack is how much longer than estimated a write may take to arrive. It includes the time of a commit, since a write may
// just miss one, and then waits for the next.
func (w *Window) slack() time.Duration { return w.Period() + time.Duration(w.lag.Load()) }

// Queue adds a request to the backlog. It returns the offset of the request's end in the stream, to be passed to
// Arrive.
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

// Arrive notes that the peer has answered the request for which Queue returned end. So all earlier requests have arrived
// too. Only one goroutine may call it, and with no lock held, because it may end the waits of commands and call their
// callbacks.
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

// sample updates the window's size and the estimate of the link's rate with bytes that have just arrived. It spreads them
// over the time that they took. If they counted as arriving in one instant, one large value would open the window for
// several more.
func (w *Window) sample(bytes int64) {
	full := !w.HasRoom()
	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Now()
	took := max(min(now.Sub(w.sampledAt), now.Sub(w.busyAt)), 1)
	periods := w.periods(max(took, time.Duration(w.lag.Load()))) // at least a commit's time, since its writes all end at once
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

// noteGap reports whether a sample that took so long shows a pause of the peer, which says nothing about the link's rate.
// Large values on a slow link also arrive after long gaps, but those gaps follow each other directly, while a pause stands
// alone. mu is held.
func (w *Window) noteGap(now time.Time, took time.Duration) (paused bool) {
	if w.periods(took) < pausePeriods {
		return false
	}
	between := now.Add(-took).Sub(w.gapAt)
	w.gapAt = now
	return between > w.Period()
}

func (w *Window) periods(d time.Duration) float64 { return float64(d) / float64(w.Period()) }

// calmAt reports whether, at t, the window had not been full for two periods. What arrives then shows how fast the senders
// are, and not how fast the link is. mu is held.
func (w *Window) calmAt(t time.Time) bool { return t.Sub(w.fullAt) > 2*w.Period() }

// carriedAt returns about how many bytes have arrived in the period before now. mu is held.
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

// HasArrived reports whether the peer is known to have the request for which Queue returned end.
func (w *Window) HasArrived(end int64) bool { return end <= w.arrived.Load() }

// Backlog returns the bytes that are not known to have arrived.
func (w *Window) Backlog() int64 { return w.queued.Load() - w.arrived.Load() }

// Load returns the backlog as a fraction of the window's size, or 0 if the backlog is below Small. At 1 or more there is no
// room.
func (w *Window) Load() float64 {
	if w == nil || w.Backlog() < Small {
		return 0
	}
	return float64(w.Backlog()) / float64(w.size())
}

// HasRoom reports whether a request of any length may be queued.
func (w *Window) HasRoom() bool { return w.Load() < 1 }

// Overrun reports whether much has been queued although there was no room. That happens to the slower of two followers:
// commands wait only for the faster link, which completes their quorum, and their writes are sent on both.
func (w *Window) Overrun() bool { return !w.HasRoom() && w.excess() > max(overrunBytes, w.size()) }

// excess returns the bytes that were queued since there last was room.
func (w *Window) excess() int64 { return w.queued.Load() - w.fitted.Load() }

// isEmpty reports whether no bytes are under way, and none have been promised room.
func (w *Window) isEmpty() bool { return w == nil || w.Backlog() == 0 && w.promised.Load() == 0 }

// takes reports whether c may be sent now: the window has room, counting reservations, or c fits into spareBytes.
func (w *Window) takes(c *Command) bool {
	return w == nil || w.Backlog()+w.promised.Load() < w.size() || w.spares(c)
}

// spares reports whether c may go although the window is full, because it fits into what is left of spareBytes. A short
// command then need not wait behind longer ones that are ahead of it in the Queue.
func (w *Window) spares(c *Command) bool {
	if w == nil {
		return true
	}
	promised, spent := w.promised.Load(), w.spent.Load()
	if c.Guessed { // estimated sizes may be far too low, so count what was really queued
		spent = w.excess() + promised
	}
	return spent+c.Bytes <= spareBytes
}

// spend charges a short command that is about to be sent to spareBytes.
func (w *Window) spend(c *Command) {
	if w != nil && c.Bytes <= spareBytes {
		w.spent.Add(c.Bytes)
	}
}

// offerRoom has the Queue that waits for w look for commands that can go. It does so only once a sixteenth of the window is
// free, because the Queue goes through all of its commands each time.
func (w *Window) offerRoom() {
	if w.awaited.Load() == nil || w.Backlog()+w.promised.Load() > w.size()*15/16 {
		return
	}
	if q := w.awaited.Swap(nil); q != nil {
		q.serve()
	}
}

// timeFor estimates how long the link needs to carry that many bytes. It is 0 while the rate is unknown, which it is unless
// the link has recently been full for rateAfter.
func (w *Window) timeFor(bytes int64) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.fullTime < rateAfter || w.calmAt(w.busyAt) {
		return 0
	}
	return time.Duration(float64(w.fullTime) * float64(bytes) / float64(w.fullBytes))
}

// Delay estimates how long it would take from now until the backlog and that many further bytes have arrived. It is 0 while
// the link's rate is unknown.
func (w *Window) Delay(bytes int64) time.Duration {
	if w == nil {
		return 0
	}
	queue, own := w.timeFor(w.Backlog()), w.timeFor(bytes)
	w.mu.Lock()
	defer w.mu.Unlock()
	carrying := min(time.Since(w.sampledAt), time.Since(w.busyAt)) // time already spent on the oldest request, which may be large
	return max(queue-carrying, 0) + own
}

// RefusedWithin reports whether a Queue has refused a command for this link within the last d.
func (w *Window) RefusedWithin(d time.Duration) bool {
	at := w.refused.Load()
	return at != nil && time.Since(*at) < d
}
