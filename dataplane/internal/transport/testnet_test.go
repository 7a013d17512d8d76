package transport

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/network"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/metadata/ring"
)

var discard = slog.New(slog.DiscardHandler)

// testNet opens Servers and Peers: each node on a simulated machine of its own, or all on loopback.
type testNet struct {
	t     testing.TB
	world *sim.World   // nil on loopback
	dials atomic.Int64 // by all Peers

	mu       sync.Mutex
	machines map[ring.NodeID]*sim.Machine
	addrs    map[ring.NodeID]string
}

// loopback is for the few tests of real sockets.
func loopback(t testing.TB) *testNet {
	return &testNet{t: t, machines: make(map[ring.NodeID]*sim.Machine), addrs: make(map[ring.NodeID]string)}
}

// simulate runs story in virtual time.
func simulate(t *testing.T, story func(t *testing.T, w *testNet)) {
	t.Helper()
	sim.Run(t, testenv.Rand(t).Uint64(), func(t *testing.T, world *sim.World) {
		w := loopback(t)
		w.world = world
		story(t, w)
	})
}

// machine returns the machine of a node, which it makes if there is none.
func (w *testNet) machine(id ring.NodeID) *sim.Machine {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.machines[id] == nil {
		w.machines[id] = w.world.NewMachine(string(id))
	}
	return w.machines[id]
}

// network returns the network of a node, and an address with a free port on it.
func (w *testNet) network(id ring.NodeID) (_ network.Network, free string) {
	if w.world == nil {
		return network.OS{}, "127.0.0.1:0"
	}
	m := w.machine(id)
	return m.Start(), m.Addr(0)
}

// breakLinks breaks or mends the two directions between two nodes.
func (w *testNet) breakLinks(a, b ring.NodeID, there, back bool) {
	w.world.SetLink(w.machine(a), w.machine(b), sim.Link{Broken: there})
	w.world.SetLink(w.machine(b), w.machine(a), sim.Link{Broken: back})
}

// delay makes each direction between two nodes take exactly d.
func (w *testNet) delay(a, b ring.NodeID, d time.Duration) {
	w.world.SetLink(w.machine(a), w.machine(b), sim.Link{Delay: d, Steady: true})
	w.world.SetLink(w.machine(b), w.machine(a), sim.Link{Delay: d, Steady: true})
}

func (w *testNet) resolve(id ring.NodeID) (addr string, ok bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	addr, ok = w.addrs[id]
	return addr, ok
}

// listen opens the port of a node: the one that it had before, if any.
func (w *testNet) listen(id ring.NodeID) net.Listener {
	w.t.Helper()
	nw, free := w.network(id)
	known, _ := w.resolve(id)
	l, err := nw.Listen(w.t.Context(), cmp.Or(known, free))
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() { _ = l.Close() })
	w.mu.Lock()
	defer w.mu.Unlock()
	w.addrs[id] = l.Addr().String()
	return l
}

// dial opens a connection from the machine of node "a".
func (w *testNet) dial(ctx context.Context, addr string) (net.Conn, error) {
	nw, _ := w.network("a")
	return nw.Dial(ctx, addr)
}

// connect is dial for a connection that must come about. It is closed with the test.
func (w *testNet) connect(addr string) net.Conn {
	w.t.Helper()
	c, err := w.dial(w.t.Context(), addr)
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() { _ = c.Close() })
	return c
}

// testNode is a Server behind a listener.
type testNode struct {
	w      *testNet
	id     Identity
	server *Server
	l      net.Listener
	accept sync.WaitGroup
}

// identity is that of a node in the tests' only cluster.
func identity(node ring.NodeID) Identity { return Identity{ClusterID: "c1", NodeID: node} }

// serve opens the Server of a node, by default "b".
func (w *testNet) serve(cfg ServerConfig) *testNode {
	w.t.Helper()
	cfg.Identity = cmp.Or(cfg.Identity, identity("b"))
	l := w.listen(cfg.Identity.NodeID)
	cfg.Identity.Addr, cfg.Logger = l.Addr().String(), discard
	if cfg.Member == nil {
		cfg.Member = func(ring.NodeID) bool { return true }
	}
	if w.world == nil {
		cfg.HelloTimeout = time.Minute // the machine may be slow
	}
	n := &testNode{w: w, id: cfg.Identity, server: NewServer(cfg), l: l}
	n.accept.Go(func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			n.server.ServeConn(c)
		}
	})
	w.t.Cleanup(n.stop)
	return n
}

