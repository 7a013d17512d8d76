package transport

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/ringcore/ringcore/dataplane/socket"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/fastpath"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
)

// PeersConfig configures Peers. Identity and Resolve are required.
type PeersConfig struct {
	Identity Identity
	// Resolve tells where a node listens now; false if it is not known.
	Resolve  func(ring.NodeID) (addr string, ok bool)
	Liveness *Liveness // told what works and what fails; a new one if nil
	// Members lists the nodes to probe while they are not up; by default, those known to Liveness.
	// It is called on the monitor's goroutine, and returns nil, not an empty list, while the members
	// are unknown.
	Members func() []ring.NodeID
	Clocks  *Clocks       // if not nil, receives samples of the members' clocks twice a second
	Epoch   func() uint64 // of this node's ring, for headers that bring none
	// SawEpoch is told the epoch of every answer, on the connection's reader: it must be cheap.
	SawEpoch func(from ring.NodeID, epoch uint64)
	// Refuse, if not nil, says why a request for a service must not go to node, or a stream if service is 0.
	// It must be cheap, and returns "" to let it pass.
	Refuse func(node ring.NodeID, service uint32) string
	Cork   *socket.Cork // that of the node's Server; one of its own if nil
	Off    fastpath.Off // set by tests
	Logger *slog.Logger // slog.Default() if nil

	DialTimeout time.Duration // for connecting and the hello together, or longer for a far node; 1s if 0
	MaxInFlight int           // requests under way to one peer; 16384 if 0
	// Connect opens a connection; through Identity.Network if nil.
	Connect func(ctx context.Context, addr string) (net.Conn, error)
}

func (c PeersConfig) withDefaults() PeersConfig {
	if c.Liveness == nil {
		c.Liveness = NewLiveness(c.Identity.NodeID)
	}
	if c.Members == nil {
		c.Members = c.Liveness.Down
	}
	if c.Refuse == nil {
		c.Refuse = func(ring.NodeID, uint32) string { return "" }
	}
	if c.Epoch == nil {
		c.Epoch = func() uint64 { return 0 }
	}
	if c.SawEpoch == nil {
		c.SawEpoch = func(ring.NodeID, uint64) {}
	}
	if c.Connect == nil {
		c.Connect = c.Identity.dial
	}
	c.Logger = cmp.Or(c.Logger, slog.Default())
	c.Cork = cmp.Or(c.Cork, new(socket.Cork))
	c.DialTimeout = cmp.Or(c.DialTimeout, defaultDialTimeout)
	c.MaxInFlight = cmp.Or(c.MaxInFlight, defaultMaxPeerInFlight)
	return c
}

// Peers are the other nodes of the cluster as this node reaches them.
type Peers struct {
	cfg      PeersConfig
	liveness *Liveness
	trips    *roundtrip.Table
	check    uint32
	born     time.Time // now counts from here
	ctx      context.Context
	cancel   context.CancelFunc
	conns    connSet // streams and raft connections; links close themselves

	mu    sync.RWMutex // held to find or add a peer
	peers map[ring.NodeID]*peer

	goroutines system.Group // monitor, and one for each link, dial or bypass
}

// NewPeers returns Peers without connections, and starts their monitor. Its owner must Close it.
func NewPeers(cfg PeersConfig) *Peers {
	cfg = cfg.withDefaults()
	p := &Peers{
		cfg: cfg, liveness: cfg.Liveness,
		trips: cmp.Or(roundtrip.Of(cfg.Identity.Network), new(roundtrip.Table)),
		check: wire.ClusterCheck(cfg.Identity.ClusterID), born: time.Now(),
		peers: make(map[ring.NodeID]*peer),
	}
	p.ctx, p.cancel = context.WithCancel(context.Background())
	p.goroutines.Go(p.monitor)
	return p
}

// now is the Peers' clock, a monotonic one.
func (p *Peers) now() time.Duration { return time.Since(p.born) }

// Send queues a request for node. done is called exactly once, from any
// goroutine, perhaps before Send returns; it must not block. It gets the answer,
// whatever its code, or a *wire.Error of this node's own: Unavailable or Overload
// if the request surely did not run, Maybe if it may have, Deadline if the
// deadline passed first, which says nothing of whether it ran, TooLarge.
//
// The header's kind, id, cluster and timeout are filled in, its epoch if 0. A
// zero deadline means none. body must not be changed afterwards: done may have been called,
// at the deadline, before it is written.
func (p *Peers) Send(node ring.NodeID, h wire.Header, body []byte, deadline time.Time, done func(wire.Frame, error)) {
	if err := p.send(node, &h, body, deadline, done); err != nil {
		done(wire.Frame{}, err)
	}
}

