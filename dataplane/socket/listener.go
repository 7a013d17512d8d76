package socket

import (
	"container/list"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"iter"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
)

const (
	handshakeTimeout = 5 * time.Second // for one round trip of an unknown caller, however far away
	maxHandshakes    = 1024            // under way on one listener; one more ends the oldest
	lingerTimeout    = 500 * time.Millisecond
	tlsHandshakeByte = 0x16 // the first of every TLS connection, and of no other protocol served
)

// TLSListener accepts connections that run the TLS handshake in their first Read or Write,
// so that Accept never waits for a peer.
type TLSListener struct {
	net.Listener
	Config     func() *tls.Config // asked for each connection
	AllowPlain bool               // connections in plain text are served too
	Refusal    []byte             // else they are told this
	// Done is told how each handshake ended: with a state or an error. May be nil.
	Done func(peer net.Addr, state *tls.ConnectionState, err error)

	mu      sync.Mutex
	pending list.List // of the context.CancelFunc of each handshake under way, oldest first
}

// Accept implements net.Listener.
func (l *TLSListener) Accept() (net.Conn, error) { return l.wrap(l.Listener.Accept()) }

func (l *TLSListener) wrap(c net.Conn, err error) (net.Conn, error) {
	if err != nil {
		return nil, err
	}
	return &acceptedConn{Conn: Direct(c), listener: l}, nil
}

// begin bounds one handshake; the returned function must follow.
func (l *TLSListener) begin() (context.Context, func()) {
	ctx, cancel := context.WithTimeout(context.Background(), handshakeTimeout)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.pending.Len() >= maxHandshakes {
		l.pending.Remove(l.pending.Front()).(context.CancelFunc)()
	}
	e := l.pending.PushBack(cancel)
	return ctx, func() {
		cancel()
		l.mu.Lock()
		defer l.mu.Unlock()
		l.pending.Remove(e)
	}
}

// acceptedConn is a connection of a TLSListener. One goroutine at a time may read.
type acceptedConn struct {
	net.Conn // the socket
	listener *TLSListener
	open     atomic.Pointer[net.Conn] // a *tlsConn, or the socket for plain text; nil before
	ahead    []byte                   // read, and not yet given to the reader

	starting system.LongLock
	err      error // why it did not open
}

// NetConn is what carries the data; the bare socket before the first Read.
func (c *acceptedConn) NetConn() net.Conn {
	if open := c.open.Load(); open != nil {
		return *open
	}
	return c.Conn
}

func (c *acceptedConn) Read(p []byte) (int, error) {
	if c.open.Load() == nil {
		if err := c.start(); err != nil {
			return 0, err
		}
	}
	if len(c.ahead) > 0 {
		n := copy(p, c.ahead)
		c.ahead = c.ahead[n:]
		return n, nil
	}
	return c.NetConn().Read(p)
}

// Peek implements peeker.
func (c *acceptedConn) Peek() (byte, error) {
	b := make([]byte, 1)
	if _, err := io.ReadFull(c, b); err != nil {
		return 0, err
	}
	c.ahead = b
	return b[0], nil
}

// start tells TLS from plain text by the first byte, and opens the connection.
func (c *acceptedConn) start() error {
	c.starting.Lock()
	defer c.starting.Unlock()
	if c.err != nil || c.open.Load() != nil {
		return c.err
	}
	l := c.listener
	if !l.AllowPlain { // a plain Redis client may connect long before it speaks
		defer time.AfterFunc(handshakeTimeout, func() { _ = c.Conn.Close() }).Stop()
	}
	first := make([]byte, 1)
	if _, err := io.ReadFull(c.Conn, first); err != nil {
		return err
	}
	if first[0] != tlsHandshakeByte && l.AllowPlain {
		c.ahead = first
		c.open.Store(&c.Conn)
		return nil
	}
	state, err := c.handshake(first)
	if l.Done != nil {
		l.Done(c.RemoteAddr(), state, err)
	}
	if err != nil {
		c.linger()
		c.err = fmt.Errorf("TLS handshake: %v", err) // not wrapped: a reader would retry after a timeout
	}
	return c.err
}

