package hosttest

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/admission"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/hints"
	"github.com/ringcore/ringcore/vnodes/host/internal/repair"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/host/internal/slotstore"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// logs collects what a node logs, for the tests that fail and for those that look for something.
type logs struct {
	mu   sync.Mutex
	text strings.Builder
	dead atomic.Bool // the node has lost power, and only unwinds
}

func (l *logs) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.text.Len() > 200<<10 || l.dead.Load() {
		return len(b), nil
	}
	return l.text.Write(b)
}

func (l *logs) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

func (l *logs) Logger() *slog.Logger {
	return slog.New(slog.NewTextHandler(l, &slog.HandlerOptions{Level: slog.LevelDebug}))
}

// Host is a running Manager with its parts.
type Host struct {
	*host.Manager
	Env      *env.Env
	Slots    *slot.Table
	Hints    *hints.Part
	Repairer *repair.Part
}

// Node is a node over all its lives.
type Node struct {
	*sim.Machine
	World    *World
	ID       ring.NodeID
	Memory   bool
	Services []vnodes.Service
	Tune     func(*env.Config)
	Log      *logs
	listener net.Listener
	born     bool // has been started before

	Absent  atomic.Bool // no member yet
	Leaving atomic.Bool
	Host    atomic.Pointer[Host] // nil while it is down
	View    atomic.Pointer[View]
	streams sync.WaitGroup // that it serves
	Wrong   sync.Once      // its first wrong answer is told, not the thousands that follow
}

// TunedBy adds to what is changed in the configuration before the node is opened.
func (n *Node) TunedBy(more func(*env.Config)) {
	before := n.Tune
	n.Tune = func(c *env.Config) {
		if before != nil {
			before(c)
		}
		more(c)
	}
}

// Start opens the node with the newest metadata.
func (n *Node) Start() *Host {
	n.World.T.Helper()
	return n.StartAt(n.World.State())
}

// StartAt opens the node with the metadata of st: what it had on disk.
func (n *Node) StartAt(st *State) *Host {
	n.World.T.Helper()
	n.World.stir()
	v := &View{N: n, process: n.Machine.Start(), Notify: make(chan struct{}), St: st}
	v.life, v.die = context.WithCancel(context.Background())
	v.Gone = v.life.Done()
	cfg := env.Config{
		ClusterID: "sim", Node: n.ID, Dir: n.Dir(), Files: v.process.Files(), Memory: n.Memory, Services: n.Services, Fresh: !n.born,
		Rings: v, Transfers: v, GCWatermarks: v, Dialer: v, CompareEvery: -1, Up: func(id ring.NodeID) bool { return n.World.Nodes[id].Up() }, Logger: n.Log.Logger(),
	}
	if n.Tune != nil {
		n.Tune(&cfg)
	}
	n.View.Store(v)
	opened, err := host.Open(cfg)
	if err != nil {
		n.World.T.Fatalf("open node %s: %v", n.ID, err)
	}
	m := &Host{Manager: opened}
	m.Slots, m.Hints, m.Repairer = opened.Parts()
	m.Env = m.Slots.Env
	n.listen(m)
	n.Host.Store(m)
	n.born = true
	return m
}

func (n *Node) Up() bool { return n.Host.Load() != nil }

// Stop closes the node.
func (n *Node) Stop() {
	if m := n.disconnect(); m != nil {
		if err := m.Close(); err != nil && !errors.Is(err, storage.ErrClosed) {
			n.World.T.Errorf("close node %s: %v", n.ID, err)
		}
		n.streams.Wait()
	}
}

// disconnect takes metadata and network from the node, and returns its Manager; nil if it is down.
func (n *Node) disconnect() *Host {
	m := n.Host.Swap(nil)
	if m != nil {
		n.World.stir()
		n.View.Load().die()
		_ = n.listener.Close() // fails only the second time
		n.World.Net.disconnect(n.ID)
	}
	return m
}

// Restart stops and starts the node.
func (n *Node) Restart() *Host {
	n.World.T.Helper()
	n.Stop()
	return n.Start()
}

// Crash is a power failure: what the node has not synced may be gone.
func (n *Node) Crash() {
	if m := n.disconnect(); m != nil {
		n.Log.dead.Store(true)
		defer n.Log.dead.Store(false)
		cleanUp := n.PowerOff()
		_ = m.Close() // its files fail
		n.streams.Wait()
		cleanUp()
	}
}

// strayFile names a file that the ring does not give to the node.
func (n *Node) strayFile(m *Host, r *ring.Ring) string {
	names, err := m.Env.Storage.List()
	if err != nil {
		return err.Error()
	}
	want := make(map[string]bool)
	for _, svc := range m.Env.Services {
		for p := range r.Assignments {
			if svc.PlacedOn(r, ring.Partition(p), n.ID) {
				want[svc.File(ring.Partition(p))] = true
			}
		}
	}
	for _, name := range names {
		if !want[name] {
			return fmt.Sprintf("node %s has the file %s", n.ID, name)
		}
		if !m.Env.Journal.HasFile(name) {
			return fmt.Sprintf("node %s has the file %s, unknown to its journal", n.ID, name)
		}
	}
	return ""
}

// SmallChunks makes a transfer of a few hundred records take many frames.
func SmallChunks(n *Node) { n.Tune = func(c *env.Config) { c.ChunkBytes = 1 << 10 } }

func InMemory(n *Node) { n.Memory = true }

// SealSlot brings the node's vnode of p into another phase, as a transfer would.
func (n *Node) SealSlot(p ring.Partition, from, to admission.Phase) {
	v := VnodeOf(n.Host.Load(), p)
	v.Do(func(v slot.Turn) { v.Change(from, to) })
}

// QuickRepairs shortens the wait for what is under way, and makes the scrub fast.
func QuickRepairs(n *Node) {
	n.Tune = func(c *env.Config) {
		c.ChunkBytes = 1 << 10
		c.SettleTime = 50 * time.Millisecond
		c.ScrubBytes = 1 << 30
	}
}

// ScrubNow is one pass of the scrub.
func ScrubNow(t testing.TB, d *storage.Disk) {
	t.Helper()
	if err := d.Scrub(); err != nil {
		t.Fatal(err)
	}
}

func (n *Node) SlotPath(p ring.Partition) string {
	return filepath.Join(n.Dir(), fmt.Sprintf("kv/p%04d.bolt", p))
}

// AwaitComparable waits until the node's slot of p, open or not, has stopped waiting for hints.
func (n *Node) AwaitComparable(p ring.Partition) {
	n.World.T.Helper()
	m := n.Host.Load()
	id := m.Env.Services[wire.ServiceID("kv")].Slot(p)
	n.World.Until("the slot can be compared", func() bool {
		return !m.Slots.State(id).Waits && (n.Phase(p) == admission.Serving || n.Phase(p) == admission.Gone)
	})
}

// Tombstones counts those in the node's slot of p.
func (n *Node) Tombstones(p ring.Partition) int {
	d := n.StoreOf(p).Digest()
	return int(d.Records - d.Live)
}

// StoreOf is the store of the node's slot of p.
func (n *Node) StoreOf(p ring.Partition) *slotstore.Store {
	n.World.T.Helper()
	m := n.Host.Load()
	v, werr := m.Slots.Open(m.Env.Services[wire.ServiceID("kv")], p, 0)
	if werr != nil {
		n.World.T.Fatal(werr)
	}
	return v.Store
}
