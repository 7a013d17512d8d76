package httpguard

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/socket"
)

// shortHead is how much a connection may read before a request begins, without a place among those with long heads.
// net/http reads a whole head before any handler could refuse it.
const shortHead = 12 << 10

// Listen guards srv, which must have its Handler and MaxHeaderBytes, and returns the listener for it to serve. At the
// limit, a new connection replaces one that is idle or whose client is late, or else waits.
func (g *Guard) Listen(srv *http.Server, ln net.Listener) net.Listener {
	srv.Handler = g.Public.Handler(srv.Handler)
	srv.ConnContext = func(ctx context.Context, c net.Conn) context.Context {
		if secure, ok := c.(*tls.Conn); ok {
			c = secure.NetConn()
		}
		return context.WithValue(ctx, connKey{}, c)
	}
	open, stop := context.WithCancel(context.Background())
	return &listener{
		Listener:  ln,
		guard:     g,
		conns:     g.NewLimiter(Connections, g.sizes.Connections),
		longHeads: g.NewLimiter(Memory, max(g.sizes.Memory/4/(headCopies*srv.MaxHeaderBytes), 1)),
		hijacked:  openSockets{limit: g.sizes.Hijacked},
		open:      open,
		stop:      stop,
	}
}

type listener struct {
	net.Listener
	guard     *Guard
	conns     *Limiter
	longHeads *Limiter
	hijacked  openSockets
	open      context.Context // ends with Close
	stop      func()
}

func (l *listener) Accept() (net.Conn, error) {
	accepted, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	c := &conn{Conn: accepted, listener: l}
	c.slot = l.conns.Wait(l.open, c)
	if c.slot == nil {
		accepted.Close()
		return nil, net.ErrClosed
	}
	return c, nil
}

func (l *listener) Close() error {
	l.stop()
	return l.Listener.Close()
}

type connKey struct{}

// conn is a connection of a listener.
type conn struct {
	net.Conn
	listener *listener
	slot     *socket.Slot
	requests atomic.Int32 // under way
	headRead atomic.Int64 // bytes, since it has had no request
	longHead atomic.Pointer[socket.Slot]

	eventStreams atomic.Int32 // of HTTP/2, under way
}

// shouldGiveWay reports whether c is to close after its requests, for a connection that waits. With an event stream it would
// stay open, and its client would need a second place for the next request. c may be nil.
func (c *conn) shouldGiveWay() bool {
	return c != nil && c.listener.conns.Crowded() && c.eventStreams.Load() == 0
}

func (c *conn) Read(b []byte) (int, error) {
	if c.requests.Load() > 1 {
		c.listener.guard.Public.Pace()
	}
	if c.requests.Load() == 0 && c.headRead.Load() > shortHead && c.longHead.Load() == nil {
		ctx, cancel := context.WithTimeout(context.Background(), closeTime)
		defer cancel()
		slot := c.listener.longHeads.Wait(ctx, c)
		if slot == nil {
			socket.Abort(c)
		}
		c.longHead.Store(slot)
		if c.requests.Load() > 0 { // with HTTP/2 one may have begun meanwhile
			c.endHead()
		}
	}
	n, err := c.Conn.Read(b)
	if c.requests.Load() == 0 {
		c.headRead.Add(int64(n))
	}
	return n, err
}

func (c *conn) endHead() {
	c.headRead.Store(0)
	c.longHead.Swap(nil).Release()
}

// protect keeps c from being evicted. If that has happened already, its reads and writes fail.
func (c *conn) protect() { c.slot.Begin() }

// unprotect undoes protect after a grace period, which may be negative.
func (c *conn) unprotect(grace time.Duration) { c.slot.End(grace) }

// beginRequest counts a request, which protects c. c may be nil.
func (c *conn) beginRequest() {
	if c != nil {
		c.requests.Add(1)
		c.protect()
		c.endHead()
	}
}

// endRequest undoes beginRequest. c may be nil.
func (c *conn) endRequest(protects bool) {
	if c == nil {
		return
	}
	c.requests.Add(-1)
	if protects {
		c.unprotect(socket.HandshakeGrace)
	}
}

// expectNoHead says that c carries no further request. c may be nil.
func (c *conn) expectNoHead() {
	if c != nil {
		c.requests.Add(1)
		c.endHead()
	}
}

// leave takes c out of the listener's limits. c may be nil.
func (c *conn) leave() {
	if c != nil {
		c.expectNoHead()
		c.slot.Release()
	}
}

func (c *conn) Close() error {
	c.leave()
	return c.Conn.Close()
}

// NetConn returns the connection that c wraps.
func (c *conn) NetConn() net.Conn { return c.Conn }

// CloseWrite lets net/http half-close the connection, so that the client can read a refusal before the full close.
func (c *conn) CloseWrite() error {
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return nil
}
