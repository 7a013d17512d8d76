package hosttest

import (
	"bytes"
	"context"
	"errors"
	"net"
	"sync"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
)

const streamPort = 7400

// Net lets a test see, lose or stop each frame of the streams between the nodes of a world.
type Net struct {
	w *World

	mu    sync.Mutex
	links map[string]*Link // by the dialler's address
	hook  func(*Passing) Treatment
}

// Passing is a frame on its way.
type Passing struct {
	From, To ring.NodeID
	Opened   wire.Op // what the stream is for
	Answer   bool    // from the side that was dialled
	N        int     // frames of the stream before this one, both ways
	ended    bool    // behind the end of a handoff, or that end itself
	Link     *Link
	wire.Header
}

// End reports whether it is the last request of a handoff.
func (p *Passing) End() bool { return p.ended && !p.Answer }

// Ready reports whether it is the answer to that.
func (p *Passing) Ready() bool { return p.ended && p.Answer }

// Treatment is what becomes of a frame.
type Treatment int

const (
	Deliver Treatment = iota
	Lose              // it never arrives, and nobody is told
	Sever             // the stream breaks
)

func (n *Net) SetHook(h func(*Passing) Treatment) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.hook = h
}

// Link is a stream as both its ends share it.
type Link struct {
	net      *Net
	from, to ring.NodeID
	conn     net.Conn // the dialler's end
	Closed   chan struct{}
	once     sync.Once

	mu     sync.Mutex
	opened wire.Op
	frames int
	last   uint64 // id of the end of a handoff, once that has passed
}

func (l *Link) close() {
	l.once.Do(func() {
		close(l.Closed)
		_ = l.conn.Close() // its first Close
	})
}

// disconnect breaks all connections of a node.
func (n *Net) disconnect(id ring.NodeID) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, l := range n.links {
		if l.from == id || l.to == id {
			l.close()
		}
	}
}

// Dial implements Dialer.
func (v *View) Dial(ctx context.Context, to ring.NodeID) (env.Stream, error) {
	n := v.N.World.Net
	target := v.N.World.Nodes[to]
	if target == nil || !target.Up() || v.isDead() {
		return nil, errNodeDown
	}
	conn, err := v.process.Dial(ctx, target.Addr(streamPort))
	if err != nil {
		return nil, err
	}
	l := &Link{net: n, from: v.N.ID, to: to, conn: conn, Closed: make(chan struct{})}
	n.mu.Lock()
	defer n.mu.Unlock()
	if !target.Up() || v.isDead() { // disconnect has missed it
		l.close()
		return nil, errNodeDown
	}
	n.links[conn.LocalAddr().String()] = l
	return &stream{Conn: conn, link: l}, nil
}

var errNodeDown = errors.New("connection refused: a node is down")

// listen has m serve the streams that others open, until the node's listener is closed.
func (n *Node) listen(m *Host) {
	n.World.T.Helper()
	l, err := n.Machine.Start().Listen(context.Background(), n.Addr(streamPort))
	if err != nil {
		n.World.T.Fatal(err)
	}
	n.listener = l
	n.streams.Go(func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			n.streams.Go(func() { n.World.Net.serve(m, conn) })
		}
	})
}

func (n *Net) serve(m *Host, conn net.Conn) {
	st := &stream{Conn: conn, answers: true}
	defer func() { _ = st.Close() }() // m may have closed it
	if f, err := st.ReadFrame(); err == nil {
		n.mu.Lock()
		st.link = n.links[conn.RemoteAddr().String()]
		n.mu.Unlock()
		m.ServeStream(context.Background(), st, f)
	}
}

// pass asks the hook what becomes of a frame.
func (l *Link) pass(h *wire.Header, answer bool) Treatment {
	l.net.w.stir()
	l.net.mu.Lock()
	hook := l.net.hook
	l.net.mu.Unlock()
	l.mu.Lock()
	if l.frames == 0 {
		l.opened = h.Op
	}
	if !answer && h.Op == wire.OpHandoff && h.Flags&wire.FlagLast != 0 {
		l.last = h.ID
	}
	ended := l.last > 0 && h.ID == l.last
	p := &Passing{From: l.from, To: l.to, Opened: l.opened, Answer: answer, N: l.frames, ended: ended, Link: l, Header: *h}
	l.frames++
	l.mu.Unlock()
	if hook == nil {
		return Deliver
	}
	return hook(p)
}

// stream is one end of a link.
type stream struct {
	net.Conn
	link    *Link
	answers bool // the dialled side
	out     []wire.Frame
}

func (s *stream) ReadFrame() (wire.Frame, error) { return wire.ReadFrame(s.Conn, wire.MaxBody) }

func (s *stream) WriteFrame(h *wire.Header, body []byte) error {
	s.out = append(s.out, wire.Frame{Header: *h, Body: bytes.Clone(body)})
	return nil
}

func (s *stream) Flush() error {
	for _, f := range s.out {
		switch s.link.pass(&f.Header, s.answers) {
		case Lose:
			continue
		case Sever:
			s.link.close()
			return net.ErrClosed
		}
		if _, err := s.Write(wire.AppendFrame(nil, &f.Header, f.Body)); err != nil {
			return err
		}
	}
	s.out = nil
	return nil
}

func (s *stream) Close() error {
	if !s.answers {
		s.link.close()
		return nil
	}
	return s.Conn.Close()
}

func Hinted(f *Passing) bool { return f.Opened == wire.OpHandoff && f.Gen == 0 && !f.Answer }
