package socket

import (
	"math"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/internal/system"
)

// How long an idle connection is safe from eviction.
const (
	HandshakeGrace = 200 * time.Millisecond // while others wait to be accepted
	UnusedGrace    = time.Second            // a client that has not sent a request yet
	IdleGrace      = 10 * time.Second       // a client between two requests
)

// Limiter bounds a number of connections. When it is full, a new connection evicts the idle
// one whose grace period ended first. A connection with a request under way is never evicted.
type Limiter struct {
	limit int
	epoch time.Time
	freed chan struct{} // capacity 1: wakes Wait

	mu    sync.Mutex
	slots map[*Slot]struct{}
}

// Slot is one connection's place in a Limiter. A nil Slot is never evicted.
type Slot struct {
	limiter   *Limiter
	evict     func()
	requests  atomic.Int32 // under way; negative once evicted
	safeUntil atomic.Int64 // since the limiter's epoch
}

// NewLimiter returns a Limiter of limit connections.
func NewLimiter(limit int) *Limiter {
	return &Limiter{limit: limit, epoch: time.Now(), freed: make(chan struct{}, 1), slots: map[*Slot]struct{}{}}
}

// Limit is the number of connections that l admits.
func (l *Limiter) Limit() int { return l.limit }

// Admit returns a slot that is idle, with the given grace period, or nil if there is no room.
// evict ends the connection. It is never called after Release has returned, and must neither
// block nor use the Limiter.
func (l *Limiter) Admit(grace time.Duration, evict func()) *Slot {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.slots) >= l.limit && !l.evictOne() {
		return nil
	}
	s := &Slot{limiter: l, evict: evict}
	s.safeUntil.Store(l.now() + int64(grace))
	l.slots[s] = struct{}{}
	return s
}

// Wait is Admit that waits for room. It returns nil if stop is closed first.
func (l *Limiter) Wait(stop <-chan struct{}, grace time.Duration, evict func()) *Slot {
	for {
		if s := l.Admit(grace, evict); s != nil {
			return s
		}
		select {
		case <-l.freed:
		case <-time.After(10 * time.Millisecond): // a grace period may have ended
		case <-stop:
			return nil
		}
	}
}

func (l *Limiter) now() int64 { return int64(time.Since(l.epoch)) }

// evictOne reports whether it has made room. The caller holds mu.
func (l *Limiter) evictOne() bool {
	var oldest *Slot
	earliest := l.now()
	for s := range l.slots {
		if s.requests.Load() != 0 {
			continue
		}
		if until := s.safeUntil.Load(); until <= earliest {
			oldest, earliest = s, until
		}
	}
	if oldest == nil || !oldest.requests.CompareAndSwap(0, math.MinInt32) {
		return false
	}
	delete(l.slots, oldest)
	oldest.evict()
	return true
}

// Begin notes a request; End must follow. If it returns false, the connection has been
// evicted and the request must not run.
func (s *Slot) Begin() bool { return s == nil || s.requests.Add(1) > 0 }

// End notes that a request is answered. The grace period starts if it was the last one.
func (s *Slot) End(grace time.Duration) {
	for s != nil {
		n := s.requests.Load()
		if n == 1 {
			s.safeUntil.Store(s.limiter.now() + int64(grace))
		}
		if s.requests.CompareAndSwap(n, n-1) {
			return
		}
	}
}

// Release frees the slot. It may be called again.
func (s *Slot) Release() {
	if s == nil {
		return
	}
	l := s.limiter
	l.mu.Lock()
	delete(l.slots, s)
	l.mu.Unlock()
	system.Wake(l.freed)
}

// Abort closes the socket under c. Unlike the Close of a TLS connection it writes nothing, so
// it does not block. The owner of c must still close it.
func Abort(c net.Conn) { _ = innermost(c).Close() }

// innermost is c without its wrappers.
func innermost(c net.Conn) net.Conn {
	for {
		switch w := c.(type) {
		case *Conn:
			c = w.Conn
		case interface{ NetConn() net.Conn }:
			c = w.NetConn()
		default:
			return c
		}
	}
}