func (p *Peers) send(node ring.NodeID, h *wire.Header, body []byte, deadline time.Time, done func(wire.Frame, error)) *wire.Error {
	if len(body) > wire.MaxBody {
		return wire.Errorf(wire.TooLarge, "the request is %d bytes long, %d are allowed", len(body), wire.MaxBody)
	}
	if h.Service != 0 {
		if why := p.cfg.Refuse(node, h.Service); why != "" {
			return wire.Errorf(wire.Unavailable, "%s", why)
		}
	}
	c := call{done: done}
	now := p.now()
	if !deadline.IsZero() {
		left := time.Until(deadline) // deadline may have no monotonic reading
		if left <= 0 {
			return wire.Errorf(wire.Deadline, "the deadline passed before the request to node %s was sent", node)
		}
		h.SetTimeout(left)
		c.deadline = max(now+left, 1)
	}
	h.Kind = wire.KindRequest
	h.Cluster = p.check
	h.Sent = wire.SentAt(now)
	if h.Epoch == 0 {
		h.Epoch = p.cfg.Epoch()
	}
	return p.peer(node).send(h, body, c)
}

// Saw notes that node has connected to this one. If it was not up it is dialled at once: a
// starting node connects before it serves, and in a rolling restart the next node may stop right
// after. Any goroutine may call it; it does not block.
func (p *Peers) Saw(node ring.NodeID) {
	if !p.liveness.Up(node) {
		p.peer(node).dialNow()
	}
}

