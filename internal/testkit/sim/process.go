package sim

import (
	"bytes"
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/vnodes/storage/vfs"
)

const (
	firstPort = 32768
	firstSYN  = time.Second // until a lost SYN is sent again; it doubles
	lastSYN   = 64 * time.Second
)

// Process is one run of a program on a Machine. It implements network.Network.
type Process struct {
	machine *Machine
	files   *files

	// Guarded by world.mu.
	dead      bool
	listeners map[uint16]*listener
	udp       map[uint16]*packetConn
}

func newProcess(m *Machine) *Process {
	return &Process{machine: m, files: newFiles(m), listeners: make(map[uint16]*listener), udp: make(map[uint16]*packetConn)}
}

// Files is the machine's disk, as this process sees it.
func (p *Process) Files() vfs.FS { return p.files }

// AwaitRunning waits while the machine is paused, or until ctx ends.
func (p *Process) AwaitRunning(ctx context.Context) { _ = p.machine.awaitRunning(ctx) }

// Listen implements network.Network.
func (p *Process) Listen(_ context.Context, addr string) (net.Listener, error) {
	w := p.machine.world
	w.mu.Lock()
	defer w.mu.Unlock()
	at, err := p.bind(addr, func(port uint16) bool { return p.listeners[port] != nil })
	if err != nil {
		return nil, opError("listen", nil, err)
	}
	l := &listener{process: p, addr: at}
	p.listeners[at.Port()] = l
	return l, nil
}

// ListenPacket implements network.Network.
func (p *Process) ListenPacket(_ context.Context, addr string) (net.PacketConn, error) {
	w := p.machine.world
	w.mu.Lock()
	defer w.mu.Unlock()
	at, err := p.bind(addr, func(port uint16) bool { return p.udp[port] != nil })
	if err != nil {
		return nil, opError("listen", nil, err)
	}
	c := &packetConn{process: p, addr: at}
	p.udp[at.Port()] = c
	return c, nil
}

// bind checks a local address, and chooses a port if it has none. world.mu is held.
func (p *Process) bind(addr string, taken func(port uint16) bool) (netip.AddrPort, error) {
	at, err := netip.ParseAddrPort(addr)
	switch {
	case err != nil:
		return at, err
	case p.dead:
		return at, net.ErrClosed
	case at.Addr() != p.machine.ip && !at.Addr().IsUnspecified():
		return at, os.NewSyscallError("bind", syscall.EADDRNOTAVAIL)
	case at.Port() == 0:
		return p.freePort(), nil
	case taken(at.Port()):
		return at, os.NewSyscallError("bind", system.AddrInUse)
	}
	return netip.AddrPortFrom(p.machine.ip, at.Port()), nil
}

func (p *Process) freePort() netip.AddrPort {
	m := p.machine
	for {
		m.nextPort = max(m.nextPort+1, firstPort)
		if p.listeners[m.nextPort] == nil && p.udp[m.nextPort] == nil {
			return netip.AddrPortFrom(m.ip, m.nextPort)
		}
	}
}

// Dial implements network.Network.
func (p *Process) Dial(ctx context.Context, addr string) (net.Conn, error) {
	to, err := netip.ParseAddrPort(addr)
	if err != nil {
		return nil, opError("dial", nil, &net.DNSError{Err: "no such host", Name: addr, IsNotFound: true})
	}
	c, err := p.dial(ctx, to)
	if err != nil {
		return nil, opError("dial", net.TCPAddrFromAddrPort(to), err)
	}
	return c, nil
}

func (p *Process) dial(ctx context.Context, to netip.AddrPort) (net.Conn, error) {
	for retry := firstSYN; retry <= lastSYN; retry *= 2 {
		if err := p.machine.awaitRunning(ctx); err != nil {
			return nil, err
		}
		wait, answered := p.sendSYN(to)
		if !answered {
			wait = retry
		}
		if !system.Sleep(ctx, wait) {
			return nil, ctx.Err()
		}
		if answered {
			return p.connect(to)
		}
	}
	return nil, os.NewSyscallError("connect", syscall.ETIMEDOUT)
}

// sendSYN draws whether a connection attempt gets an answer, and after what time.
func (p *Process) sendSYN(addr netip.AddrPort) (roundTrip time.Duration, answered bool) {
	w := p.machine.world
	w.mu.Lock()
	defer w.mu.Unlock()
	from := p.machine
	to := w.machines[addr.Addr()]
	switch {
	case p.dead:
		return defaultDelay, true
	case to == nil || w.drops(from, to, from) || w.drops(to, from, from) || w.loses(from, to) || w.loses(to, from):
		return 0, false
	}
	return w.delay(from, to) + w.delay(to, from), true
}

