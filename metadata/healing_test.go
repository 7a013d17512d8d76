package metadata

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/membercaps"
	"github.com/ringcore/ringcore/internal/platform/datadir"
	"github.com/ringcore/ringcore/internal/testkit/committed"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/metadata/ring"
)

// linkDelay is the time that each message of a healing cluster takes.
const linkDelay = 25 * time.Millisecond

// healing is a cluster whose calls cross the simulated links, as raft's messages do. It fails the test if raft replaces a
// committed entry, and can stop a node between any two messages or writes.
type healing struct {
	*cluster
	applied committed.Log
	event   atomic.Pointer[func()] // if set, runs after each message is sent, and before each write of raft's files

	mu     sync.Mutex
	marks  map[ring.NodeID]map[string]string // as in each node's node.json
	starts map[ring.NodeID]uint64
	old    map[ring.NodeID]bool // the nodes that speak as release 8 does
	dead   map[*sim.Process]bool
	procs  map[ring.NodeID]*sim.Process
}

func newHealing(c *cluster) *healing {
	h := &healing{
		cluster: c, marks: make(map[ring.NodeID]map[string]string), old: make(map[ring.NodeID]bool),
		starts: make(map[ring.NodeID]uint64), dead: make(map[*sim.Process]bool), procs: make(map[ring.NodeID]*sim.Process),
	}
	c.tune = h.configure
	return h
}

func (h *healing) configure(cfg *Config) {
	id := cfg.Self.ID
	p := h.machine(id).Start()
	h.mu.Lock()
	defer h.mu.Unlock()
	h.procs[id] = p
	cfg.Self.Incarnation = h.incarnation(id)
	if !h.old[id] {
		cfg.Self.Caps = Claims([]Capability{Metadata(), {Name: membercaps.LogReplacement, Newest: 1}})
	}
	cfg.VoterPatience = 10 * time.Second
	cfg.Caller = distantCaller{h, id, p, h.old[id]}
	cfg.Listener = eventListener{cfg.Listener, h}
	cfg.Dial = func(ctx context.Context, to ring.NodeID) (net.Conn, error) {
		conn, err := p.Dial(ctx, h.machine(to).Addr(raftPort))
		if err != nil {
			return nil, err
		}
		return eventConn{conn, h}, nil
	}
	cfg.BeforeWrite = func(path string) error {
		h.happen()
		return p.AwaitWrite(path)
	}
	cfg.Applied = func(index, term uint64) {
		if err := h.applied.Apply(index, term); err != nil {
			h.t.Errorf("%s: %v", id, err)
		}
	}
	cfg.Marks = datadir.NewMarks(cfg.Dir, string(id), 1<<32, h.marks[id], func(ids map[string]string) error {
		h.mu.Lock()
		defer h.mu.Unlock()
		if !h.dead[p] {
			h.marks[id] = ids
		}
		return nil
	})
}

// incarnation counts a start of a node. Its first has the incarnation with which it has joined. h.mu is held.
func (h *healing) incarnation(id ring.NodeID) uint64 {
	h.starts[id]++
	return h.starts[id] - 1
}

// setOld says which nodes speak as release 8 does. They must be started afterwards.
func (h *healing) setOld(ids ...ring.NodeID) {
	h.mu.Lock()
	defer h.mu.Unlock()
	clear(h.old)
	for _, id := range ids {
		h.old[id] = true
	}
}

func (h *healing) happen() {
	if f := h.event.Load(); f != nil {
		(*f)()
	}
}

type eventListener struct {
	net.Listener
	h *healing
}

func (l eventListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return eventConn{conn, l.h}, nil
}

type eventConn struct {
	net.Conn
	h *healing
}

func (c eventConn) Write(b []byte) (int, error) {
	defer c.h.happen()
	return c.Conn.Write(b)
}

// distantCaller is the Caller of one process.
type distantCaller struct {
	h       *healing
	id      ring.NodeID
	process *sim.Process
	old     bool
}

func (c distantCaller) Call(ctx context.Context, to ring.NodeID, op wire.Op, epoch uint64, body []byte) ([]byte, error) {
	h := c.h
	other := h.find(to)
	h.mu.Lock()
	server, oldServer := h.procs[to], h.old[to]
	h.mu.Unlock()
	if c.old || oldServer { // the old field stands for any that the server ignores
		body = bytes.Replace(body, []byte(`"replace":`), []byte(`"remove":`), 1)
	}
	if other == nil || !h.carry(c.id, to, c.process) {
		return nil, errors.New("nobody there")
	}
	reply, err := other.store.Serve(ctx, op, c.id, epoch, body)
	if !h.carry(to, c.id, server) {
		return nil, errors.New("the reply is lost")
	}
	if bytes.Contains(reply, []byte(`"removed":true`)) {
		h.t.Errorf("%s is told to empty its log", c.id)
	}
	return reply, err
}