// stop kills the node; again is fine.
func (n *testNode) stop() {
	_ = n.l.Close()
	n.accept.Wait()
	_ = n.server.Close()
}

// peers opens the Peers of a node, by default "a".
func (w *testNet) peers(cfg PeersConfig) *Peers {
	cfg.Identity, cfg.Logger = cmp.Or(cfg.Identity, identity("a")), discard
	if cfg.Resolve == nil {
		cfg.Resolve = w.resolve
	}
	if nw, _ := w.network(cfg.Identity.NodeID); cfg.Connect == nil {
		cfg.Connect = func(ctx context.Context, addr string) (net.Conn, error) {
			w.dials.Add(1)
			return nw.Dial(ctx, addr)
		}
	}
	if w.world == nil {
		cfg.DialTimeout = time.Minute // the machine may be slow
	}
	p := NewPeers(cfg)
	w.t.Cleanup(func() { _ = p.Close() })
	return p
}

// pair opens the Server of "b", and the Peers of "a" that watch it. It returns when "b" is up.
func (w *testNet) pair(h Handler) (*testNode, *Peers, *Liveness) {
	w.t.Helper()
	n, p := w.serve(ServerConfig{Requests: h}), w.peers(PeersConfig{Members: onlyB})
	waitUp(w.t, p.liveness, "b", true)
	return n, p, p.liveness
}

func onlyB() []ring.NodeID { return []ring.NodeID{"b"} }

// askOf sends a request to "b" and returns where its end will be told.
func askOf(p *Peers, op wire.Op, body []byte, timeout time.Duration) <-chan error {
	end := make(chan error, 1)
	p.Send("b", wire.Header{Op: op}, body, time.Now().Add(timeout), func(_ wire.Frame, err error) { end <- err })
	return end
}

// tappedConn calls before with each piece of at most 64 KiB that is written.
type tappedConn struct {
	net.Conn
	before func(piece []byte)
}

func (c tappedConn) Write(b []byte) (written int, err error) {
	for piece := range slices.Chunk(b, 64<<10) {
		c.before(piece)
		n, err := c.Conn.Write(piece)
		if written += n; err != nil {
			return written, err
		}
	}
	return written, nil
}

// tap is a PeersConfig.Connect that makes tappedConns.
func (w *testNet) tap(before func(piece []byte)) func(context.Context, string) (net.Conn, error) {
	return func(ctx context.Context, addr string) (net.Conn, error) {
		c, err := w.dial(ctx, addr)
		if err != nil {
			return nil, err
		}
		return tappedConn{c, before}, nil
	}
}

// handlerFunc is a function as a Handler.
type handlerFunc func(*Request)

func (f handlerFunc) Serve(r *Request) { f(r) }

// streamFunc is a function as a StreamHandler.
type streamFunc func(context.Context, *Stream)

func (f streamFunc) ServeStream(ctx context.Context, s *Stream) { f(ctx, s) }

// echo answers every request with its own body and epoch 7.
var echo = handlerFunc(func(r *Request) { r.Reply(wire.OK, 7, r.Body) })

// holder keeps requests instead of answering them.
type holder struct{ held chan *Request }

func newHolder() *holder           { return &holder{held: make(chan *Request, 1<<16)} }
func (h *holder) Serve(r *Request) { h.held <- r }

// soon is a context for what must happen, but not at once.
func soon(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	t.Cleanup(cancel)
	return ctx
}

// waitUp waits until l says of node what is wanted.
func waitUp(t testing.TB, l *Liveness, node ring.NodeID, want bool) {
	t.Helper()
	ctx := soon(t)
	for {
		changed := l.Changed()
		if l.Up(node) == want {
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
			t.Fatalf("node %s is never up=%v", node, want)
		}
	}
}

// receive waits for a value on c.
func receive[T any](t testing.TB, c <-chan T) T {
	t.Helper()
	select {
	case v := <-c:
		return v
	case <-soon(t).Done():
		t.Fatal("nothing came")
		panic("unreachable")
	}
}

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func wantOK(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
