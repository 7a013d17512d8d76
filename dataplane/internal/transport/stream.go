package transport

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
)

// StreamHandler serves bulk conversations that other nodes begin.
type StreamHandler interface {
	// ServeStream runs on a goroutine of its own, which the Server owns and waits for. ctx
	// is done, and the stream closed, when the Server closes. The stream ends when it returns.
	ServeStream(ctx context.Context, s *Stream)
}

// Stream is a conversation of frames on a connection of its own. Reading and
// writing may go on at the same time, each by one goroutine at a time. A write
// blocks while the other side does not read: that is the back-pressure.
type Stream struct {
	c      net.Conn
	peer   ring.NodeID
	check  uint32
	frames *wire.Reader
	out    []byte // written, not yet flushed

	mu       sync.Mutex    // held to move the deadline
	patience time.Duration // how far away the deadline was when it was set; not above 0 if it cannot move
}

func newStream(c net.Conn, peer ring.NodeID, check uint32, maxBody int) *Stream {
	s := &Stream{c: c, peer: peer, check: check}
	s.frames = wire.NewReader(streamReader{s}, maxBody)
	return s
}

// streamReader notes the progress of long frames.
type streamReader struct{ *Stream }

func (r streamReader) Read(p []byte) (int, error) {
	n, err := r.c.Read(p)
	if n > 0 && r.frames.Long() {
		r.renewDeadline()
	}
	return n, err
}

func (s *Stream) renewDeadline() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.patience > 0 {
		_ = s.c.SetDeadline(time.Now().Add(s.patience)) // the next read or write fails too
	}
}

// write writes b in pieces, to notice progress.
func (s *Stream) write(b []byte) error {
	for {
		n, err := s.c.Write(b[:min(len(b), streamPiece)])
		b = b[n:]
		if err != nil || len(b) == 0 {
			return err
		}
		s.renewDeadline()
	}
}

// Peer is the node at the other end.
func (s *Stream) Peer() ring.NodeID { return s.peer }

// ReadFrame reads the next frame; its body is the caller's. io.EOF says that the
// other side closed the stream between two frames.
func (s *Stream) ReadFrame() (wire.Frame, error) {
	f, err := s.frames.Read()
	if err != nil {
		return wire.Frame{}, err
	}
	if f.Cluster != s.check {
		return wire.Frame{}, otherCluster(f.Cluster, s.check)
	}
	return f, nil
}

// WriteFrame queues a frame and writes when enough has gathered; Flush writes the
// rest. It fills in the header's cluster and does not keep body.
func (s *Stream) WriteFrame(h *wire.Header, body []byte) error {
	if len(body) > wire.MaxBody {
		return fmt.Errorf("write frame of %d bytes: %w", len(body), wire.ErrTooLong)
	}
	framed := *h
	framed.Cluster = s.check
	s.out = wire.AppendFrame(s.out, &framed, body)
	if len(s.out) < streamBuffer {
		return nil
	}
	return s.Flush()
}

// Flush writes what WriteFrame has queued.
func (s *Stream) Flush() error {
	if len(s.out) == 0 {
		return nil
	}
	err := s.write(s.out)
	s.out = s.out[:0]
	if cap(s.out) > keepBuffer {
		s.out = nil
	}
	return err
}

// SetDeadline bounds all reads and writes, also those under way; zero lifts it. Whenever a part of a long frame
// moves, the time begins anew.
func (s *Stream) SetDeadline(t time.Time) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.patience = time.Until(t)
	return s.c.SetDeadline(t)
}

// Close closes the connection and discards unflushed frames. It unblocks readers and writers, and is
// idempotent.
func (s *Stream) Close() error { return s.c.Close() }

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
