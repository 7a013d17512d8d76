package admin

import (
	"context"
	"iter"
	"math"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/ringcore/ringcore/admin/problem"
	"github.com/ringcore/ringcore/dataplane/socket"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/httpguard"
	"github.com/ringcore/ringcore/internal/memory"
	"github.com/ringcore/ringcore/internal/services/work"
)

// conns is the listener of a Server. It gives each connection a slot of the limiter, and ends them in order at shutdown.
type conns struct {
	net.Listener
	limit       int
	limits      *httpguard.Guard
	limiter     *httpguard.Limiter
	heads       *semaphore.Weighted     // see heads.go
	running     atomic.Int64            // requests in their handlers
	accepting   context.Context         // ends when shutdown begins
	closing     <-chan struct{}         // closed after that, to end open connections
	nextBacklog func() (net.Conn, bool) // returns the connections still queued at shutdown
	stopBacklog func()                  // releases the nextBacklog iterator

	mu   sync.Mutex       // guards open
	open map[net.Conn]int // how often closeIdle has found each idle; -1 if a request is under way
}

func newConns(accepting context.Context, ln net.Listener, limits *httpguard.Guard, most int, closing <-chan struct{}) *conns {
	last, noMore := iter.Pull(socket.Last(ln))
	return &conns{
		Listener:    ln,
		limit:       most,
		limits:      limits,
		limiter:     limits.NewLimiter(httpguard.Connections, most),
		heads:       newHeadMemory(),
		accepting:   accepting,
		closing:     closing,
		nextBacklog: last,
		stopBacklog: noMore,
		open:        map[net.Conn]int{},
	}
}

// Accept waits for a connection and a free slot. At shutdown it returns the connections in the
// backlog, then net.ErrClosed.
func (l *conns) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	switch {
	case err != nil && l.accepting.Err() != nil:
		var ok bool
		if c, ok = l.nextBacklog(); !ok {
			return nil, net.ErrClosed
		}
		return &limitedConn{Conn: c}, nil
	case err != nil:
		return nil, err
	}
	slot := l.limiter.Wait(l.accepting, c)
	return &limitedConn{Conn: c, limits: l.limits, slot: slot, head: head{memory: l.heads}}, nil
}

// limitRequests protects a connection from eviction while h serves it. It refuses requests
// before they occupy all connections, so that operators and probes always get one.
func (l *conns) limitRequests(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c := r.Context().Value(connKey{}).(*limitedConn)
		if !c.currentSlot().Begin() {
			return
		}
		c.counted = &l.running
		defer c.yield()
		refusal := l.admit(c, r)
		if refusal != nil {
			if pages, ok := h.(*crossOrigin); ok {
				pages.share(w, r)
			}
			w.Header().Set("Connection", "close")
			problem.Write(w, r, refusal)
			return
		}
		h.ServeHTTP(w, r)
	})
}

// admit counts r as running. At the limit it takes the place of a stalled request, or is refused.
func (l *conns) admit(c *limitedConn, r *http.Request) error {
	limit := l.requestLimit(r)
	running := l.running.Add(1)
	if running > int64(limit) {
		l.limits.Reached(httpguard.Requests, "peer", r.RemoteAddr)
		if !l.limits.Node.EvictStalled() {
			return wire.Errorf(wire.Overload, "%d HTTP requests are under way already: try again, or ask another node", limit)
		}
	}
	if !c.head.admit(r) {
		l.limits.Reached(httpguard.Memory, "peer", r.RemoteAddr)
		return memory.Refusal()
	}
	return nil
}

// yield stops counting the request under way and lets c be evicted. It may be called again.
func (c *limitedConn) yield() {
	c.head.release()
	if c.counted != nil {
		c.counted.Add(-1)
		c.counted = nil
		c.currentSlot().End(socket.HandshakeGrace)
	}
}

// requestLimit is how many requests may be under way, r included.
func (l *conns) requestLimit(r *http.Request) int {
	switch path := r.URL.Path; {
	case (path == "/livez" || path == "/readyz") && r.Body == http.NoBody:
		return math.MaxInt
	case strings.HasPrefix(path, kvMount), strings.HasPrefix(path, callMount), strings.HasPrefix(path, work.Mount):
		return l.limit - l.limit/4
	}
	return l.limit - l.limit/8
}

func closed(ch <-chan struct{}) bool {
	select {
	case <-ch:
		return true
	default:
		return false
	}
}

// limitKeepAlive adds "Connection: close" to responses during shutdown and while new connections
// wait for a slot, so that clients do not reuse the connection.
func (l *conns) limitKeepAlive(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if l.limiter.Crowded() || closed(l.closing) {
			w.Header().Set("Connection", "close")
		}
		h.ServeHTTP(w, r)
	})
}

// trackState records the state of each connection.
func (l *conns) trackState(c net.Conn, s http.ConnState) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch s {
	case http.StateClosed, http.StateHijacked:
		delete(l.open, c)
	case http.StateActive:
		l.open[c] = -1
	default:
		l.open[c] = 0
	}
}

// awaitClosed waits until all connections have closed or ctx ends. Idle connections get a grace period,
// since the next request may be in transit.
func (l *conns) awaitClosed(ctx context.Context) {
	look := time.NewTicker(idleGrace / idleChecks)
	defer look.Stop()
	for l.closeIdle() > 0 {
		select {
		case <-look.C:
		case <-ctx.Done():
			return
		}
	}
}

// idleChecks is the number of checks that make up idleGrace. Elapsed time would include a pause of the
// process, after which requests lie unread in their sockets.
const idleChecks = 20

// closeIdle closes the connections idle for idleGrace, and returns how many remain.
func (l *conns) closeIdle() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	for c, checks := range l.open {
		if checks >= idleChecks {
			delete(l.open, c)
			_ = c.Close()
		} else if checks >= 0 {
			l.open[c]++
		}
	}
	return len(l.open)
}

// limitedConn releases its limiter slot, if it has one, when it closes.
type limitedConn struct {
	net.Conn
	limits     *httpguard.Guard // may be nil
	slot       *socket.Slot
	head       head
	dispatched atomic.Bool // the current request has reached a handler; see trackDispatch

	counted *atomic.Int64 // the counter that includes the current request, or nil; owned by its handler

	partitions int // that its caller counts; 0 if that is not known. Owned by the current handler

	// With HTTP/2; see http2.go.
	multiplexed atomic.Bool                 // it has carried a request of HTTP/2
	parent      *limitedConn                // the connection, if this stands for one of its requests
	uncounted   atomic.Bool                 // an event stream or a poll has released its slot
	regained    atomic.Pointer[socket.Slot] // replaces slot after that
}

// NetConn returns the connection that c wraps.
func (c *limitedConn) NetConn() net.Conn { return c.Conn }

func (c *limitedConn) Close() error {
	err := c.Conn.Close()
	c.currentSlot().Release()
	c.head.release()
	return err
}
