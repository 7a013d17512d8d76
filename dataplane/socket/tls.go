package socket

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"time"
)

const (
	sealPiece    = 64 << 10 // bytes encrypted for one system call
	maxHandshake = 32 << 10 // bytes read from a peer during the handshake
)

// TryWriter is a connection that can write without waiting.
type TryWriter interface {
	// TryWrite writes what the kernel takes of pieces at once, and returns how many bytes
	// that was. The next Write or TryWrite must begin with the rest.
	TryWrite(pieces [][]byte) int
}

// TLSState describes the TLS session of c, or is nil for plain text. For an accepted
// connection it is known after the first Read. It sees through wrappers with a NetConn method.
func TLSState(c net.Conn) *tls.ConnectionState {
	for {
		switch t := c.(type) {
		case interface{ ConnectionState() tls.ConnectionState }:
			return new(t.ConnectionState())
		case *tlsConn:
			return &t.state
		case interface{ NetConn() net.Conn }:
			c = t.NetConn()
		default:
			return nil
		}
	}
}

// ErrPlain reports that a server answered the TLS handshake with something else, or hung up.
var ErrPlain = errors.New("the server does not answer in TLS: it may run without --certs-dir")

// ClientTLS runs a client's handshake on c, and closes c if that fails.
func ClientTLS(ctx context.Context, c net.Conn, cfg *tls.Config) (net.Conn, error) {
	r := &records{Conn: Direct(c)}
	t, err := handshake(ctx, r, tls.Client(r, cfg))
	if err == nil {
		return t, nil
	}
	_ = c.Close()
	if errors.Is(err, context.DeadlineExceeded) { // as a silent server fails a read in plain text
		return nil, fmt.Errorf("TLS handshake: %w", os.ErrDeadlineExceeded)
	}
	if _, foreign := errors.AsType[tls.RecordHeaderError](err); foreign || r.received == 0 && ctx.Err() == nil {
		return nil, fmt.Errorf("%w (%w)", ErrPlain, err)
	}
	return nil, err
}

// IsAlert reports whether err is the other side's refusal of a TLS handshake. In TLS 1.3 a
// client learns at its first Read that its certificate was refused.
func IsAlert(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	return ok && op.Op == "remote error"
}

// IsUntrusted reports whether err says that either side does not accept the other's certificate.
func IsUntrusted(err error) bool {
	_, ok := errors.AsType[*tls.CertificateVerificationError](err)
	return ok || IsAlert(err)
}

func handshake(ctx context.Context, r *records, session *tls.Conn) (*tlsConn, error) {
	if err := session.HandshakeContext(ctx); err != nil {
		return nil, err
	}
	r.established = true
	return &tlsConn{Conn: r.Conn, session: session, records: r, state: session.ConnectionState()}, nil
}

// tlsConn is an established TLS connection. Unlike with tls.Conn, encrypting and sending are
// two steps. So it can TryWrite, survives a write deadline, sends several records with one system
// call, and never waits in Close.
type tlsConn struct {
	net.Conn // the socket
	session  *tls.Conn
	records  *records
	state    tls.ConnectionState

	mu     sync.Mutex    // held over a write
	unsent *bytes.Buffer // records that the kernel has not taken; nil if there are none
	owed   int           // bytes that are encrypted, and not yet reported as written
	one    [1][]byte
}

// NetConn is the socket.
func (c *tlsConn) NetConn() net.Conn { return c.Conn }

func (c *tlsConn) Read(p []byte) (int, error) { return c.session.Read(p) }

func (c *tlsConn) Write(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.write([][]byte{p}, true)
}

// TryWrite implements TryWriter.
func (c *tlsConn) TryWrite(pieces [][]byte) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	n, _ := c.write(pieces, false) // Write will tell
	return n
}

// write counts bytes as written only once their records are sent, so the caller comes back for
// the others: the first c.owed bytes of pieces are encrypted already.
func (c *tlsConn) write(pieces [][]byte, wait bool) (n int, err error) {
	total := 0
	for _, p := range pieces {
		total += len(p)
	}
	for n < total {
		if c.owed == 0 {
			if err := c.encrypt(pieces, n); err != nil {
				return n, err
			}
		}
		if err := c.send(wait); err != nil || c.unsent != nil {
			return n, err
		}
		done := min(c.owed, total-n)
		n += done
		c.owed -= done
	}
	return n, nil
}

// encrypt makes records of up to sealPiece bytes of pieces, after the first skip.
func (c *tlsConn) encrypt(pieces [][]byte, skip int) error {
	size := 0
	for _, p := range pieces {
		from := min(skip, len(p))
		skip -= from
		p = p[from:min(len(p), from+sealPiece-size)]
		if len(p) == 0 {
			continue
		}
		if _, err := c.session.Write(p); err != nil {
			return err
		}
		size += len(p)
	}
	c.unsent = c.records.take()
	c.owed = size
	return nil
}

// send gives c.unsent to the kernel.
func (c *tlsConn) send(wait bool) (err error) {
	if c.unsent == nil {
		return nil
	}
	n := 0
	if wait {
		n, err = c.Conn.Write(c.unsent.Bytes())
	} else if w, ok := c.Conn.(TryWriter); ok {
		c.one[0] = c.unsent.Bytes()
		n = w.TryWrite(c.one[:])
		c.one[0] = nil
	}
	c.unsent.Next(n)
	if c.unsent.Len() == 0 {
		c.unsent.Reset()
		buffers.Put(c.unsent)
		c.unsent = nil
	}
	return err
}

// notify sends close_notify if that needs no waiting.
func (c *tlsConn) notify() {
	if !c.mu.TryLock() {
		return
	}
	defer c.mu.Unlock()
	if c.unsent == nil && c.session.CloseWrite() == nil {
		c.unsent = c.records.take()
		_ = c.send(false)
	}
}

func (c *tlsConn) Close() error {
	c.notify()
	return c.Conn.Close()
}

var buffers = sync.Pool{New: func() any { return new(bytes.Buffer) }}

// records is the socket as crypto/tls sees it. After the handshake its Write only collects.
type records struct {
	net.Conn
	established bool // set before the connection is shared
	received    int  // bytes, during the handshake
	first       []byte

	mu      sync.Mutex // the reader writes too: alerts and key updates
	pending *bytes.Buffer
}

func (r *records) Read(p []byte) (int, error) {
	switch {
	case r.established:
		return r.Conn.Read(p)
	case len(r.first) > 0:
		n := copy(p, r.first)
		r.first = r.first[n:]
		return n, nil
	case r.received >= maxHandshake:
		return 0, fmt.Errorf("the handshake is longer than %d bytes", maxHandshake)
	}
	n, err := r.Conn.Read(p[:min(len(p), maxHandshake-r.received)])
	r.received += n
	return n, err
}

func (r *records) Write(p []byte) (int, error) {
	if !r.established {
		return r.Conn.Write(p)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.pending == nil {
		r.pending = buffers.Get().(*bytes.Buffer)
	}
	if r.pending.Len() > 2*sealPiece {
		return 0, errors.New("too many TLS key updates")
	}
	return r.pending.Write(p)
}

// SetWriteDeadline keeps crypto/tls from spoiling the socket's deadline when it closes.
func (*records) SetWriteDeadline(time.Time) error { return nil }

func (r *records) take() *bytes.Buffer {
	r.mu.Lock()
	defer r.mu.Unlock()
	b := r.pending
	r.pending = nil
	return b
}
