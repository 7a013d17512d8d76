package metadata

import (
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringcore/ringcore/metadata/ring"
)

// acceptor accepts raft's connections. It outlives a run of raft; a connection that arrives between runs
// waits for the next.
type acceptor struct {
	listener net.Listener
	arrivals chan arrival
	closed   chan struct{}
	once     sync.Once
	accepts  sync.WaitGroup
}

type arrival struct {
	conn net.Conn
	err  error
}

func newAcceptor(l net.Listener) *acceptor {
	d := &acceptor{listener: l, arrivals: make(chan arrival), closed: make(chan struct{})}
	d.accepts.Go(d.accept)
	return d
}

func (d *acceptor) accept() {
	for {
		c, err := d.listener.Accept()
		select {
		case d.arrivals <- arrival{c, err}: // raft backs off after an error
		case <-d.closed:
			if err == nil {
				_ = c.Close() // never used
			}
			return
		}
	}
}

func (d *acceptor) close() (err error) {
	d.once.Do(func() {
		close(d.closed)
		err = d.listener.Close()
	})
	d.accepts.Wait()
	return err
}

// streamLayer provides the connections of one run of raft. Raft's addresses are node ids, resolved when
// dialling. It tracks all connections, because raft leaves accepted ones open when it shuts down.
type streamLayer struct {
	acceptor *acceptor
	dial     func(ctx context.Context, node ring.NodeID) (net.Conn, error)
	self     nodeAddr
	admits   func() bool     // asked for each connection that arrives, which is otherwise closed
	ctx      context.Context // of all dialling; ended by Close
	cancel   context.CancelFunc

	mu     sync.Mutex // held only to read or change the fields below
	conns  map[*raftConn]struct{}
	closed bool
}

var _ raft.StreamLayer = (*streamLayer)(nil)

// nodeAddr is a node id as an address of raft.
type nodeAddr ring.NodeID

func (a nodeAddr) Network() string { return "ringcore" }
func (a nodeAddr) String() string  { return string(a) }

// raftConn is a connection that the layer knows of.
type raftConn struct {
	net.Conn
	layer *streamLayer
}

// Close closes the connection and makes the layer forget it.
func (c *raftConn) Close() error {
	c.layer.mu.Lock()
	delete(c.layer.conns, c)
	c.layer.mu.Unlock()
	return c.Conn.Close()
}

func newStreamLayer(cfg *Config, d *acceptor, admits func() bool) *streamLayer {
	ctx, cancel := context.WithCancel(context.Background())
	return &streamLayer{
		acceptor: d, dial: cfg.Dial, self: nodeAddr(cfg.Self.ID), admits: admits,
		ctx: ctx, cancel: cancel, conns: make(map[*raftConn]struct{}),
	}
}

// Accept implements net.Listener.
func (l *streamLayer) Accept() (net.Conn, error) {
	for {
		select {
		case a := <-l.acceptor.arrivals:
			if a.err != nil {
				return nil, a.err
			}
			if l.admits() {
				return l.track(a.conn)
			}
			_ = a.conn.Close() // never used
		case <-l.ctx.Done():
			return nil, net.ErrClosed
		}
	}
}

// Dial implements raft.StreamLayer.
func (l *streamLayer) Dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(l.ctx, timeout)
	defer cancel()
	c, err := l.dial(ctx, ring.NodeID(address))
	if err != nil {
		return nil, fmt.Errorf("dial raft of node %s: %w", address, err)
	}
	return l.track(c)
}

// track takes note of c, or closes it if the layer is closed.
func (l *streamLayer) track(c net.Conn) (net.Conn, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		_ = c.Close() // never used
		return nil, net.ErrClosed
	}
	rc := &raftConn{c, l}
	l.conns[rc] = struct{}{}
	return rc, nil
}

// Addr implements net.Listener.
func (l *streamLayer) Addr() net.Addr { return l.self }

// Close implements net.Listener. It closes every connection, but not the acceptor.
func (l *streamLayer) Close() error {
	l.cancel()
	l.mu.Lock()
	l.closed = true
	conns := slices.Collect(maps.Keys(l.conns))
	l.mu.Unlock()
	for _, c := range conns {
		_ = c.Close() // both ends learn of it by reading
	}
	return nil
}