func (c *acceptedConn) handshake(first []byte) (*tls.ConnectionState, error) {
	if first[0] != tlsHandshakeByte {
		_, _ = c.Conn.Write(c.listener.Refusal)
		return nil, errors.New("the caller speaks plain text")
	}
	ctx, end := c.listener.begin()
	defer end()
	r := &records{Conn: c.Conn, first: first}
	t, err := handshake(ctx, r, tls.Server(r, c.listener.Config()))
	if err != nil {
		return nil, err
	}
	c.open.Store(new(net.Conn(t)))
	return &t.state, nil
}

// linger reads what a refused caller has sent. Closing with unread data resets the connection,
// and the caller would lose the reason.
func (c *acceptedConn) linger() {
	_ = c.CloseWrite()
	_ = c.SetReadDeadline(time.Now().Add(lingerTimeout))
	_, _ = io.CopyN(io.Discard, c.Conn, maxHandshake)
}

func (c *acceptedConn) Write(p []byte) (int, error) {
	if c.open.Load() == nil {
		if err := c.start(); err != nil {
			return 0, err
		}
	}
	return c.NetConn().Write(p)
}

// TryWrite implements TryWriter.
func (c *acceptedConn) TryWrite(pieces [][]byte) int {
	if c.open.Load() == nil {
		return 0
	}
	if w, ok := c.NetConn().(TryWriter); ok {
		return w.TryWrite(pieces)
	}
	return 0
}

// Hold implements HalfCloser.
func (c *acceptedConn) Hold(on bool) {
	if h, ok := c.Conn.(HalfCloser); ok {
		h.Hold(on)
	}
}

// CloseWrite implements HalfCloser.
func (c *acceptedConn) CloseWrite() error {
	if t, ok := c.NetConn().(*tlsConn); ok {
		t.notify()
	}
	if h, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return h.CloseWrite()
	}
	return c.Conn.Close()
}

func (c *acceptedConn) Close() error { return c.NetConn().Close() }

// HalfCloser is a connection that can send its FIN together with its last bytes.
type HalfCloser interface {
	Hold(on bool)
	CloseWrite() error
}

// CloseWrite shuts down the sending side: the peer reads EOF after the data.
func (k *Conn) CloseWrite() error {
	if c, ok := k.Conn.(interface{ CloseWrite() error }); ok {
		return c.CloseWrite()
	}
	return k.Close()
}

// Last yields the connections in ln's accept backlog, and then closes ln. Their clients may have
// sent requests, and would otherwise see a reset.
func Last(ln net.Listener) iter.Seq[net.Conn] {
	return func(yield func(net.Conn) bool) {
		defer ln.Close()                                                             //nolint:errcheck // the listener is not used again
		for end := time.Now().Add(100 * time.Millisecond); time.Now().Before(end); { // bounded, since new connections may keep arriving
			c, err := acceptWaiting(ln)
			if err != nil || !yield(c) {
				return
			}
		}
	}
}

func acceptWaiting(ln net.Listener) (net.Conn, error) {
	if l, ok := ln.(*TLSListener); ok {
		return l.wrap(acceptNow(l.Listener))
	}
	return acceptNow(ln)
}

// Wake ends an Accept of ln that waits, with an error. Last, or Close, must follow.
func Wake(ln net.Listener) {
	if l, ok := ln.(*TLSListener); ok {
		ln = l.Listener
	}
	if l, ok := ln.(interface{ SetDeadline(time.Time) error }); !ok || l.SetDeadline(time.Now()) != nil {
		_ = ln.Close()
	}
}

// peeker is a connection that can show its next byte without being a socket.
type peeker interface{ Peek() (byte, error) }
