package transport

import (
	"cmp"
	"context"
	"errors"
	"io"
	"log/slog"
	"maps"
	"math"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/socket"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/auth"
	"github.com/ringcore/ringcore/internal/fastpath"
	"github.com/ringcore/ringcore/internal/memory"
	"github.com/ringcore/ringcore/internal/platform/outbox"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
)

// ServerConfig holds a Server's handlers and limits. A nil handler refuses the connections that
// it would serve.
type ServerConfig struct {
	Identity  Identity
	Requests  Handler                // peer and client connections; OpPing is answered without it
	Streams   StreamHandler          // stream connections
	Strangers Handler                // connections of nodes that are no members
	Member    func(ring.NodeID) bool // whether the node may connect as a peer; nobody if nil
	Epoch     func() uint64          // of this node's ring, for the answers that the Server itself gives
	Clocks    *Clocks                // what peers are told of this node's time; nothing if nil
	Liveness  *Liveness              // of the node's Peers, to tell peers that it cannot reach them; may be nil
	// OtherGeneration is told of nodes of this cluster that are of another generation and
	// were refused for it, on the connection's goroutine: it must not block. May be nil.
	OtherGeneration func(ring.NodeID, wire.Generation)
	// SawPeer is told of each node that has connected as a peer, on the connection's
	// goroutine: it must not block. May be nil.
	SawPeer func(ring.NodeID)
	Cork    *socket.Cork   // that of the node's Peers; one of its own if nil
	Off     fastpath.Off   // set by tests
	Budget  *memory.Budget // of long requests and answers; no limit if nil
	Logger  *slog.Logger   // slog.Default() if nil

	// AwaitRunning blocks while a simulated process is paused, since its timers still fire. May be nil.
	AwaitRunning func(context.Context)

	// Auth checks clients; all are served if nil. Need, which it requires, names the operation
	// of a client's request and what that needs.
	Auth *auth.Guard
	Need func(*Request) (op string, need auth.Need)

	// Enroll answers a join token's request for a certificate, from addr. It may block, and be nil.
	Enroll func(ctx context.Context, addr string, request []byte) ([]byte, *wire.Error)

	MaxConns        int           // open connections of each kind, within socket.ProcessLimits; 4096 if 0
	MaxInFlight     int           // requests in flight per client or non-member connection; 1024 if 0
	MaxPeerInFlight int           // requests under way on a peer's connection; 16384 if 0
	MaxBody         int           // bytes of a request's body; wire.MaxBody if 0
	HelloTimeout    time.Duration // from accept to the end of the hello; 5s if 0
}

func (c ServerConfig) withDefaults() ServerConfig {
	if c.Member == nil {
		c.Member = func(ring.NodeID) bool { return false }
	}
	if c.Epoch == nil {
		c.Epoch = func() uint64 { return 0 }
	}
	if c.AwaitRunning == nil {
		c.AwaitRunning = func(context.Context) {}
	}
	c.Logger = cmp.Or(c.Logger, slog.Default())
	c.Cork = cmp.Or(c.Cork, new(socket.Cork))
	c.MaxConns = cmp.Or(c.MaxConns, defaultMaxConns)
	c.MaxInFlight = cmp.Or(c.MaxInFlight, defaultMaxInFlight)
	c.MaxPeerInFlight = cmp.Or(c.MaxPeerInFlight, defaultMaxPeerInFlight)
	c.MaxBody = cmp.Or(c.MaxBody, wire.MaxBody)
	c.HelloTimeout = cmp.Or(c.HelloTimeout, defaultHelloTimeout)
	return c
}

// Server serves the connections of one TCP port. The listener's owner accepts them and passes them in, so
// a node can replace its Server, when it changes clusters, without closing the listener.
type Server struct {
	cfg    ServerConfig
	check  uint32 // short form of the cluster id
	conns  connSet
	limits admission
	raft   *raftListener
	ctx    context.Context // done when the Server closes
	cancel context.CancelFunc

	pauses  silence      // of this process; see watchPauses
	stalled atomic.Int64 // see Stalled

	goroutines system.Group // watchPauses, and one for each connection that is not raft's
}

