package metadata

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/metadata/ring"
)

// patience bounds every wait of these tests, in virtual time.
const patience = 30 * time.Second

const raftPort = 7400

// cluster is several Stores on simulated machines, without the rest of a node.
type cluster struct {
	t     *testing.T
	world *sim.World
	tune  func(*Config) // changes a node's configuration; may be nil
	sent  counts        // by all nodes

	mu       sync.Mutex // guards the maps
	machines map[ring.NodeID]*sim.Machine
	nodes    map[ring.NodeID]*node // those that run

	inTransit atomic.Pointer[func(context.Context, wire.Op)] // if set, runs before each reply is delivered
}

// node is one Store and what stands in for the rest of a real node.
type node struct {
	*sim.Machine
	c      *cluster
	id     ring.NodeID
	store  *Store
	stop   context.CancelFunc
	drives sync.WaitGroup
}

// simulate runs story in virtual time, with a cluster that has no nodes yet.
func simulate(t *testing.T, story func(t *testing.T, c *cluster)) {
	t.Helper()
	sim.Run(t, testenv.Rand(t).Uint64(), func(t *testing.T, w *sim.World) {
		c := &cluster{t: t, world: w, machines: make(map[ring.NodeID]*sim.Machine), nodes: make(map[ring.NodeID]*node)}
		t.Cleanup(func() {
			w.Heal()
			for _, n := range c.all() {
				n.kill()
			}
		})
		story(t, c)
	})
}

// machine returns the machine of a node, which it makes if there is none.
func (c *cluster) machine(id ring.NodeID) *sim.Machine {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.machines[id] == nil {
		c.machines[id] = c.world.NewMachine(nodeName(id))
	}
	return c.machines[id]
}

// start opens the Store of a node and lets it drive its transfers.
func (c *cluster) start(name string, first *State) *node {
	c.t.Helper()
	n := &node{Machine: c.machine(nodeID(name)), c: c, id: nodeID(name)}
	p := n.Start()
	listener, err := p.Listen(c.t.Context(), n.Addr(raftPort))
	if err != nil {
		c.t.Fatal(err)
	}
	cfg := Config{
		Dir: n.Dir(), Self: testMember(name), Listener: listener, Dial: n.dial, BeforeWrite: p.AwaitWrite,
		Caller: n, Up: c.up, Logger: slog.New(slog.DiscardHandler),
	}
	if c.tune != nil {
		c.tune(&cfg)
	}
	if n.store, err = Open(cfg, first); err != nil {
		c.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	n.stop = cancel
	c.mu.Lock()
	c.nodes[n.id] = n
	c.mu.Unlock()
	n.drives.Go(func() { n.drive(ctx) })
	return n
}

// grow makes a settled cluster of n1, n2 and so on, with q partitions.
func (c *cluster) grow(q, size int) []*node {
	c.t.Helper()
	nodes := []*node{c.birth("n1", q)}
	c.leader()
	for i := 1; i < size; i++ {
		nodes = append(nodes, c.join(fmt.Sprint("n", i+1), nodes[i-1]))
	}
	for _, n := range nodes {
		n.settled(size, votersFor(size))
	}
	return nodes
}

// birth starts the first node.
func (c *cluster) birth(name string, q int) *node {
	return c.start(name, Birth(testMember(name), q, 3))
}

// join has name admitted through another node's Serve and starts it.
func (c *cluster) join(name string, through *node) *node {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), patience)
	defer cancel()
	reply, err := through.store.Admit(ctx, JoinRequest{Member: testMember(name)})
	if err != nil {
		c.t.Fatal(err)
	}
	st, err := Decode(reply.State)
	if err != nil {
		c.t.Fatal(err)
	}
	return c.start(name, st)
}

// kill stops a node; the others see it go.
func (n *node) kill() {
	n.c.t.Helper()
	n.c.mu.Lock()
	delete(n.c.nodes, n.id)
	n.c.mu.Unlock()
	n.stop()
	if err := n.store.Close(); err != nil {
		n.c.t.Errorf("close %s: %v", n.id, err)
	}
	n.drives.Wait()
}

// all returns the running nodes but those given.
func (c *cluster) all(not ...*node) []*node {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.DeleteFunc(slices.Collect(maps.Values(c.nodes)), func(n *node) bool { return slices.Contains(not, n) })
}

