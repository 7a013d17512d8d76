package coverage

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/ringcore/ringcore/dataplane/internal/cluster"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// The fakes: a cluster of Coverages in one process, whose vnodes are maps, joined by channels.

const testService = "notes"

// hangTime is longer than every timeout.
const hangTime = 5 * time.Minute

// fakeCluster must be used inside a synctest bubble.
type fakeCluster struct {
	nodes map[ring.NodeID]*fakeNode
	info  wire.ServiceInfo

	mu     sync.Mutex
	newest *ring.Ring
	// meddle is called before a request is delivered, and may block.
	meddle func(to ring.NodeID, h wire.Header)
}

type fakeNode struct {
	c       *fakeCluster
	id      ring.NodeID
	cover   *Coverage
	local   *fakeLocal
	current atomic.Pointer[ring.Ring]
	down    atomic.Bool // nobody reaches it, and all know
}

// listRing is a ring of 8 partitions that all have the same list; "x*" is catching up.
func listRing(epoch ring.Epoch, gen ring.Gen, list ...string) *ring.Ring {
	g := ring.New(8, max(len(list), 1), "x").WithEpoch(epoch)
	for p := range g.Assignments {
		a := ring.Assignment{Gen: gen}
		for _, n := range list {
			id, catching := strings.CutSuffix(n, "*")
			a.Replicas = append(a.Replicas, ring.Replica{Node: ring.NodeID(id), CatchingUp: catching})
		}
		g.Assignments[p] = a
	}
	return g
}

// partitionOf is where the tests' keys are.
func partitionOf(key string) ring.Partition { return ring.Locate(ring.HashKey("b", []byte(key)), 8) }

// withOwners gives the partitions other than that of key "k" to the given nodes in
// turn: the fallbacks of "k" are found there.
func withOwners(g *ring.Ring, owners ...ring.NodeID) *ring.Ring {
	p := int(partitionOf("k"))
	for d := 1; d < g.Q(); d++ {
		g.Assignments[(p+d)%g.Q()] = ring.Assignment{Gen: 1, Replicas: []ring.Replica{{Node: owners[(d-1)%len(owners)]}}}
	}
	return g
}
func abc(list ...string) *ring.Ring { return listRing(10, 5, list...) }

func newFakeCluster(t *testing.T, n int, g *ring.Ring, ids ...ring.NodeID) *fakeCluster {
	c := &fakeCluster{nodes: make(map[ring.NodeID]*fakeNode), newest: g, info: wire.ServiceInfo{Name: testService, N: n}}
	for _, id := range ids {
		x := &fakeNode{c: c, id: id}
		x.current.Store(g)
		x.local = &fakeLocal{node: x, slots: make(map[ring.Partition]items), hints: make(map[ring.NodeID]items)}
		view := cluster.View{Self: id, Rings: x, Local: x.local, Peers: x, Up: c.up, Log: slog.New(slog.DiscardHandler)}.WithDefaults()
		x.cover = New(Config{View: view, OpenStream: x.openStream, Counted: c.counted})
		c.nodes[id] = x
		t.Cleanup(x.cover.Close)
	}
	return c
}

func (c *fakeCluster) counted(holder ring.NodeID, _ uint32, p ring.Partition) bool {
	return c.nodes[holder].local.counted && p == partitionOf("k")
}

func (c *fakeCluster) up(id ring.NodeID) bool { return c.nodes[id] != nil && !c.nodes[id].down.Load() }

// learn lets nodes see g; no nodes: only Fetch brings it.
func (c *fakeCluster) learn(g *ring.Ring, ids ...ring.NodeID) {
	c.mu.Lock()
	c.newest = g
	c.mu.Unlock()
	for _, id := range ids {
		c.nodes[id].current.Store(g)
	}
}

func (x *fakeNode) Ring() *ring.Ring { return x.current.Load() }

func (x *fakeNode) Fetch(_ context.Context, epoch ring.Epoch, _ ring.NodeID) error {
	x.c.mu.Lock()
	defer x.c.mu.Unlock()
	if x.c.newest.Epoch < epoch {
		return errors.New("nobody has it")
	}
	x.current.Store(x.c.newest)
	return nil
}

// Send answers pings, and requests for the hint stores.
func (x *fakeNode) Send(to ring.NodeID, h wire.Header, _ []byte, deadline time.Time, done func(wire.Frame, error)) {
	late := time.AfterFunc(time.Until(deadline), func() { done(wire.Frame{}, wire.Errorf(wire.Deadline, "late")) })
	go func() {
		if x.c.meddle != nil {
			x.c.meddle(to, h)
		}
		switch peer := x.c.nodes[to]; {
		case !late.Stop():
		case !x.c.up(to):
			done(wire.Frame{}, wire.Errorf(wire.Unavailable, "node %s is down", to))
		default:
			done(wire.Frame{Header: wire.Header{Epoch: uint64(peer.Ring().Epoch)}, Body: peer.local.hintStores()}, nil)
		}
	}()
}

