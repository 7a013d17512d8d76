package socket

import (
	"math"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/internal/memory"
	"github.com/ringcore/ringcore/internal/platform/system"
)

// How long an idle connection is safe from eviction. These matter only while the Limiter is full, and do not follow the
// round trip, which a caller could fake.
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

// Limits are how many connections of each kind a node keeps open.
type Limits struct {
	RESP       int
	HTTP       int
	Clients    int // on the node port
	Handshakes int // on the node port, until their hello is answered
	Joiners    int // on the node port, of nodes that are not members
	Gossip     int
	Streams    int // of events over HTTP; not in Total
}

// memoryPerConn is the memory that the process must have for each connection of a listener.
const memoryPerConn = 256 << 10

// LimitsFor returns the limits of a process that may open so many files and use so many bytes.
// Together they take half of the files. The other half is reserved for stores and members, and
// for Streams, which get a quarter of the files beyond the first 1024.
func LimitsFor(files int, bytes int64) Limits {
	share := func(most, sixtyFourths int) int {
		return max(min(files/64*sixtyFourths, int(min(bytes/memoryPerConn, int64(most)))), 1)
	}
	return Limits{
		RESP: share(10_000, 10), HTTP: share(2048, 8), Clients: share(4096, 8),
		Handshakes: share(1024, 4), Joiners: share(128, 1), Gossip: share(128, 1),
		Streams: int(max(min(int64(max((files-1024)/4, files/32)), bytes/(memoryPerConn/2), 10_000), 1)),
	}
}

// ProcessLimits returns the limits of this process.
func ProcessLimits() Limits { return LimitsFor(Files(), memory.Allowed()) }

// Total is the number of files that these connections take, besides Streams.
func (l Limits) Total() int {
	return l.RESP + l.HTTP + l.Clients + l.Handshakes + l.Joiners + l.Gossip
}
