package dataplane

import (
	"sync/atomic"
	"time"
)

// longTransit is a delay after which the sender has given up on the connection.
const longTransit = time.Second

// transit estimates how long a connection's requests spent in queues, buffers and the network. A paused
// process or a cut link can delay them indefinitely. By then the sender has retried elsewhere, and running
// the write would replace a newer one.
//
// The two clocks are unrelated, so the delay is arrival minus departure, less the minimum of that
// difference on this connection. To allow for drift, the minimum grows by a thousandth of its age.
type transit struct {
	born  time.Time // when the first request came; zero before
	least uint32    // ms from departure to arrival, each on its own clock; wraps around
	seen  time.Time // when that was
}

// age returns the delay of a frame that left at sent, on the sender's clock, and arrived now; 0
// if it has no send time.
func (t *transit) age(now time.Time, sent uint32) time.Duration {
	if sent == 0 {
		return 0
	}
	if t.born.IsZero() {
		t.born, t.seen, t.least = now, now, -sent
		return 0
	}
	took := uint32(now.Sub(t.born).Milliseconds()) - sent
	late := time.Duration(int32(took-t.least))*time.Millisecond - now.Sub(t.seen)/1000
	if late <= 0 {
		t.least, t.seen = took, now
		return 0
	}
	return late
}

const (
	longLull  = 500 * time.Millisecond // shorter than any silence for which a sender gives a connection up (hungAfter)
	lullSlack = 20 * time.Millisecond  // delay after a lull that is still considered normal
)

// lull detects requests that were in flight while their connection received nothing. A waiting caller
// sends something at least every pingAfter, so silence means a paused process or a cut link. The sender
// may then have abandoned its requests long before their deadlines.
type lull struct {
	born  time.Time    // just before the hello
	heard atomic.Int64 // when the last bytes came, in nanoseconds since born; 0 if the sender does not tell when it sends
	over  atomic.Int64 // when the last lull was over, likewise; 0 if there was none
}

// begin enables detection, after a hello that has a send time. Only the connection's reader
// calls begin, hear and outlasted.
func (l *lull) begin(now time.Time) {
	l.born = now.Add(-1)
	l.heard.Store(1)
}

// hear notes that something has come, or was found in the reader's buffer.
func (l *lull) hear(now time.Time) {
	heard := l.heard.Load()
	if heard == 0 {
		return
	}
	at := int64(now.Sub(l.born))
	if at-heard >= int64(longLull) {
		l.over.Store(at)
	}
	if at-heard >= int64(time.Millisecond) { // an atomic store per request would be costly
		l.heard.Store(at)
	}
}

// outlasted reports whether a frame that arrives now, delayed by age, was sent before the last lull ended.
func (l *lull) outlasted(now time.Time, age time.Duration) bool {
	over := l.over.Load()
	return over > 0 && int64(now.Sub(l.born)+lullSlack-age) < over
}

// since reports whether the connection has been silent at any time since t. It is safe for concurrent use.
func (l *lull) since(t time.Time) bool {
	heard := l.heard.Load() // before over, which is written first
	if heard == 0 {
		return false
	}
	return int64(time.Since(l.born))-heard >= int64(longLull) || l.over.Load() > int64(t.Sub(l.born))
}
