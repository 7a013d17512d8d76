package transport

import (
	"errors"
	"net"
	"slices"
	"sync"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// raftListener is a net.Listener that gives out connections which have been
// accepted, and have said hello, elsewhere.
type raftListener struct {
	addr   raftAddr
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

func newRaftListener(addr string) *raftListener {
	return &raftListener{addr: raftAddr(addr), conns: make(chan net.Conn), closed: make(chan struct{})}
}

// give waits until somebody accepts c; false if the listener is closed.
func (l *raftListener) give(c net.Conn) bool {
	select {
	case l.conns <- c:
		return true
	case <-l.closed:
		return false
	}
}

// Accept waits for the next connection, or fails with net.ErrClosed.
func (l *raftListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close makes Accept fail. It may be called again.
func (l *raftListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

// Addr is the node's address as others dial it.
func (l *raftListener) Addr() net.Addr { return l.addr }

type raftAddr string

func (raftAddr) Network() string  { return "tcp" }
func (a raftAddr) String() string { return string(a) }

// capRaftFrames in a Hello's Caps says that the speaker sends and reads raft's stream in frames.
const capRaftFrames = "raft-frames"

// raftChunk is the longest body of such a frame.
const raftChunk = 32 << 10

// raftHeader is the header of each.
var raftHeader = wire.Header{Kind: wire.KindChunk}

// framedConn carries raft's stream in checksummed frames. Raft's own protocol has no checksum: it
// would store a damaged entry, and panics on one that it cannot decode. One goroutine may read
// while another writes.
type framedConn struct {
	net.Conn
	unread []byte // of the last frame
}

// raftConn returns c as raft is to use it with a node that has said hello.
func raftConn(c net.Conn, hello *wire.Hello) net.Conn {
	if !slices.Contains(hello.Caps, capRaftFrames) {
		return c
	}
	return &framedConn{Conn: c}
}

func (c *framedConn) Read(p []byte) (int, error) {
	for len(c.unread) == 0 {
		f, err := wire.ReadFrame(c.Conn, raftChunk)
		if err != nil {
			return 0, err
		}
		if f.Header != raftHeader { // the connection's first byte, which says its kind, has no checksum
			return 0, errors.New("frame is not of raft's stream")
		}
		c.unread = f.Body
	}
	n := copy(p, c.unread)
	c.unread = c.unread[n:]
	return n, nil
}

func (c *framedConn) Write(p []byte) (n int, err error) {
	for chunk := range slices.Chunk(p, raftChunk) {
		if _, err := c.Conn.Write(wire.AppendFrame(nil, &raftHeader, chunk)); err != nil {
			return n, err
		}
		n += len(chunk)
	}
	return n, nil
}