func (c *cluster) find(id ring.NodeID) *node {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.nodes[id]
}

func (c *cluster) up(id ring.NodeID) bool { return c.find(id) != nil }

func (n *node) dial(ctx context.Context, id ring.NodeID) (net.Conn, error) {
	conn, err := n.Start().Dial(ctx, n.c.machine(id).Addr(raftPort))
	if err != nil {
		return nil, err
	}
	return countedConn{conn, &n.c.sent}, nil
}

// Call implements Caller: the other node's Serve, without a network.
func (n *node) Call(ctx context.Context, to ring.NodeID, op wire.Op, epoch uint64, body []byte) ([]byte, error) {
	other := n.c.find(to)
	if other == nil {
		return nil, errors.New("nobody there")
	}
	reply, err := other.store.Serve(ctx, op, n.id, epoch, body)
	if f := n.c.inTransit.Load(); f != nil {
		(*f)(ctx, op)
	}
	n.c.sent.messages.Add(2)
	n.c.sent.bytes.Add(int64(len(body) + len(reply)))
	return reply, err
}

// drive does what vnodes would: commits this node's transfers, and exits when
// leaving with empty hands.
func (n *node) drive(ctx context.Context) {
	for ctx.Err() == nil {
		changed := n.store.Changed()
		st := n.store.State()
		var wg sync.WaitGroup
		for i := range st.Transfers {
			if t := st.Transfers[i]; t.Driver() == n.id {
				wg.Go(func() { _ = n.store.Propose(ctx, Commit(&t, n.id)) }) // refused if aborted: State tells
			}
		}
		if m, ok := st.Member(n.id); ok && m.Status == StatusLeaving && st.Holds(n.id) == 0 && len(st.Transfers) == 0 {
			_ = n.store.Propose(ctx, Exit(n.id)) // tried again on the next change
		}
		wg.Wait()
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

// propose has the cluster commit commands, one after the other.
func (n *node) propose(commands ...Command) {
	n.c.t.Helper()
	for _, cmd := range commands {
		if err := n.store.Propose(n.c.t.Context(), cmd); err != nil {
			n.c.t.Fatalf("%s proposes %s: %v", n.Name(), cmd.Op, err)
		}
	}
}

// await waits until the node's State satisfies ok.
func (n *node) await(what string, ok func(*State) bool) *State {
	n.c.t.Helper()
	deadline := time.NewTimer(patience)
	defer deadline.Stop()
	for {
		changed := n.store.Changed()
		st := n.store.State()
		if ok(st) {
			return st
		}
		select {
		case <-changed:
		case <-deadline.C:
			n.c.t.Fatalf("%s: no %s: %s", n.id, what, (&story{s: st}).describe())
		}
	}
}

// settled waits until the members valid of them are settled, with that many voters.
func (n *node) settled(valid, voters int) *State {
	n.c.t.Helper()
	return n.await("settled ring", func(s *State) bool {
		return s.Settled() && count(s, StatusValid) == valid && len(voterFlags(s)) == voters
	})
}

// status waits until a member has a status.
func (n *node) status(id ring.NodeID, want MemberStatus) {
	n.c.t.Helper()
	n.await("member "+string(want), func(s *State) bool {
		m, ok := s.Member(id)
		return ok && m.Status == want
	})
}

func count(s *State, status MemberStatus) int {
	n := 0
	for i := range s.Members {
		if s.Members[i].Status == status {
			n++
		}
	}
	return n
}

// leader waits until some node leads.
func (c *cluster) leader() *node {
	c.t.Helper()
	for began := time.Now(); time.Since(began) < patience; time.Sleep(5 * time.Millisecond) {
		for _, n := range c.all() {
			if n.store.raft().leads() {
				return n
			}
		}
	}
	c.t.Fatal("no leader")
	return nil
}

// eventually polls a condition that no channel announces.
func (c *cluster) eventually(what string, ok func() bool) {
	c.t.Helper()
	for began := time.Now(); !ok(); time.Sleep(5 * time.Millisecond) {
		if time.Since(began) > patience {
			c.t.Fatalf("no %s", what)
		}
	}
}