// carry takes a message of the process sender over a link, and reports whether it arrives.
func (h *healing) carry(from, to ring.NodeID, sender *sim.Process) bool {
	h.mu.Lock()
	sent := !h.dead[sender]
	h.mu.Unlock()
	link := h.world.Link(h.machine(from), h.machine(to))
	h.happen()
	time.Sleep(max(link.Delay, time.Millisecond))
	h.mu.Lock()
	defer h.mu.Unlock()
	return sent && !link.Broken && !h.dead[h.procs[to]]
}

// connect gives all links between size nodes their delay, and breaks those of the node cut. That may be empty.
func (h *healing) connect(size int, cut ring.NodeID) {
	for i := range size {
		for j := range size {
			from, to := nth(i), nth(j)
			h.world.SetLink(h.machine(from), h.machine(to), sim.Link{Delay: linkDelay, Broken: from == cut || to == cut})
		}
	}
}

// firstNodes returns n1 and so on.
func firstNodes(size int) (ids []ring.NodeID) {
	for i := range size {
		ids = append(ids, nth(i))
	}
	return ids
}

func nth(i int) ring.NodeID { return nodeID(fmt.Sprint("n", i+1)) }

// freeze keeps a node from sending or storing anything, from this instant. It does not block, and powerOff must follow.
func (h *healing) freeze(id ring.NodeID) {
	h.machine(id).Pause()
	h.mu.Lock()
	defer h.mu.Unlock()
	h.dead[h.procs[id]] = true
}

func (h *healing) powerOff(id ring.NodeID) {
	n := h.find(id)
	cleanUp := n.PowerOff()
	h.cluster.mu.Lock()
	delete(h.nodes, id)
	h.cluster.mu.Unlock()
	n.stop()
	_ = n.store.Close() // its sockets are gone
	n.drives.Wait()
	cleanUp()
}

// lengthen commits so many entries through n.
func (n *node) lengthen(entries int) {
	n.c.t.Helper()
	for i := range entries {
		n.propose(Bucket("filler", wire.BucketChange{Siblings: new(!n.store.State().Buckets["filler"].Siblings), R: new(wire.Quorum(i%2 + 1))}))
	}
}

// image is what the nodes of a stopped cluster have stored.
type image struct {
	dir    string // has a folder for each node
	marks  map[ring.NodeID]map[string]string
	starts map[ring.NodeID]uint64
}

// save stops all nodes, and copies their files into dir.
func (h *healing) save(dir string) image {
	for _, n := range h.all() {
		n.kill()
	}
	for id, m := range h.machines {
		must(h.t, os.CopyFS(filepath.Join(dir, string(id)), os.DirFS(m.Dir())))
	}
	return image{dir, h.marks, h.starts}
}

func (h *healing) load(from image) {
	h.marks = maps.Clone(from.marks)
	h.starts = maps.Clone(from.starts)
	for id := range from.marks {
		must(h.t, os.CopyFS(h.machine(id).Dir(), os.DirFS(filepath.Join(from.dir, string(id)))))
	}
}

// longHistory returns a stopped cluster of size nodes with over 200 entries. The founder was the only voter for more than the
// first batch of them. prepare runs before the stop.
func longHistory(t *testing.T, size int, prepare func(h *healing, nodes []*node)) (saved image) {
	dir := testenv.MemoryDir(t)
	simulate(t, func(_ *testing.T, c *cluster) {
		h := newHealing(c)
		nodes := []*node{c.birth("n1", 8)}
		nodes[0].lengthen(70)
		for i := 1; i < size; i++ {
			nodes = append(nodes, c.join(fmt.Sprint("n", i+1), nodes[0]))
		}
		nodes[0].settled(size, votersFor(size))
		nodes[0].lengthen(130)
		prepare(h, nodes)
		h.wantOneHistory()
		saved = h.save(dir)
	})
	return saved
}

// wantOneHistory waits until a change takes effect on all nodes that run, and checks that they have the same State.
func (h *healing) wantOneHistory() {
	h.t.Helper()
	name := fmt.Sprint("at", h.world.Elapsed().Nanoseconds(), h.leader().store.State().Epoch)
	h.eventually("change", func() bool {
		return h.leader().store.Propose(h.t.Context(), Bucket(name, wire.BucketChange{Siblings: new(true)})) == nil
	})
	h.eventually("common State", func() bool {
		states := make(map[string]bool)
		for _, n := range h.all() {
			if evidence := n.store.Fork(); evidence != "" {
				h.t.Fatalf("%s: %s", n.id, evidence)
			}
			text, err := n.store.State().Encode()
			must(h.t, err)
			states[string(text)] = true
		}
		return len(states) == 1
	})
	if !h.all()[0].store.State().Buckets[name].Siblings {
		h.t.Fatal("a change has succeeded, and has no effect")
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
