package ringcoretest

import (
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/disturbance"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
)

// machines returns the cluster for a method that needs simulated machines.
func (c *Cluster) machines(method string) *testcluster.Cluster {
	c.t.Helper()
	if !c.simulated {
		c.t.Fatalf("Cluster.%s needs simulated machines: use ringcoretest.Simulate instead of Start", method)
	}
	return c.nodes
}

// Kill simulates a power failure of a node: unsynced writes may be lost, and its peers get no answer. Restart
// brings the node back. Like all faults except Stop, Kill needs [Simulate].
func (c *Cluster) Kill(n *ringcore.Node) {
	c.t.Helper()
	c.machines("Kill").Kill(inner(n))
}

// Crash simulates kill -9 of a node's process, while its machine stays up. Unlike with Kill, the node loses no write,
// and its peers notice at once. Restart brings the node back.
func (c *Cluster) Crash(n *ringcore.Node) {
	c.t.Helper()
	c.machines("Crash").Crash(inner(n))
}

// Pause simulates a frozen process: the node's network traffic and its writes to the commit log are delayed until
// Resume or Heal. The node's goroutines are not stopped, so methods that the test calls directly on n still run, and
// may time out.
func (c *Cluster) Pause(n *ringcore.Node) {
	c.t.Helper()
	c.machines("Pause").Pause(inner(n))
}

// Resume ends a Pause.
func (c *Cluster) Resume(n *ringcore.Node) {
	c.t.Helper()
	c.machines("Resume").Resume(inner(n))
}

// Cut drops all packets between two nodes, in both directions, until Heal.
func (c *Cluster) Cut(a, b *ringcore.Node) {
	c.t.Helper()
	c.machines("Cut").Cut(inner(a), inner(b))
}

// CutOneWay keeps one node from connecting to another until Heal, as a firewall would. Connections opened in the
// opposite direction still work.
func (c *Cluster) CutOneWay(from, to *ringcore.Node) {
	c.t.Helper()
	c.machines("CutOneWay").CutOneWay(inner(from), inner(to))
}

// SlowLink makes each packet between two nodes take about delay, in both directions, until Heal. If the link was broken
// with Cut, SlowLink reconnects it.
func (c *Cluster) SlowLink(a, b *ringcore.Node, delay time.Duration) {
	c.t.Helper()
	if delay <= 0 {
		c.t.Fatalf("SlowLink needs a delay above 0, not %v; Heal ends it", delay)
	}
	changeLink(c.machines("SlowLink"), a, b, func(old sim.Link) sim.Link { return sim.Link{Delay: delay, Bandwidth: old.Bandwidth} })
}

// LimitLink limits the bandwidth between two nodes to the given bytes per second, in each direction, until Heal. All
// their connections share that bandwidth. If the link was broken with Cut, LimitLink reconnects it. It can be combined
// with SlowLink.
func (c *Cluster) LimitLink(a, b *ringcore.Node, bytes int64) {
	c.t.Helper()
	if bytes <= 0 {
		c.t.Fatalf("LimitLink needs more than 0 bytes a second, not %d; Heal ends it, and Cut drops all packets", bytes)
	}
	changeLink(c.machines("LimitLink"), a, b, func(old sim.Link) sim.Link { return sim.Link{Delay: old.Delay, Bandwidth: bytes} })
}

// changeLink changes both directions between two nodes.
func changeLink(nodes *testcluster.Cluster, a, b *ringcore.Node, change func(old sim.Link) sim.Link) {
	set := func(from, to *node.Node) {
		old := nodes.World().Link(nodes.Machine(from), nodes.Machine(to))
		nodes.SetLink(from, to, change(old))
	}
	set(inner(a), inner(b))
	set(inner(b), inner(a))
}

// Isolate splits the network until Heal: it disconnects the given nodes from all other running nodes. The given nodes
// can still reach each other, and clients can still reach every node.
func (c *Cluster) Isolate(side ...*ringcore.Node) {
	c.t.Helper()
	var nodes []*node.Node
	for _, n := range side {
		nodes = append(nodes, inner(n))
	}
	c.machines("Isolate").Isolate(nodes...)
}