// items are records by key.
type items map[string]wire.Item

// fakeLocal is a node's vnodes.
type fakeLocal struct {
	cluster.Local // the methods that coverage must not call
	node          *fakeNode
	counted       bool // a quorum has counted its hints

	mu    sync.Mutex
	slots map[ring.Partition]items
	hints map[ring.NodeID]items
	// coverGate is called before each item.
	coverGate func(c *wire.CoverCall, n int) error
}

// Dispatch gets only requests for the hint stores.
func (l *fakeLocal) Dispatch(r *wire.Request) { r.Reply(wire.OK, 0, l.hintStores()) }

// check tells whether the node serves c.
func (l *fakeLocal) check(g *ring.Ring, c *wire.CoverCall) wire.Code {
	switch a := g.Assignments[c.Partition]; {
	case c.For != "":
	case cluster.SlotIndex(a.Replicas, l.node.id) < 0:
		return wire.Moved
	case c.Gen > uint64(a.Gen):
		return wire.Behind
	case c.Gen < uint64(a.Rebuilt):
		return wire.Stale
	}
	return wire.OK
}

func (l *fakeLocal) Service(id uint32) (wire.ServiceInfo, bool) {
	return l.node.c.info, id == wire.ServiceID(testService)
}

// put places a record in a node's slot behind the router's back.
func (x *fakeNode) put(p ring.Partition, key, value string, time uint64, deleted bool) {
	x.local.mu.Lock()
	defer x.local.mu.Unlock()
	if x.local.slots[p] == nil {
		x.local.slots[p] = make(items)
	}
	x.local.slots[p][key] = wire.Item{Key: []byte(key), Stamp: wire.Stamp{Time: time}, Value: []byte(value), Deleted: deleted}
}

func (l *fakeLocal) hintStores() (list []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for owner, at := range l.hints {
		for key := range at {
			list = wire.AppendHintStore(list, &wire.HintStore{Partition: uint16(partitionOf(key)), For: string(owner)})
		}
	}
	return list
}

func (l *fakeLocal) Cover(_ context.Context, c *wire.CoverCall, emit func(*wire.Item) error) error {
	g := l.node.Ring()
	if code := l.check(g, c); code != wire.OK {
		return &wire.Error{Code: code, Epoch: uint64(g.Epoch)}
	}
	l.mu.Lock()
	at := maps.Clone(l.slots[ring.Partition(c.Partition)])
	if c.For != "" {
		at = maps.Clone(l.hints[ring.NodeID(c.For)])
		maps.DeleteFunc(at, func(key string, _ wire.Item) bool { return partitionOf(key) != ring.Partition(c.Partition) })
	}
	gate := l.coverGate
	l.mu.Unlock()
	n := 0
	for _, key := range slices.Sorted(maps.Keys(at)) {
		if key <= string(c.After) {
			continue
		}
		if gate != nil {
			if err := gate(c, n); err != nil {
				return err
			}
		}
		it := at[key]
		if err := emit(&it); err != nil {
			return err
		}
		n++
	}
	return nil
}

// openStream joins two goroutines by channels of frames.
func (x *fakeNode) openStream(_ context.Context, to ring.NodeID) (FrameStream, error) {
	if !x.c.up(to) {
		return nil, wire.Errorf(wire.Unavailable, "node %s is down", to)
	}
	ctx, cancel := context.WithCancel(context.Background())
	a, b := make(chan wire.Frame), make(chan wire.Frame)
	near, far := &fakeStream{ctx, cancel, a, b, nil}, &fakeStream{ctx, cancel, b, a, nil}
	go func() {
		defer cancel()
		first, err := far.ReadFrame()
		if err == nil {
			x.c.nodes[to].cover.ServeStream(ctx, far, first)
		}
	}()
	return near, nil
}

type fakeStream struct {
	ctx    context.Context
	cancel context.CancelFunc
	in     <-chan wire.Frame
	out    chan<- wire.Frame
	queued []wire.Frame
}

func (s *fakeStream) ReadFrame() (wire.Frame, error) {
	select {
	case f := <-s.in:
		return f, nil
	case <-s.ctx.Done():
		return wire.Frame{}, io.EOF
	}
}

func (s *fakeStream) WriteFrame(h *wire.Header, body []byte) error {
	s.queued = append(s.queued, wire.Frame{Header: *h, Body: bytes.Clone(body)})
	return nil
}

func (s *fakeStream) Flush() error {
	for _, f := range s.queued {
		select {
		case s.out <- f:
		case <-s.ctx.Done():
			return io.ErrClosedPipe
		}
	}
	s.queued = nil
	return nil
}

func (s *fakeStream) Close() error {
	s.cancel()
	return nil
}

func wantOK(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantCode(t *testing.T, err error, code wire.Code, text string) {
	t.Helper()
	if !errors.Is(err, &wire.Error{Code: code}) || !strings.Contains(err.Error(), text) {
		t.Fatalf("error is %v, want %v with %q", err, code, text)
	}
}
