package ringcoretest

import (
	"math/rand/v2"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
)

// Cluster is a set of nodes in the test's process. Its methods report errors with t.Fatal, so call them only from
// goroutines in which that is acceptable.
//
// A *ringcore.Node lasts until that node stops. After Stop or Kill, its calls fail with ringcore.ErrClosed, and
// Restart returns a new value. The methods of Cluster identify a node by its name, so they accept both the old and
// the new value.
type Cluster struct {
	_         [0]func() // not comparable
	t         testing.TB
	nodes     *testcluster.Cluster
	simulated bool
	opts      []testcluster.Option // of every node
}

// Simulate calls test in virtual time, with a cluster of n nodes on simulated machines. The cluster is fully formed by
// then; see [Cluster.Settle]. "Virtual time" in the package's documentation has the rules that the function test must
// follow.
//
// All nodes use cfg, except that Simulate sets Name (n1, n2 and so on), Dir, Join and the addresses, which are in
// 127.1.0.0/16. Partitions defaults to 16. Timeouts are those of production.
func Simulate(t *testing.T, n int, cfg ringcore.Config, test func(t *testing.T, c *Cluster)) {
	t.Helper()
	simulate(t, n, cfg, test)
}

// simulate is Simulate with options, which also apply to nodes that get another Config.
func simulate(t *testing.T, n int, cfg ringcore.Config, test func(t *testing.T, c *Cluster), opts ...testcluster.Option) {
	t.Helper()
	base := nodeConfig(cfg, true)
	base.Name = "n1"
	base.Dir = "data"
	if err := base.Check(); err != nil { // here, because a failure in the bubble cannot name the caller's line
		t.Fatalf("ringcore.Config: %v", err)
	}
	s := testcluster.Simulation{Seed: testenv.SeedOr(t, uint64(rand.Uint32())), Limit: limit(t)}
	s.Run(t, n, base, func(t *testing.T, nodes *testcluster.Cluster) {
		t.Helper()
		test(t, &Cluster{t: t, nodes: nodes, simulated: true, opts: opts})
	}, opts...)
}

// limit is the virtual time that a test may take unless it calls Cluster.Limit.
func limit(t *testing.T) time.Duration {
	t.Helper()
	text := os.Getenv("RINGCORE_SIM_LIMIT")
	if text == "" {
		return bubble.NoLimit
	}
	d, err := time.ParseDuration(text)
	if err != nil || d <= 0 {
		t.Fatalf("RINGCORE_SIM_LIMIT is %q: give a duration above 0, such as 10m, or unset it for no limit", text)
	}
	return d
}

// Limit makes the test fail once d of virtual time has passed since the test began. A test that hangs then fails within
// seconds of real time. It overrides RINGCORE_SIM_LIMIT. See "Tests that hang" in the package's documentation.
func (c *Cluster) Limit(d time.Duration) {
	c.t.Helper()
	if d <= 0 {
		c.t.Fatalf("Limit needs a duration above 0, not %v", d)
	}
	c.machines("Limit").Limit(d)
}

// Start opens a cluster of n nodes in real time, on free ports of 127.0.0.1, and waits until it has settled. All nodes
// use cfg, except that Start sets Name, Dir, Join and the addresses; HTTP and RESP are off. Partitions defaults to 16,
// and nothing is logged without a Logger. The only fault that you can inject into this cluster is [Cluster.Stop]. All
// other faults need [Simulate].
func Start(t testing.TB, n int, cfg ringcore.Config) *Cluster {
	t.Helper()
	return &Cluster{t: t, nodes: testcluster.Start(t, n, nodeConfig(cfg, false))}
}

// nodeConfig is cfg without the settings that the cluster chooses.
func nodeConfig(cfg ringcore.Config, simulated bool) node.Config {
	cfg.Join = nil
	cfg.Addr = ""
	cfg.GossipAddr = ""
	if simulated {
		cfg.HTTPAddr = ""
		cfg.RESPAddr = ""
		cfg.Advertise = ""
	} else {
		cfg.HTTPAddr = "off"
		cfg.RESPAddr = "off"
		cfg.OneMachine = true
	}
	return node.Config(cfg)
}

// with is the option that replaces a node's Config, but for its name, directory and address.
func (c *Cluster) with(cfg ringcore.Config) testcluster.Option {
	return func(s *testcluster.Spec) {
		old := s.Config
		s.Config = nodeConfig(cfg, c.simulated)
		s.Name = old.Name
		s.Dir = old.Dir
		s.Addr = old.Addr
		s.Partitions = old.Partitions
		for _, apply := range c.opts {
			apply(s)
		}
	}
}

func public(n *node.Node) *ringcore.Node { return (*ringcore.Node)(n.Handle()) }
func inner(n *ringcore.Node) *node.Node  { return (*node.Handle)(n).Node() }

