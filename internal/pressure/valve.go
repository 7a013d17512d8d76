package pressure

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Sizes of the memtables, as multiples of the size at which flushes begin. At 1.5 the storage blocks an append.
const (
	paceFrom = 1.125 // flushes run at full speed from here on, so pacing costs no throughput
	closedAt = 1.40  // no command runs; the room above is for the writes that are under way
	fullAt   = 1.46  // those wait too
)

const (
	pressedLevel = 0.25 // a fast disk at full load touches the levels below
	pressedTicks = 20   // for how long a disk stays Pressed
	leastDivisor = 16   // see LeastShare
	leastHorizon = 10 * time.Millisecond
)

// Valve is the state of one disk's back-pressure. The zero value never limits anything.
type Valve struct {
	limit int64
	used  *atomic.Int64

	// Waiting is the number of requests that wait now. Delayed and Refused count those that had to wait, and that were
	// answered with overload.
	Waiting, Delayed, Refused atomic.Int64

	failing atomic.Bool
	closing atomic.Bool  // see EndWaits
	pressed atomic.Int32 // ticks left
	written atomic.Int64 // stores, since the last tick
	writers atomic.Int64 // stores that were written lately
	peers   peers

	flushed   atomic.Int64 // bytes of memtables, since the last tick
	flushRate atomic.Int64 // their recent average for a tick
	bestRate  atomic.Int64 // the highest flushRate of the last minutes

	mu       sync.Mutex    // held for arithmetic
	flushing []time.Time   // when the running flushes began, oldest first
	longest  time.Duration // of the recent flushes
	bulk     Bucket
	ticks    int64
	logged   [2]atomic.Int64 // the reports of even and of odd ticks; read without mu
}

// NewValve returns the valve of memtables whose size is used, and which are flushed when that exceeds limit.
func NewValve(limit int64, used *atomic.Int64) *Valve { return &Valve{limit: limit, used: used} }

// Flushing notes that a flush begins.
func (v *Valve) Flushing() (ended func()) {
	v.mu.Lock()
	defer v.mu.Unlock()
	began := time.Now()
	v.flushing = append(v.flushing, began)
	return func() {
		v.mu.Lock()
		defer v.mu.Unlock()
		i := slices.Index(v.flushing, began)
		v.flushing = slices.Delete(v.flushing, i, i+1)
		v.longest = max(time.Since(began), v.longest*3/4)
	}
}

// Flushed notes that a flush has freed n bytes.
func (v *Valve) Flushed(n int64) { v.flushed.Add(n) }

// SetFailing says whether flushes fail. Then the valve is open, so that writers get the storage's own error.
func (v *Valve) SetFailing(failing bool) { v.failing.Store(failing) }

// Written notes the first write to a store since the last Tick.
func (v *Valve) Written() { v.written.Add(1) }

// Tick is called once a second.
func (v *Valve) Tick() {
	v.writers.Store(max(v.written.Swap(0), v.writers.Load()*7/8))
	v.flushRate.Store((v.flushRate.Load() + v.flushed.Swap(0)) / 2)
	v.bestRate.Store(max(v.flushRate.Load(), v.bestRate.Load()*63/64))
	v.peers.expire()
	v.expireLogged()
	level := v.Level()
	delays := level > 0 && v.Waiting.Load() > 0
	if delays || level > pressedLevel {
		v.Press()
	} else if v.Pressed() {
		v.pressed.Add(-1)
	}
}

// Press notes that this disk limits writes.
func (v *Valve) Press() { v.pressed.Store(pressedTicks) }

// size returns the size of the memtables, as a multiple of their limit.
func (v *Valve) size() float64 {
	if v.used == nil || v.failing.Load() {
		return 0
	}
	return float64(v.used.Load()) / float64(v.limit)
}

// Level rises from 0, where pacing begins, to 1, where no command runs.
func (v *Valve) Level() float64 { return levelAt(v.size()) }

func levelAt(size float64) float64 { return min(max((size-paceFrom)/(closedAt-paceFrom), 0), 1) }

// Open reports whether neither this disk nor that of a peer limits writes. It is cheap.
func (v *Valve) Open() bool { return v.size() <= paceFrom && !v.peers.any.Load() }

// Full reports whether an append might block until a flush ends.
func (v *Valve) Full() bool { return v.size() > fullAt }

// Pressed reports whether this disk has limited writes lately. It stays set when a flush brings a short relief.
func (v *Valve) Pressed() bool { return v.pressed.Load() > 0 }

// Share is the rate that this disk allows for each store that is being written.
//
// A flush frees its memory all at once, at its end. So the room that is left must last for as long as a flush takes. The
// rate falls with that room and never uses it up, and the level settles where writes come as fast as they are flushed.
func (v *Valve) Share() Rate {
	level := v.Level()
	if level == 0 {
		return Unlimited
	}
	return v.shareAt(level, v.horizon())
}

// LeastShare is the rate below which this node does not slow down for a replica that no majority needs.
func (v *Valve) LeastShare() Rate {
	return Rate(max(v.bestRate.Load(), v.limit/leastDivisor)) / leastDivisor / v.stores()
}

// shareAt falls with the square of the room that is left. Only below pressedLevel is it higher, so that a fast disk is
// hardly slowed. More at the start of a long flush would leave next to nothing for its end.
func (v *Valve) shareAt(level float64, horizon time.Duration) Rate {
	room := (closedAt - paceFrom) * float64(v.limit) * (1 - level)
	total := room / horizon.Seconds() * (1 - level) * max(pressedLevel/level, 1)
	return min(Rate(total)/v.stores(), Unlimited)
}

// stores is the number of shares.
func (v *Valve) stores() Rate { return Rate(max(v.writers.Load(), v.written.Load(), 1)) }

// horizon is about how long it takes until a flush frees memory. Two run at a time.
func (v *Valve) horizon() time.Duration {
	v.mu.Lock()
	defer v.mu.Unlock()
	longest := v.longest
	if len(v.flushing) > 0 {
		longest = max(longest, time.Since(v.flushing[0]))
	}
	return max(longest/2, leastHorizon)
}
