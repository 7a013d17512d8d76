package testcluster

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/fastpath"
	"github.com/ringcore/ringcore/internal/network"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/platform/tuning"
	"github.com/ringcore/ringcore/internal/services/contain"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
)

// Spec says how a node is opened.
type Spec struct {
	node.Config
	node.Env
	Secure bool // see the option of that name

	// MemtableBytes, if not 0, is the size of a simulated node's memtables.
	MemtableBytes int64
	// Tuning has the thresholds of a simulated node's storage.
	Tuning tuning.Storage

	// Tap, if not nil, wraps the network of the node's simulated machine.
	Tap func(network.Network) network.Network
	// WitnessOf, if not nil, makes the Witness of the named node.
	WitnessOf func(node string) contain.Witness
	// AtStart, if not nil, may change the Spec for one start of a node.
	AtStart func(*Spec, *Process)

	geography sim.Geography // see In
	zoned     bool          // see Zoned
}

// An Option changes the Spec of a node, also for its later restarts.
type Option func(*Spec)

// Cluster is a set of nodes, which need not all be members of one ring. Call its methods from any goroutine
// that may fail the test.
type Cluster struct {
	Seed uint64

	t        testing.TB
	world    *sim.World // nil in real time
	calendar *calendar  // nil in real time
	founders int        // how many nodes it was started with
	outside  *sim.Machine
	spec     Spec
	timeline *timeline
	closing  sync.WaitGroup // of nodes that were killed

	mu        sync.Mutex
	hosts     map[string]*host // by name, also of nodes that are down
	running   []*node.Node     // in the order in which they were opened
	workers   []*Worker        // also those that are down
	made      int              // nodes so far, for names
	draws     uint64           // calls of NextRand so far
	sites     int              // calls of Site so far
	other     bool             // it is a result of Site, and shares the timeline
	authority string           // see Authority; empty until it is needed
	requested map[string]bool  // see Requested

	linksOf map[*sim.Machine]linkPair // see SetLinksOf; guarded by mu
}

// Simulate runs story in virtual time, with a settled cluster of n nodes; n may be 0. Each node has a machine of
// its own, with the default ports and the timing of a LAN. Partitions defaults to 16. A failure prints the seed
// and a timeline. The story fails after bubble.DefaultLimit, unless it calls Limit.
func Simulate(t *testing.T, n int, cfg node.Config, story func(t *testing.T, c *Cluster), opts ...Option) {
	t.Helper()
	Simulation{Seed: testenv.Seed(t)}.Run(t, n, cfg, story, opts...)
}

// Simulation is what Simulate chooses by itself.
type Simulation struct {
	Seed  uint64
	Limit time.Duration // of virtual time, as in bubble.Options
}

// Run is Simulate with these choices.
func (s Simulation) Run(t *testing.T, n int, cfg node.Config, story func(t *testing.T, c *Cluster), opts ...Option) {
	t.Helper()
	off, err := fastpath.Parse(os.Getenv("RINGCORE_SIM_OFF"))
	if err != nil {
		t.Fatalf("RINGCORE_SIM_OFF: %v", err)
	}
	opts = append(slices.Clip(opts), func(spec *Spec) { spec.Off |= off })
	sim.BubbleWithin(t, s.Limit, func(t *testing.T) {
		t.Helper()
		w := sim.NewWorld(t, s.Seed)
		c := &Cluster{Seed: s.Seed, world: w, calendar: new(calendar), outside: w.NewMachine("client"), timeline: newTimeline()}
		bubble.SetTimeline(t, func() string { return c.timeline.report(c.Seed) })
		simulated.Store(t, c)
		t.Cleanup(func() { simulated.Delete(t) })
		c.start(t, n, cfg, opts)
		story(t, c)
	})
}

// simulated maps the *testing.T of each running story to its *Cluster.
var simulated sync.Map

// Of returns the cluster of a story. It is for our own tests that use package ringcoretest, and need more than that offers.
func Of(t *testing.T) *Cluster {
	t.Helper()
	c, found := simulated.Load(t)
	if !found {
		t.Fatal("this testing.T is not that of a story: use the one that Simulate passes to it")
	}
	return c.(*Cluster)
}

// Limit sets the virtual time that the story may take from its start.
func (c *Cluster) Limit(d time.Duration) {
	c.t.Helper()
	bubble.SetLimit(c.t, d)
}