// Nodes returns the running nodes, in the order in which they were started or restarted. A node that has stopped by
// itself is not included. If the test fails, the timeline that it prints says why that node stopped.
func (c *Cluster) Nodes() (nodes []*ringcore.Node) {
	for _, n := range c.nodes.Nodes() {
		nodes = append(nodes, public(n))
	}
	return nodes
}

// Node returns Nodes()[i]. So after a Stop or Kill, i may stand for another node.
func (c *Cluster) Node(i int) *ringcore.Node {
	c.t.Helper()
	nodes := c.Nodes()
	if i < 0 || i >= len(nodes) {
		c.t.Fatalf("Node(%d): the number of running nodes is %d; a workload that must outlive nodes can use Cluster.Client", i, len(nodes))
	}
	return nodes[i]
}

// Leader returns the node that leads a key's partition, and so runs the key's commands. The service must be exact
// (strongly consistent), or have a single replica. If the partition has no leader, Leader waits until one is elected.
// It finds the node without calling any of the service's commands or queries.
func (c *Cluster) Leader(service, key string) *ringcore.Node {
	c.t.Helper()
	return c.LeaderIn(service, "", key)
}

// LeaderIn is Leader for a key in a bucket. The key/value service is called "kv".
func (c *Cluster) LeaderIn(service, bucket, key string) *ringcore.Node {
	c.t.Helper()
	return public(c.nodes.LeaderOf(service, bucket, key))
}

// Join adds a node and returns once it is a member. Its data arrives in the background; see Settle.
func (c *Cluster) Join() *ringcore.Node {
	c.t.Helper()
	return public(c.nodes.Join())
}

// JoinWith is like Join, but the new node uses cfg instead of the cluster's Config, for example to set a Zone.
func (c *Cluster) JoinWith(cfg ringcore.Config) *ringcore.Node {
	c.t.Helper()
	return public(c.nodes.Join(c.with(cfg)))
}

// Stop shuts a node down cleanly. It stays a member and keeps its data; see Restart.
func (c *Cluster) Stop(n *ringcore.Node) {
	c.t.Helper()
	c.nodes.Stop(inner(n))
}

// Restart starts a node again with its data, and returns the new *ringcore.Node once it serves requests. If the node is
// still running, it is stopped first. In a cluster from [Start], the node gets new ports.
//
// Call [Cluster.Settle] before you stop another node. With memory storage, the restarted node comes back empty, and can
// recover its data only while all other replicas are running.
func (c *Cluster) Restart(n *ringcore.Node) *ringcore.Node {
	c.t.Helper()
	return public(c.nodes.Restart(inner(n)))
}

// RestartWith is like Restart, but with another Config, which the node keeps for later restarts. Use it to test an
// upgrade or a rollback, by passing other Services, Capabilities or Hold. If the cluster refuses the node, the node
// stops a moment later, and its Err method says why.
func (c *Cluster) RestartWith(n *ringcore.Node, cfg ringcore.Config) *ringcore.Node {
	c.t.Helper()
	return public(c.nodes.Restart(inner(n), c.with(cfg)))
}

// Leave removes a node from the cluster and waits until it has handed off its data.
func (c *Cluster) Leave(n *ringcore.Node) {
	c.t.Helper()
	c.nodes.Leave(inner(n))
}

// Dir returns a node's data directory, so that a test can damage its files while it is down. Kill changes the
// directory's path, so call Dir again after a Kill.
func (c *Cluster) Dir(n *ringcore.Node) string {
	c.t.Helper()
	return c.nodes.Dir(inner(n))
}

// Settle waits until the cluster is stable. That is when all running nodes can reach each other, agree on the members,
// the capabilities and the ring (the map from partitions to nodes), and have finished moving data and catching up.
// Settle does not wait for work that needs a stopped node.
func (c *Cluster) Settle() {
	c.t.Helper()
	c.nodes.Settle()
}

// Warnings returns the warnings that the services have raised so far on any node. Examples are a record that was
// written outside its key's partition, and a stored field that an older release has dropped. Warnings do not fail the
// test, and are logged when it ends.
func (c *Cluster) Warnings() []string { return c.nodes.Warnings() }

// Repeat calls step again and again on a goroutine of its own, with a pause after each call, until stop is called or
// the test ends. stop waits for the call under way.
func (c *Cluster) Repeat(pause time.Duration, step func()) (stop func()) {
	c.t.Helper()
	if pause <= 0 {
		c.t.Fatalf("Repeat needs a pause above 0, not %v: without one, virtual time may never advance", pause)
	}
	var running sync.WaitGroup
	stopped := make(chan struct{})
	running.Go(func() {
		for {
			step()
			select {
			case <-stopped:
				return
			case <-time.After(pause):
			}
		}
	})
	stop = sync.OnceFunc(func() {
		close(stopped)
		running.Wait()
	})
	c.t.Cleanup(stop)
	return stop
}

// Eventually polls ok until it returns nil. After a minute it fails the test with the last error.
func Eventually(t testing.TB, what string, ok func() error) {
	t.Helper()
	testcluster.Eventually(t, what, ok)
}
