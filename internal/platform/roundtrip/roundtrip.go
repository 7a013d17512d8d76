// Package roundtrip is the one source of waits for other nodes. A wait is a number of measured round trips, and never
// less than its floor, which is the right value within one room.
//
// A measurement may decide how long to wait. It must never decide what is safe, as the length of a lease does.
package roundtrip

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Longest caps a measured round trip, so that every wait stays bounded.
const Longest = time.Second

// Silence is how many round trips a connection may be silent: a ping's, and TCP's retransmission of it in a queue.
const Silence = 5

// Handshake returns the time for all of a dial whose TCP connect has taken so long, and at least floor. The remote kernel
// answers a connect, so that measures the distance even to an unknown or busy node.
func Handshake(floor, connect time.Duration) time.Duration {
	return max(floor, Stream*min(connect, Longest))
}

// Estimate is the round trip to one peer: the least of its last samples. So it measures distance, and a peer that
// hangs, or is busy for a few seconds, does not raise it. The zero value is ready, and safe for concurrent use.
type Estimate struct {
	least atomic.Int64

	mu      sync.Mutex
	samples [8]time.Duration
	count   int
}

// Note adds a sample: the time of an exchange that took at least one round trip.
func (e *Estimate) Note(took time.Duration) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.samples[e.count%len(e.samples)] = min(took, Longest)
	e.count++
	taken := e.samples[:min(e.count, len(e.samples))]
	e.least.Store(int64(slices.Min(taken)))
}

// Get returns the round trip; 0 before the first sample.
func (e *Estimate) Get() time.Duration { return time.Duration(e.least.Load()) }

// Wait returns the time of so many round trips, or floor if that is longer.
func (e *Estimate) Wait(floor time.Duration, trips int) time.Duration {
	return max(floor, time.Duration(trips)*e.Get())
}