// connect completes a handshake.
func (p *Process) connect(addr netip.AddrPort) (net.Conn, error) {
	w := p.machine.world
	w.mu.Lock()
	defer w.mu.Unlock()
	var l *listener
	if m := w.machines[addr.Addr()]; !p.dead && m.process != nil {
		l = m.process.listeners[addr.Port()]
	}
	if l == nil {
		return nil, os.NewSyscallError("connect", system.Refused)
	}
	near := newConn(p, p.freePort(), p.machine)
	far := newConn(l.process, addr, p.machine)
	near.peer, far.peer = far, near
	l.backlog = append(l.backlog, far)
	l.signal.wake()
	return near, nil
}

// closeSockets closes all sockets of a process that has ended. world.mu is held.
func (p *Process) closeSockets() {
	p.dead = true
	for _, l := range p.listeners {
		l.close()
	}
	for _, c := range p.udp {
		c.close()
	}
	for c := range p.machine.conns {
		if p.machine.off {
			c.vanish()
		} else {
			c.close()
		}
	}
}

func opError(op string, addr net.Addr, err error) error {
	return &net.OpError{Op: op, Net: "tcp", Addr: addr, Err: err}
}

// listener is a listening TCP socket. Its fields are guarded by world.mu.
type listener struct {
	process *Process
	addr    netip.AddrPort
	backlog []*conn
	closed  bool
	signal  signal
}

func (l *listener) Addr() net.Addr { return net.TCPAddrFromAddrPort(l.addr) }

func (l *listener) Accept() (net.Conn, error) {
	w := l.process.machine.world
	w.mu.Lock()
	defer w.mu.Unlock()
	for len(l.backlog) == 0 {
		if l.closed {
			return nil, opError("accept", l.Addr(), net.ErrClosed)
		}
		l.signal.wait(&w.mu, time.Time{})
	}
	c := l.backlog[0]
	l.backlog = l.backlog[1:]
	return c, nil
}

func (l *listener) Close() error {
	w := l.process.machine.world
	w.mu.Lock()
	defer w.mu.Unlock()
	if l.closed && !l.process.dead {
		return opError("close", l.Addr(), net.ErrClosed)
	}
	l.close()
	return nil
}

func (l *listener) close() {
	for _, c := range l.backlog {
		c.close()
	}
	l.closed = true
	l.backlog = nil
	delete(l.process.listeners, l.addr.Port())
	l.signal.wake()
}

// packetQueue is how many packets wait for a socket's reader; further ones are lost.
const packetQueue = 1024

type packet struct {
	data []byte
	from netip.AddrPort
	at   time.Time
}

// packetConn is a UDP socket, without deadlines. Its fields are guarded by world.mu.
type packetConn struct {
	process *Process
	addr    netip.AddrPort
	in      []packet // by time of arrival
	closed  bool
	signal  signal
}

func (c *packetConn) LocalAddr() net.Addr            { return net.UDPAddrFromAddrPort(c.addr) }
func (*packetConn) SetDeadline(time.Time) error      { return errors.ErrUnsupported }
func (*packetConn) SetReadDeadline(time.Time) error  { return errors.ErrUnsupported }
func (*packetConn) SetWriteDeadline(time.Time) error { return errors.ErrUnsupported }

func (c *packetConn) ReadFrom(p []byte) (int, net.Addr, error) {
	w := c.process.machine.world
	w.mu.Lock()
	defer w.mu.Unlock()
	for !c.closed {
		var next time.Time
		if len(c.in) > 0 {
			next = c.in[0].at
		}
		if passed(next) {
			head := c.in[0]
			c.in = slices.Delete(c.in, 0, 1)
			return copy(p, head.data), net.UDPAddrFromAddrPort(head.from), nil
		}
		c.signal.wait(&w.mu, next)
	}
	return 0, nil, net.ErrClosed
}

func (c *packetConn) WriteTo(p []byte, addr net.Addr) (int, error) {
	from := c.process.machine
	dest := addr.(*net.UDPAddr).AddrPort()
	w := from.world
	w.mu.Lock()
	defer w.mu.Unlock()
	if c.closed {
		return 0, net.ErrClosed
	}
	from.sent.add(len(p))
	to := w.machines[dest.Addr().Unmap()]
	if to == nil || to.process == nil || from.paused || to.paused || w.drops(from, to, from) || w.loses(from, to) {
		return len(p), nil
	}
	if peer := to.process.udp[dest.Port()]; peer != nil && len(peer.in) < packetQueue {
		at := w.occupy(from, to, len(p)).Add(w.delay(from, to))
		i, _ := slices.BinarySearchFunc(peer.in, at, func(p packet, at time.Time) int { return p.at.Compare(at) })
		peer.in = slices.Insert(peer.in, i, packet{bytes.Clone(p), c.addr, at})
		peer.signal.wakeAt(at)
	}
	return len(p), nil
}

func (c *packetConn) Close() error {
	w := c.process.machine.world
	w.mu.Lock()
	defer w.mu.Unlock()
	if !c.closed {
		c.close()
	}
	return nil
}

func (c *packetConn) close() {
	c.closed = true
	delete(c.process.udp, c.addr.Port())
	c.signal.wake()
}