// NewServer returns a Server that is ready for connections. Its owner must Close it.
func NewServer(cfg ServerConfig) *Server {
	cfg = cfg.withDefaults()
	s := &Server{
		cfg: cfg, check: wire.ClusterCheck(cfg.Identity.ClusterID), limits: newAdmission(cfg.MaxConns),
		raft: newRaftListener(cfg.Identity.Addr),
	}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.pauses.begin(time.Now())
	s.goroutines.Go(s.watchPauses)
	return s
}

// ServeConn takes c over. It returns at once, unless too many handshakes are under way: then
// it waits until one ends or can be evicted.
func (s *Server) ServeConn(c net.Conn) {
	slot := s.limits.handshakes.Wait(s.ctx.Done(), socket.HandshakeGrace, func() { socket.Abort(c) })
	if t, ok := s.conns.add(c); ok {
		t.slot.Store(slot)
		if s.goroutines.Go(func() { s.serve(t) }) {
			return
		}
	}
	s.cfg.Logger.Debug("connection refused", "peer", c.RemoteAddr(), "err", "the server is closed")
	slot.Release()
	_ = c.Close()
}

// RaftListener gives out raft's connections after their hello. Closing it refuses
// later ones; the Server closes those given out when it closes.
func (s *Server) RaftListener() net.Listener { return s.raft }

// Disconnect closes the connections that node has opened to a Server with a Trust.
func (s *Server) Disconnect(node ring.NodeID) {
	for _, c := range s.conns.list() {
		if from := c.node.Load(); from != nil && *from == node {
			_ = c.Close()
		}
	}
}

// Close closes all connections and waits until nothing runs for them any more. It
// may be called again.
func (s *Server) Close() error {
	s.cancel()
	_ = s.raft.Close()
	s.conns.close()
	s.goroutines.Close()
	return nil
}

// serve handles one connection until it ends.
func (s *Server) serve(c *tracked) {
	kind, hello, err := s.handshake(c)
	if err == nil {
		from := ring.NodeID(hello.NodeID)
		switch kind {
		case wire.ConnEnroll:
			err = s.serveEnroll(c)
		case wire.ConnRaft:
			if s.raft.give(raftConn(c, &hello)) {
				return // raft closes it, or Close
			}
		case wire.ConnStream:
			s.cfg.Streams.ServeStream(s.ctx, newStream(c, from, s.check, s.cfg.MaxBody))
		default:
			err = s.serveRequests(c, kind, &hello)
		}
	}
	_ = c.Close()
	if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, net.ErrClosed) {
		s.cfg.Logger.Debug("connection closed", "peer", c.RemoteAddr(), "kind", string(rune(kind)), "err", err)
	}
}

// serveRequests serves a multiplexed connection until it ends.
func (s *Server) serveRequests(nc *tracked, kind byte, hello *wire.Hello) error {
	ctx, cancel := context.WithCancel(s.ctx)
	defer cancel()
	c := &conn{
		server: s, c: nc, kind: kind, from: ring.NodeID(hello.NodeID), opened: time.Now(), handler: s.cfg.Requests, ctx: ctx,
		budget: s.cfg.Budget, slot: nc.slot.Load(), maxInFlight: int64(s.cfg.MaxInFlight), maxBytes: maxRequestBytes,
	}
	queued := maxQueued
	maxBody := s.cfg.MaxBody
	switch kind {
	case wire.ConnPeer:
		if s.cfg.SawPeer != nil {
			s.cfg.SawPeer(c.from)
		}
		c.budget = c.budget.ForMembers()
		c.slot = nil
		queued = maxPeerQueued
		c.maxInFlight = int64(s.cfg.MaxPeerInFlight)
		c.maxBytes = maxPeerRequestBytes
	case wire.ConnClient:
		c.from = ""
		c.session = s.session(nc, hello)
	case wire.ConnStrange:
		c.handler = s.cfg.Strangers
		maxBody = min(maxBody, maxNonMemberBody)
	}
	c.out = outbox.New(nc.Conn, outbox.Config{Cork: s.cfg.Cork, Caps: hello.Caps, Off: s.cfg.Off, Limit: queued, Budget: c.budget})
	c.receipts.wanted = kind == wire.ConnPeer || slices.Contains(hello.Caps, outbox.CapReceipts)
	c.frames = wire.NewReader(c, maxBody)
	c.frames.Limit(c.budget)
	if hello.Sent > 0 {
		c.transit.age(c.opened, hello.Sent)
		c.silence.begin(c.opened)
	}
	if kind != wire.ConnStrange {
		nc.caller.Store(c)
	}
	return c.serve(cancel)
}

