package socket

import (
	"slices"
	"sync"
	"time"
)

// Cork coalesces the writes of a node's or a client's connections. A goroutine that reads a
// connection holds the cork while it handles the frames of one read. On release it writes
// what was queued meanwhile, with one system call per connection and without waking another
// goroutine. A timer bounds the delay, so that one slow request does not hold up others.
//
// The zero value is ready to use, from any goroutine.
type Cork struct {
	Off bool // nothing is deferred to a Release; set it before the first use

	mu        sync.Mutex // held for a few instructions
	holders   int
	deferred  []Output   // flushed by the next Release
	callbacks []func()   // called by the next Release
	spare     []Output   // reused for deferred
	since     time.Time  // when the first of those was added
	lingering []lingerer // oldest first; their output may have left
	timer     *time.Timer
}

type lingerer struct {
	Output
	since time.Time
}

// Output is the write queue of a connection. Its methods must not block.
type Output interface {
	// Flush writes what the kernel takes at once, and leaves the rest to the connection's writer.
	Flush()
	// Wake leaves everything to the connection's writer.
	Wake()
}

// CorkTick is the resolution of a Cork's timer. Output is delayed by two ticks at most.
const CorkTick = 2 * time.Millisecond

// Hold begins a batch: what is deferred until Release is written together.
func (k *Cork) Hold() {
	k.mu.Lock()
	k.holders++
	k.mu.Unlock()
}

// Release ends a batch and flushes all deferred output, including that of other holders. It
// does not block.
func (k *Cork) Release() {
	k.mu.Lock()
	k.holders--
	outputs, callbacks := k.take()
	k.mu.Unlock()
	for _, f := range callbacks {
		f()
	}
	if len(outputs) == 0 {
		return
	}
	for _, o := range outputs {
		o.Flush()
	}
	clear(outputs)
	k.mu.Lock()
	if k.spare == nil {
		k.spare = outputs[:0]
	}
	k.mu.Unlock()
}

// take removes what waits for a Release. mu is held.
func (k *Cork) take() (outputs []Output, callbacks []func()) {
	outputs = k.deferred
	callbacks = k.callbacks
	if len(outputs) > 0 {
		k.deferred = k.spare
		k.spare = nil
	}
	k.callbacks = nil
	return outputs, callbacks
}

// Defer leaves o to the next Release; false if nobody holds the cork.
func (k *Cork) Defer(o Output) bool {
	return k.whileHeld(func() { k.deferred = append(k.deferred, o) })
}

// Keep is Defer for a function, which is called before any output is flushed. It must not block.
func (k *Cork) Keep(f func()) bool {
	return k.whileHeld(func() { k.callbacks = append(k.callbacks, f) })
}

func (k *Cork) whileHeld(add func()) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.holders == 0 || k.Off {
		return false
	}
	first := !k.waits()
	add()
	if first {
		k.since = time.Now()
		k.arm(k.since)
	}
	return true
}

// waits reports whether anything waits for a Release. mu is held.
func (k *Cork) waits() bool { return len(k.deferred)+len(k.callbacks) > 0 }

// Linger leaves o to the timer: its output is not urgent, and may leave with a later write.
// Call it for the first frame of an empty queue.
func (k *Cork) Linger(o Output) {
	k.mu.Lock()
	defer k.mu.Unlock()
	now := time.Now()
	k.lingering = slices.DeleteFunc(k.lingering, func(x lingerer) bool { return x.Output == o }) // that output has left
	k.lingering = append(k.lingering, lingerer{o, now})
	k.arm(now)
}

// arm sets the timer for what has waited longest. Traffic keeps putting it off, which costs far less than a timer
// that fires: that wakes a thread. mu is held.
func (k *Cork) arm(now time.Time) {
	oldest := now
	if k.waits() {
		oldest = k.since
	}
	if len(k.lingering) > 0 && k.lingering[0].since.Before(oldest) {
		oldest = k.lingering[0].since
	}
	if wait := max(2*CorkTick-now.Sub(oldest), 1); k.timer == nil {
		k.timer = time.AfterFunc(wait, k.expire)
	} else {
		k.timer.Reset(wait)
	}
}

// expire wakes the writers of what has waited for a tick or longer.
func (k *Cork) expire() {
	var late []Output
	var callbacks []func()
	k.mu.Lock()
	now := time.Now()
	if now.Sub(k.since) >= CorkTick {
		late, callbacks = k.take()
		late = slices.Clip(late) // an empty one is still the buffer of deferred
	}
	for len(k.lingering) > 0 && now.Sub(k.lingering[0].since) >= CorkTick {
		late = append(late, k.lingering[0].Output)
		k.lingering = slices.Delete(k.lingering, 0, 1)
	}
	if k.waits() || len(k.lingering) > 0 {
		k.arm(now)
	}
	k.mu.Unlock()
	for _, o := range late {
		o.Wake()
	}
	for _, f := range callbacks {
		f()
	}
}
