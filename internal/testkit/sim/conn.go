package sim

import (
	"bytes"
	"io"
	"net"
	"net/netip"
	"os"
	"sync"
	"syscall"
	"time"
)

// connBuffer is how many bytes may be written to a connection and not yet read.
const connBuffer = 4 << 20

// segment is a piece of a stream, or its end.
type segment struct {
	data []byte
	end  error     // io.EOF for a FIN, errReset for an RST
	at   time.Time // when it arrives
}

var errReset = os.NewSyscallError("read", syscall.ECONNRESET)

// conn is one end of a TCP connection. Its fields are guarded by world.mu.
type conn struct {
	world   *World
	process *Process
	addr    netip.AddrPort
	dialler *Machine
	peer    *conn

	out       []segment // written, and held back by the link or a pause
	lostSince time.Time // when the link first dropped some of out; zero if it has not
	in        []segment // sent by the peer, in order of arrival
	unread    int       // bytes written here that the peer has not read

	closed          bool // Close was called
	shut            bool // this end sends no more: Close or CloseWrite was called
	gone            bool // its machine lost power, so the peer was not told
	readBy, writeBy time.Time
	readers, writer signal
}

func newConn(p *Process, addr netip.AddrPort, dialler *Machine) *conn {
	c := &conn{world: p.machine.world, process: p, addr: addr, dialler: dialler}
	p.machine.conns[c] = struct{}{}
	return c
}

func (c *conn) LocalAddr() net.Addr  { return net.TCPAddrFromAddrPort(c.addr) }
func (c *conn) RemoteAddr() net.Addr { return net.TCPAddrFromAddrPort(c.peer.addr) }

func (c *conn) Read(p []byte) (int, error) {
	c.world.mu.Lock()
	defer c.world.mu.Unlock()
	if err := c.awaitData(); err != nil {
		return 0, err
	}
	n := 0
	for n < len(p) && c.arrived() && c.in[0].end == nil {
		head := &c.in[0]
		copied := copy(p[n:], head.data)
		n += copied
		head.data = head.data[copied:]
		if len(head.data) == 0 {
			*head = segment{}
			c.in = c.in[1:]
		}
	}
	c.peer.unread -= n
	c.peer.writer.wake()
	return n, nil
}

// Peek waits for the next byte, and leaves it to be read.
func (c *conn) Peek() (byte, error) {
	c.world.mu.Lock()
	defer c.world.mu.Unlock()
	if err := c.awaitData(); err != nil {
		return 0, err
	}
	return c.in[0].data[0], nil
}

func (c *conn) Write(p []byte) (int, error) {
	c.world.mu.Lock()
	defer c.world.mu.Unlock()
	for n := 0; ; c.writer.wait(&c.world.mu, earlier(c.writeBy, c.resetAt())) {
		if err := c.writeError(); err != nil {
			return n, opError("write", c.RemoteAddr(), err)
		}
		n += c.put(p[n:])
		if n == len(p) {
			return n, nil
		}
	}
}

// TryWrite implements socket.TryWriter.
func (c *conn) TryWrite(pieces [][]byte) int {
	c.world.mu.Lock()
	defer c.world.mu.Unlock()
	if c.writeError() != nil {
		return 0
	}
	return c.put(bytes.Join(pieces, nil))
}

// Hold implements socket.HalfCloser. Bytes and a FIN that follows at once are never parted here.
func (c *conn) Hold(bool) {}

// CloseWrite implements socket.HalfCloser.
func (c *conn) CloseWrite() error {
	c.world.mu.Lock()
	defer c.world.mu.Unlock()
	c.finish(io.EOF)
	return nil
}

func (c *conn) Close() error {
	c.world.mu.Lock()
	defer c.world.mu.Unlock()
	if c.closed && !c.process.dead {
		return opError("close", c.RemoteAddr(), net.ErrClosed)
	}
	c.close()
	return nil
}

func (c *conn) SetDeadline(t time.Time) error {
	_ = c.SetReadDeadline(t) // SetWriteDeadline returns the same error
	return c.SetWriteDeadline(t)
}

func (c *conn) SetReadDeadline(t time.Time) error { return c.setDeadline(&c.readBy, &c.readers, t) }

func (c *conn) SetWriteDeadline(t time.Time) error { return c.setDeadline(&c.writeBy, &c.writer, t) }

func (c *conn) setDeadline(deadline *time.Time, waiters *signal, t time.Time) error {
	c.world.mu.Lock()
	defer c.world.mu.Unlock()
	if c.closed {
		return opError("set", c.RemoteAddr(), net.ErrClosed)
	}
	*deadline = t
	waiters.wake()
	return nil
}

// The methods below need world.mu.

func (c *conn) arrived() bool { return len(c.in) > 0 && passed(c.in[0].at) }

// awaitData waits until c.in begins with bytes that have arrived.
func (c *conn) awaitData() error {
	for {
		var err error
		switch {
		case c.closed:
			err = net.ErrClosed
		case passed(c.readBy):
			err = os.ErrDeadlineExceeded
		case c.arrived():
			err = c.in[0].end
		case len(c.in) > 0:
			c.readers.wait(&c.world.mu, earlier(c.readBy, c.in[0].at))
			continue
		default:
			c.readers.wait(&c.world.mu, c.readBy)
			continue
		}
		if err == nil || err == io.EOF { //nolint:errorlint // as net returns it
			return err
		}
		return opError("read", c.RemoteAddr(), err)
	}
}

