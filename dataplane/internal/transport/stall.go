package transport

import (
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
)

// longTransit is how long a request lies in a silent connection until its sender has probably given that up. A request
// that has only queued behind others fails alone.
const longTransit = time.Second

// transit estimates how long a connection's requests spent in queues, buffers and the network. A paused
// process or a broken link can delay them indefinitely. By then the sender has retried elsewhere, and running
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
		t.born = now
		t.seen = now
		t.least = -sent
		return 0
	}
	took := uint32(now.Sub(t.born).Milliseconds()) - sent
	late := time.Duration(int32(took-t.least))*time.Millisecond - now.Sub(t.seen)/1000
	if late <= 0 {
		t.least = took
		t.seen = now
		return 0
	}
	return late
}

// These decide whether a write is safe, so they follow no measurement. Distance delays bytes, and makes no gaps.
const (
	longSilence  = 500 * time.Millisecond // shorter than any silence for which a sender gives a connection up (hungAfter)
	silenceSlack = 20 * time.Millisecond  // delay after a silence that is still considered normal
)

// silence detects gaps of longSilence in a series of events: the reads of a connection, or the ticks of this process.
// A waiting caller sends something at least every pingAfter, so a gap means a paused process or a broken link. The caller
// may then have abandoned its requests long before their deadlines. After begin it is safe for concurrent use.
type silence struct {
	born  time.Time
	last  atomic.Int64 // the last event, in nanoseconds since born; 0 without begin
	ended atomic.Int64 // the end of the last gap, in nanoseconds since born; 0 if there was none
}

// begin enables detection.
func (s *silence) begin(now time.Time) {
	s.born = now.Add(-1)
	s.last.Store(1)
}

// note records an event.
func (s *silence) note(now time.Time) {
	last := s.last.Load()
	if last == 0 {
		return
	}
	at := int64(now.Sub(s.born))
	if at-last >= int64(longSilence) {
		s.ended.Store(at)
	}
	if at-last >= int64(time.Millisecond) { // an atomic write per request would be costly
		s.last.CompareAndSwap(last, at)
	}
}

// overlaps reports whether a frame that arrives now, delayed by age, was sent before the last gap ended.
func (s *silence) overlaps(now time.Time, age time.Duration) bool {
	ended := s.ended.Load()
	return ended > 0 && int64(now.Sub(s.born)+silenceSlack-age) < ended
}

// since reports whether there has been a gap at any time from t until now.
func (s *silence) since(t, now time.Time) bool {
	last := s.last.Load() // before ended, which is written first
	return last != 0 && (int64(now.Sub(s.born))-last >= int64(longSilence) || s.ended.Load() > max(int64(t.Sub(s.born)), 0))
}

// watchPauses notes that this process is running, until the Server closes.
func (s *Server) watchPauses() {
	for {
		began := time.Now()
		wait := system.UntilTick(tickEvery)
		if !system.Sleep(s.ctx, wait) {
			return
		}
		s.cfg.AwaitRunning(s.ctx)
		now := time.Now()
		s.pauses.note(now)
		if late := now.Sub(began) - wait; late >= shortestStall {
			s.stalled.Add(int64(late))
		}
	}
}

// shortestStall is more than Go's scheduler delays a goroutine in a process that is merely busy.
const shortestStall = 25 * time.Millisecond

// Stalled returns about how long this process has not been running since the Server was made: stopped, throttled,
// swapped out, or waiting for a processor.
func (s *Server) Stalled() time.Duration { return time.Duration(s.stalled.Load()) }
