package admin

import (
	"context"
	"io"
	"iter"
	"math"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/admin/problem"
	"github.com/ringcore/ringcore/dataplane/socket"
	"github.com/ringcore/ringcore/dataplane/wire"
)

// conns is a listener with a limit of open connections. At the limit a new connection replaces
// the one that has been idle for longest, or else the next that is answered.
type conns struct {
	net.Listener
	limit   int
	limiter *socket.Limiter
	running atomic.Int64            // requests in their handlers
	stopped <-chan struct{}         // closed when nobody is to be accepted any more
	closing <-chan struct{}         // closed behind that, when connections are to end
	last    func() (net.Conn, bool) // who has come already when the server closes
	noMore  func()                  // must follow last
	crowded atomic.Bool             // somebody waits for a place

	mu   sync.Mutex             // held to note a state
	open map[net.Conn]time.Time // since when each is idle; zero if a request is under way
}

// maxUnread is how much of a request that its handler has not read is read behind the last answer.
const maxUnread = 256 << 10

func newConns(ln net.Listener, most int, stopped, closing <-chan struct{}) *conns {
	last, noMore := iter.Pull(socket.Last(ln))
	return &conns{Listener: ln, limit: most, limiter: socket.NewLimiter(most), stopped: stopped, closing: closing, last: last, noMore: noMore, open: map[net.Conn]time.Time{}}
}

// Accept waits for a connection, and for a place. When the server closes it returns those that
// have come already, and then net.ErrClosed.
func (l *conns) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	switch {
	case err != nil && closed(l.stopped):
		var ok bool
		if c, ok = l.last(); !ok {
			return nil, net.ErrClosed
		}
		return &limitedConn{Conn: c}, nil
	case err != nil:
		return nil, err
	}
	evict := func() { socket.Abort(c) }
	slot := l.limiter.Admit(socket.HandshakeGrace, evict)
	if slot == nil {
		l.crowded.Store(true)
		slot = l.limiter.Wait(l.stopped, socket.HandshakeGrace, evict)
		l.crowded.Store(false)
	}
	return &limitedConn{Conn: c, slot: slot}, nil
}

// limitRequests protects a connection from eviction while h serves it. It refuses requests
// before they occupy all connections, so that operators and probes always get one.
func (l *conns) limitRequests(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c := r.Context().Value(connKey{}).(*limitedConn)
		if !c.slot.Begin() {
			return
		}
		c.counted = &l.running
		defer c.yield()
		if limit := l.requestLimit(r); l.running.Add(1) > int64(limit) {
			w.Header().Set("Connection", "close")
			problem.Write(w, r, wire.Errorf(wire.Overload, "%d HTTP requests are under way already: try again, or ask another node", limit))
			return
		}
		h.ServeHTTP(w, r)
	})
}

// yield stops counting the request under way and lets c be evicted. It may be called again.
func (c *limitedConn) yield() {
	if c.counted != nil {
		c.counted.Add(-1)
		c.counted = nil
		c.slot.End(socket.HandshakeGrace)
	}
}

// requestLimit is how many requests may be under way, r included.
func (l *conns) requestLimit(r *http.Request) int {
	switch path := r.URL.Path; {
	case (path == "/livez" || path == "/readyz") && r.Body == http.NoBody:
		return math.MaxInt
	case strings.HasPrefix(path, kvMount):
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

// lastAnswers has h's answers end their connections when the server closes, or others wait for
// a place: whoever gets one knows that he must not ask there again.
func (l *conns) lastAnswers(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !l.crowded.Load() && !closed(l.closing) {
			h.ServeHTTP(w, r)
			return
		}
		w.Header().Set("Connection", "close")
		h.ServeHTTP(w, r)
		_, _ = io.CopyN(io.Discard, r.Body, maxUnread) // what nobody has read would break the connection before the answer is there
	})
}

// note follows the state of each connection.
func (l *conns) note(c net.Conn, s http.ConnState) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case s == http.StateClosed, s == http.StateHijacked:
		delete(l.open, c)
	case s == http.StateActive:
		l.open[c] = time.Time{}
	default:
		l.open[c] = time.Now()
	}
}

// end returns when all connections have ended, or ctx has. One that is idle is closed when it has
// been so for a moment: its client's next request may be on the way.
func (l *conns) end(ctx context.Context) {
	look := time.NewTicker(lastCall / 20)
	defer look.Stop()
	for l.closeIdle() > 0 {
		select {
		case <-look.C:
		case <-ctx.Done():
			return
		}
	}
}

// closeIdle closes those that have been idle for lastCall, and returns how many are left.
func (l *conns) closeIdle() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	for c, since := range l.open {
		if !since.IsZero() && time.Since(since) >= lastCall {
			delete(l.open, c)
			_ = c.Close()
		}
	}
	return len(l.open)
}

// limitedConn gives its place back when it closes, if it has one.
type limitedConn struct {
	net.Conn
	slot  *socket.Slot
	asked atomic.Bool // a handler, for the request at hand; see refusal.go

	counted *atomic.Int64 // that counts the request under way, or nil; owned by its handler
}

// NetConn returns the connection that c wraps.
func (c *limitedConn) NetConn() net.Conn { return c.Conn }

func (c *limitedConn) Close() error {
	err := c.Conn.Close()
	c.slot.Release()
	return err
}