// SkewClock sets a node's wall clock ahead of the true time, or behind it if by is negative, until Heal. Tx.Now follows
// the median of the nodes' clocks, so one wrong clock of three does not affect it. If you give a majority of the nodes
// the same skew, Tx.Now jumps to the skewed time within a fraction of a second. If that time is more than 15 hours
// ahead, the jump happens only after a minute. Neither time.Now nor your own Config.Now is affected.
func (c *Cluster) SkewClock(n *ringcore.Node, by time.Duration) {
	c.t.Helper()
	c.machines("SkewClock").Machine(inner(n)).SetClock(by)
	c.nodes.Logf("the clock of %s is off by %v", n.Info().Name, by)
}

// FillDisk leaves a node's disk so little room that the node refuses writes, until Heal. The node notices it within
// a few seconds.
func (c *Cluster) FillDisk(n *ringcore.Node) {
	c.t.Helper()
	c.machines("FillDisk").FillDisk(inner(n))
}

// SlowDisk makes each commit to a node's disk take about delay, until Heal.
func (c *Cluster) SlowDisk(n *ringcore.Node, delay time.Duration) {
	c.t.Helper()
	if delay <= 0 {
		c.t.Fatalf("SlowDisk needs a delay above 0, not %v; Heal ends it", delay)
	}
	c.machines("SlowDisk").Machine(inner(n)).SetDisk(func(d *sim.Disk) { d.CommitTime = delay })
	c.nodes.Logf("a commit of %s takes %v", n.Info().Name, delay)
}

// LimitDisk throttles a node's disk to the given operations per second (IOPS) and bytes per second, like a cloud
// volume, until Heal. Pass 0 for one of the two to leave it unlimited. Commits to the log and flushes to the data files
// share that capacity. Reads that serve requests are not throttled. When the node's memory for unflushed writes runs
// out, it slows writers down, and then fails them with [ringcore.ErrOverload].
func (c *Cluster) LimitDisk(n *ringcore.Node, operations int, bytes int64) {
	c.t.Helper()
	capacity := sim.Capacity{Operations: operations, Bytes: bytes}
	if operations < 0 || bytes < 0 || capacity == (sim.Capacity{}) {
		c.t.Fatalf("LimitDisk needs a limit above 0 and none below, not %d operations and %d bytes; Heal ends it", operations, bytes)
	}
	c.machines("LimitDisk").LimitDisk(inner(n), capacity)
}

// Heal ends all faults of links and disks, all pauses and all clock skews. It does not restart nodes that are down, and
// does not wait for the cluster to recover. Call [Cluster.Settle] to wait for that.
func (c *Cluster) Heal() {
	c.t.Helper()
	c.machines("Heal").Heal()
}

// RandomFaults injects random faults for at least d: power failures, crashes, pauses, broken, slow and lossy links, slow,
// full and failing disks, and wrong clocks. Each lasts seconds, two may overlap, and some strike all nodes. None
// destroys data that was synced. It returns when all is healed, the nodes run again, and the cluster has settled.
// Workers are killed, stopped, paused, isolated and slowed down too, and run again at the end.
//
// To run a workload during the faults, start it first with [Cluster.Repeat]. Send its requests through
// [Cluster.Client], because any node may be restarted, after which its old *ringcore.Node no longer works. Requests may
// fail, and a command that has failed may have run; see [ringcore.Node.Command].
func (c *Cluster) RandomFaults(d time.Duration) {
	c.t.Helper()
	disturbance.RandomFaults(c.machines("RandomFaults"), disturbance.Faults, d)
}

// Faults are kinds of random faults. Combine them with |.
type Faults uint

// The kinds of faults.
const (
	Crashes   = Faults(disturbance.Crashes)   // power failures, kill -9, stops and restarts
	Pauses    = Faults(disturbance.Pauses)    // processes that stand still or stall
	BadLinks  = Faults(disturbance.BadLinks)  // broken, one-way, slow and lossy links
	BadDisks  = Faults(disturbance.BadDisks)  // slow, throttled, hung, full and failing disks
	BadClocks = Faults(disturbance.BadClocks) // clocks that are off by up to a day
)

// RandomFaultsOf is RandomFaults with only some kinds of faults.
func (c *Cluster) RandomFaultsOf(kinds Faults, d time.Duration) {
	c.t.Helper()
	if kinds == 0 || kinds > Faults(disturbance.Faults) {
		c.t.Fatalf("RandomFaultsOf(%d): give kinds of faults, such as ringcoretest.Crashes|ringcoretest.BadLinks", kinds)
	}
	disturbance.RandomFaults(c.machines("RandomFaultsOf"), disturbance.Kinds(kinds), d)
}