// Start opens a settled cluster of n nodes in real time, on free ports of 127.0.0.1. It is for what needs real
// sockets or disks; faults other than Stop need Simulate.
func Start(t testing.TB, n int, cfg node.Config, opts ...Option) *Cluster {
	t.Helper()
	cfg.Addr = "127.0.0.1:0"
	cfg.OneMachine = true
	c := new(Cluster)
	c.start(t, n, cfg, opts)
	return c
}

func (c *Cluster) start(t testing.TB, n int, cfg node.Config, opts []Option) {
	t.Helper()
	cfg.Partitions = cmp.Or(cfg.Partitions, 16)
	cfg.Name = ""
	cfg.Dir = ""
	c.t = t
	c.founders = n
	c.hosts = make(map[string]*host)
	c.requested = make(map[string]bool)
	c.timeline = cmp.Or(c.timeline, newTimeline())
	c.spec = Spec{Config: cfg}.with(opts)
	if c.world == nil {
		testenv.TempDir(t) // creates the parent of the nodes' directories, so that it is removed only after they have stopped
	} else {
		c.spec.Skips = &c.calendar.skips
		c.calendar.add(c)
	}
	if c.spec.geography != sim.OneRoom && !c.other {
		c.SetGeography(c.spec.geography)
	}
	t.Cleanup(c.close)
	for range n {
		c.Join()
	}
	c.Settle()
}

func (s Spec) with(opts []Option) Spec {
	for _, o := range opts {
		o(&s)
	}
	return s
}

// close stops all nodes, and reports the timeline of a failed test.
func (c *Cluster) close() {
	c.Logf("end of the test")
	c.timeline.stop()
	if c.world != nil {
		c.Heal()
	}
	for _, w := range c.Workers() {
		w.end(w.machine.Crash)
	}
	c.mu.Lock()
	for _, h := range c.hosts {
		if n := h.node; n != nil {
			c.closing.Go(func() {
				if err := n.Close(); err != nil {
					c.t.Errorf("close %s: %v", n.Name(), err)
				}
			})
		}
	}
	c.mu.Unlock()
	c.closing.Wait()
	if !c.other {
		for _, w := range c.Warnings() {
			c.t.Log("warning:", w)
		}
	}
	if c.t.Failed() && c.world != nil && !c.other {
		c.t.Log(c.timeline.report(c.Seed))
	}
}

// Nodes returns the running nodes, in the order in which they were opened.
func (c *Cluster) Nodes() []*node.Node {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.running = slices.DeleteFunc(c.running, stopped)
	return slices.Clone(c.running)
}

func stopped(n *node.Node) bool {
	select {
	case <-n.Done():
		return true
	default:
		return false
	}
}

// Node returns Nodes()[i].
func (c *Cluster) Node(i int) *node.Node { return c.Nodes()[i] }

// Named returns the running node of a name; nil if it is down.
func (c *Cluster) Named(name string) *node.Node {
	return c.find(func(n *node.Node) bool { return n.Name() == name })
}

// Others returns the running nodes but those given.
func (c *Cluster) Others(not ...*node.Node) []*node.Node {
	return slices.DeleteFunc(c.Nodes(), func(n *node.Node) bool {
		return slices.ContainsFunc(not, func(o *node.Node) bool { return o.Name() == n.Name() })
	})
}

// World returns the simulation.
func (c *Cluster) World() *sim.World {
	c.t.Helper()
	if c.world == nil {
		c.t.Fatal("this needs simulated machines: use Simulate instead of Start")
	}
	return c.world
}

// Network returns the network of a machine for clients, which reaches all nodes that have power.
func (c *Cluster) Network() network.Network {
	if c.world == nil {
		return network.OS{}
	}
	return c.outside.Start()
}

// IsSecure reports whether the whole cluster has the option Secure.
func (c *Cluster) IsSecure() bool { return c.spec.Secure }

// Logf adds a line to the timeline.
func (c *Cluster) Logf(format string, args ...any) { c.timeline.event(fmt.Sprintf(format, args...)) }

// patient returns a context for one of the cluster's waits.
func (c *Cluster) patient() (context.Context, context.CancelFunc) {
	return context.WithTimeout(c.t.Context(), c.Patience())
}