// peer finds or adds the peer of that id.
func (p *Peers) peer(node ring.NodeID) *peer {
	p.mu.RLock()
	found := p.peers[node]
	p.mu.RUnlock()
	if found != nil {
		return found
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.peers[node] == nil {
		p.peers[node] = &peer{node: node, own: p}
	}
	return p.peers[node]
}

// Call sends a request and waits for its answer. An answer whose code is not OK
// comes back as *wire.Error, with the frame besides; else the errors are Send's,
// or ctx's if it ended first, when the request may still run.
func (p *Peers) Call(ctx context.Context, node ring.NodeID, h wire.Header, body []byte) (wire.Frame, error) {
	var reply wire.Frame
	done := make(chan error, 1)
	deadline, _ := ctx.Deadline()
	p.Send(node, h, body, deadline, func(f wire.Frame, err error) { reply = f; done <- err })
	select {
	case err := <-done:
		return reply, cmp.Or(err, answerError(&reply))
	case <-ctx.Done():
		return wire.Frame{}, context.Cause(ctx)
	}
}

// answerError is the error that an answer stands for; nil if it is OK.
func answerError(f *wire.Frame) error {
	if f.Code == wire.OK {
		return nil
	}
	return &wire.Error{Code: f.Code, Message: string(f.Body), Epoch: f.Epoch}
}

// Close breaks all connections, also those that Stream and Dial gave out, and
// waits until done was called for all requests. Later ones are Unavailable.
func (p *Peers) Close() error {
	p.goroutines.Stop()
	p.cancel()
	p.conns.close()
	for _, x := range p.list() {
		x.stop()
	}
	p.goroutines.Close()
	return nil
}

func (p *Peers) list() []*peer {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return slices.Collect(maps.Values(p.peers))
}

// broke notes that the connection to node broke or could not be made.
func (p *Peers) broke(node ring.NodeID, err error) {
	if p.ctx.Err() != nil {
		return
	}
	if p.liveness.Up(node) {
		p.cfg.Logger.Info("peer lost", "peer", node, "err", err)
	}
	p.liveness.Failed(node)
}

// Digests reports whether the current connection to node supports digest reads.
func (p *Peers) Digests(node ring.NodeID) bool {
	x := p.peer(node)
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.link != nil && x.link.digests
}

// Disconnect closes the connections for requests to node, whose answers are not to be believed any more.
func (p *Peers) Disconnect(node ring.NodeID) { p.peer(node).stop() }

// Stream opens a connection of its own to node for a bulk conversation. ctx
// bounds the opening only. The caller closes the stream; Close does too.
func (p *Peers) Stream(ctx context.Context, node ring.NodeID) (*Stream, error) {
	if why := p.cfg.Refuse(node, 0); why != "" {
		return nil, wire.Errorf(wire.Unavailable, "%s", why)
	}
	c, err := p.Dial(ctx, node, wire.ConnStream)
	if err != nil {
		return nil, err
	}
	return newStream(c, node, p.check, wire.MaxBody), nil
}

// Dial opens a bare connection to node, after the hello, for the purpose conn:
// wire.ConnRaft. ctx bounds the opening only. The caller closes it; Close does too.
func (p *Peers) Dial(ctx context.Context, node ring.NodeID, conn byte) (net.Conn, error) {
	c, theirs, err := p.dial(ctx, node, conn, func() {})
	if err != nil && ctx.Err() != nil {
		return nil, fmt.Errorf("reach node %s: %w", node, errors.Join(context.Cause(ctx), err))
	}
	if err != nil {
		if p.trips.Flow(node) == nil { // else the connection for requests knows better: this one may only have lost a packet
			p.broke(node, err)
		}
		return nil, wire.Errorf(wire.Unavailable, "node %s cannot be reached: %v", node, err)
	}
	t, ok := p.conns.add(c)
	if !ok {
		return nil, errors.Join(net.ErrClosed, c.Close())
	}
	if conn == wire.ConnRaft {
		return raftConn(t, &theirs), nil
	}
	return t, nil
}

// dial connects to node for the purpose conn, within the dial timeout, and returns its hello. It
// calls accepted when the remote kernel has accepted the connection, before
// the node has answered.
func (p *Peers) dial(ctx context.Context, node ring.NodeID, conn byte, accepted func()) (net.Conn, wire.Hello, error) {
	addr, ok := p.cfg.Resolve(node)
	if !ok {
		return nil, wire.Hello{}, fmt.Errorf("no address is known for node %s", node)
	}
	say := p.cfg.Identity.hello(node)
	say.Sent = wire.SentAt(p.now())
	began, limit := time.Now(), p.trips.WaitFor(node, p.cfg.DialTimeout, 2*roundtrip.Stream) // far away, time for a second SYN
	connecting, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	first, err := p.cfg.Connect(connecting, addr)
	if err != nil {
		return nil, wire.Hello{}, fmt.Errorf("connect to %s: %w", addr, err)
	}
	accepted()
	if p.trips.To(node) == 0 {
		p.trips.Note(node, time.Since(began))
	}
	ctx, cancel = context.WithDeadline(ctx, began.Add(roundtrip.Handshake(limit, time.Since(began))))
	defer cancel()
	connect := func(ctx context.Context, addr string) (net.Conn, error) {
		c := first
		first = nil
		if c == nil { // once more, without TLS
			return p.cfg.Connect(ctx, addr)
		}
		return c, nil
	}
	c, theirs, err := p.cfg.Identity.Trust.dialHello(ctx, connect, addr, conn, say)
	if err != nil {
		if e, ok := errors.AsType[*wire.Error](err); ok && e.Code == wire.WrongCluster && e.Epoch > 0 {
			p.cfg.SawEpoch(node, e.Epoch) // of another generation, perhaps a later one
		}
		return nil, theirs, fmt.Errorf("connect to %s: %w", addr, err)
	}
	return c, theirs, nil
}

// A node is absent while its host refuses our dials (no process), or accepts them without an answer (a hung process).
// In both cases its return is noticed at once, because a starting process introduces itself before it serves, and a
// resumed one answers the pending dial.

// Absent returns how long a down node's host has been refusing dials or accepting them without an answer;
// 0 if it has not. It is safe for concurrent use and does not block.
func (p *Peers) Absent(node ring.NodeID) time.Duration {
	x := p.peer(node)
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.link != nil || x.absent == 0 {
		return 0
	}
	return max(p.now()-x.absent, 1)
}

// dial connects, and records whether the node is absent. A dial that does not reach the host proves
// nothing; any reply from the node proves it present.
func (p *peer) dial() (net.Conn, wire.Hello, error) {
	accepted := 0
	c, theirs, err := p.own.dial(p.own.ctx, p.node, wire.ConnPeer, func() {
		accepted = 1
		p.mu.Lock()
		defer p.mu.Unlock()
		p.accepted++
		p.noteAbsent()
	})
	_, answered := errors.AsType[*wire.Error](err)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.accepted -= accepted
	switch {
	case system.IsRefused(err):
		p.noteAbsent()
	case err == nil, answered, accepted == 0:
		p.absent = 0
	}
	return c, theirs, err
}

// noteAbsent records that a dial was refused, or accepted but not answered yet. mu is held.
func (p *peer) noteAbsent() {
	if p.absent == 0 {
		p.absent = max(p.own.now(), 1)
	}
}
