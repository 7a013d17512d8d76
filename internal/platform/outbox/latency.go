package outbox

import (
	"sync"
	"time"
)

// Latency bounds the part of a request's time in transit that its receiver cannot measure. The receiver sees only how
// much slower a request was than the connection's fastest, and that was no slower than any round trip. The sender adds
// the bound to the age of a retry. Latency is safe for concurrent use.
type Latency struct {
	mu    sync.Mutex
	least time.Duration
	noted time.Time
}

// Note records a round trip: the handshake, or a ping. Like the receiver's minimum, the bound rises by at most a
// thousandth of the time that passes.
func (l *Latency) Note(trip time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.noted.IsZero() {
		trip = min(trip, l.least+time.Since(l.noted)/1000)
	}
	l.least = trip
	l.noted = time.Now()
}

// Bound returns the bound. It includes the millisecond that the encoding of an age may round off.
func (l *Latency) Bound() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.least + time.Millisecond
}