// resetAt is when an RST arrives or has arrived; zero if none was sent.
func (c *conn) resetAt() time.Time {
	if n := len(c.in); n > 0 && c.in[n-1].end == errReset { //nolint:errorlint // our own value
		return c.in[n-1].at
	}
	return time.Time{}
}

func (c *conn) writeError() error {
	switch {
	case c.closed:
		return net.ErrClosed
	case passed(c.writeBy):
		return os.ErrDeadlineExceeded
	case c.shut || passed(c.resetAt()):
		return os.NewSyscallError("write", syscall.EPIPE)
	}
	return nil
}

// put writes as much of p as the buffer takes.
func (c *conn) put(p []byte) int {
	n := min(len(p), connBuffer-c.unread)
	if n > 0 {
		c.unread += n
		c.process.machine.sent.add(n)
		c.out = append(c.out, segment{data: bytes.Clone(p[:n])})
		c.transmit()
	}
	return n
}

// finish ends what c sends.
func (c *conn) finish(end error) {
	if !c.shut || end == errReset { //nolint:errorlint // our own value
		c.shut = true
		c.out = append(c.out, segment{end: end})
		c.transmit()
	}
}

// close sends a FIN, and an RST for data of the peer that will not be read: in its place if that has arrived.
func (c *conn) close() {
	if c.closed {
		return
	}
	unread := len(c.in) > 0 && c.in[0].end == nil
	arrived := c.arrived()
	c.discard()
	if !unread || !arrived {
		c.finish(io.EOF)
	}
	if unread {
		c.finish(errReset)
	}
	c.transmit()
}

// vanish closes c at a power failure.
func (c *conn) vanish() {
	c.discard()
	c.gone = true
	c.shut = true
	c.out = nil
}

func (c *conn) discard() {
	c.closed = true
	c.in = nil
	c.readers.wake()
	c.writer.wake()
}

// transmit sends c.out if the link allows it.
func (c *conn) transmit() {
	w := c.world
	from := c.process.machine
	to := c.peer.process.machine
	switch {
	case c.closed && c.peer.closed:
		delete(from.conns, c)
		delete(to.conns, c.peer)
	case w.drops(from, to, c.dialler):
		if len(c.out) > 0 && c.lostSince.IsZero() {
			c.lostSince = time.Now()
		}
	case from.paused || to.paused:
	case len(c.out) > 0 && !c.peer.closed && w.bandwidth(from, to) > 0:
		w.line(from, to).join(c)
	case len(c.out) > 0:
		c.deliver(c.nextSend().Add(w.streamDelay(from, to)))
	case c.peer.gone:
		c.reset(time.Now().Add(keepAlive))
	}
}

// nextSend returns when c.out is sent: now, or with the next retransmission if the link has dropped it.
func (c *conn) nextSend() time.Time {
	if c.lostSince.IsZero() {
		return time.Now()
	}
	at := nextRetry(c.lostSince)
	c.lostSince = time.Time{}
	return at
}

// deliver lets c.out arrive at a time. A peer that has closed answers with an RST.
func (c *conn) deliver(at time.Time) {
	if c.peer.closed {
		c.reset(at.Add(c.world.delay(c.peer.process.machine, c.process.machine)))
	} else {
		c.peer.receive(c.out, at)
	}
	clear(c.out)
	c.out = c.out[:0]
}

// reset makes sure that c gets an RST no later than at, after the data that is on its way.
func (c *conn) reset(at time.Time) {
	if due := c.resetAt(); c.closed || !due.IsZero() && due.Before(at) {
		return
	} else if !due.IsZero() {
		c.in = c.in[:len(c.in)-1]
	}
	c.receive([]segment{{end: errReset}}, at)
}

func (c *conn) receive(segments []segment, at time.Time) {
	if n := len(c.in); n > 0 && at.Before(c.in[n-1].at) {
		at = c.in[n-1].at
	}
	for _, s := range segments {
		s.at = at
		c.in = append(c.in, s)
	}
	c.readers.wakeAt(at)
	c.writer.wakeAt(c.resetAt())
}

// signal is a condition variable whose waits can time out. Its methods need the mutex passed to wait.
type signal struct {
	cond  sync.Cond
	timer *time.Timer
	due   time.Time // when timer fires; zero if it is not set
}

// wait unlocks mu until a wake, or until deadline if that is not zero. It may return early.
func (s *signal) wait(mu *sync.Mutex, deadline time.Time) {
	if s.cond.L == nil {
		s.cond.L = mu
	}
	s.wakeAt(deadline)
	s.cond.Wait()
}

func (s *signal) wake() { s.cond.Broadcast() }

// wakeAt makes sure that those who wait now wake up no later than at.
func (s *signal) wakeAt(at time.Time) {
	if s.cond.L == nil || at.IsZero() || !s.due.IsZero() && !at.Before(s.due) {
		return
	}
	s.due = at
	if s.timer != nil {
		s.timer.Reset(time.Until(at))
		return
	}
	s.timer = time.AfterFunc(time.Until(at), func() {
		s.cond.L.Lock()
		defer s.cond.L.Unlock()
		s.due = time.Time{}
		s.cond.Broadcast()
	})
}

// earlier returns the earlier of two times, where zero means never.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

// passed reports whether a deadline is set and has come.
func passed(deadline time.Time) bool { return !deadline.IsZero() && !time.Now().Before(deadline) }