// connSet tracks open connections, to close them at shutdown.
type connSet struct {
	mu     sync.Mutex // held to add, remove or list
	conns  map[*tracked]struct{}
	closed bool
}

// tracked is a connection that leaves its set when it is closed.
type tracked struct {
	net.Conn
	set    *connSet
	slot   atomic.Pointer[socket.Slot] // nil if this node has dialled
	node   atomic.Pointer[ring.NodeID] // the node that the caller claims to be; set only with a Trust
	caller atomic.Pointer[conn]        // set if a client or a peer sends requests on it
	once   sync.Once
	err    error
}

// add takes c into the set; false if the set is closed, c is then the
// caller's to close.
func (s *connSet) add(c net.Conn) (*tracked, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil, false
	}
	if s.conns == nil {
		s.conns = make(map[*tracked]struct{})
	}
	t := &tracked{Conn: socket.Direct(c), set: s}
	s.conns[t] = struct{}{}
	return t, true
}

// close closes all connections of the set and lets none in any more.
func (s *connSet) close() {
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	for _, t := range s.list() {
		_ = t.Close()
	}
}

func (s *connSet) list() []*tracked {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.conns))
}

// NetConn is the connection that t wraps.
func (t *tracked) NetConn() net.Conn { return t.Conn }

// abort makes all reads and writes fail. Close must follow.
func (t *tracked) abort() { socket.Abort(t.Conn) }

// Close closes the connection, once.
func (t *tracked) Close() error {
	t.once.Do(func() {
		t.set.mu.Lock()
		delete(t.set.conns, t)
		t.set.mu.Unlock()
		t.err = t.Conn.Close()
		t.slot.Load().Release()
	})
	return t.err
}

// A connection that just closes leaves its caller in doubt about every request in transit. So
// a node that stops ends each with a go-away: a reply with FlagLast and ShuttingDown, which says
// that no request without a reply has run or will. Its ID is no request's, so callers that do
// not know it ignore it.

var errGoAway = errors.New("the node shuts down")

// goAway is the state of a connection on its way to the go-away.
type goAway struct {
	unanswered atomic.Int64 // requests whose reply is not queued yet; raised before refusing is read
	refusing   atomic.Bool  // no further request runs
	sent       atomic.Bool
}

// GoAway refuses further requests of clients and peers, lets those under way finish, and returns
// when all callers have hung up, or after limit. Close must follow.
func (s *Server) GoAway(limit time.Duration) {
	for end := time.Now().Add(limit); s.sendGoAways() > 0 && time.Now().Before(end); {
		time.Sleep(2 * time.Millisecond)
	}
}

// sendGoAways tells the callers that have all their replies, and returns how many are connected.
func (s *Server) sendGoAways() (connected int) {
	for _, t := range s.conns.list() {
		c := t.caller.Load()
		if c == nil {
			continue
		}
		connected++
		// A request counts itself as unanswered before it reads refusing, and here the order is the reverse. So each
		// request is either counted here or refused there, and none runs after the go-away.
		c.goAway.refusing.Store(true)
		if c.goAway.unanswered.Load() != 0 {
			continue
		}
		if sent := c.goAway.sent.Swap(true); !sent {
			h := wire.Header{Kind: wire.KindReply, Flags: wire.FlagLast, Code: wire.ShuttingDown, ID: math.MaxUint64, Cluster: s.check}
			_ = c.out.Force(&h, nil) // fails only if the caller has gone
		}
	}
	return connected
}
