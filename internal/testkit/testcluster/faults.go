package testcluster

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// Machine returns the simulated machine of a node, for faults of its disk and clock.
func (c *Cluster) Machine(n *node.Node) *sim.Machine {
	c.t.Helper()
	c.World()
	return c.host(n).machine
}

// Kill is a power failure of a node: what it has not synced may be gone, and its peers get no answer. It takes a
// nanosecond, and may be called from a failpoint.
func (c *Cluster) Kill(n *node.Node) {
	c.t.Helper()
	c.end("power off", n, c.Machine(n).PowerOff)
}

// Crash is kill -9: the node loses no write, and its connections are reset.
func (c *Cluster) Crash(n *node.Node) {
	c.t.Helper()
	c.end("kill -9", n, c.Machine(n).Crash)
}

// end ends a node's process. Its goroutines cannot be killed, so it is closed in the background, without
// network or disk.
func (c *Cluster) end(what string, n *node.Node, endProcess func() (cleanUp func())) {
	c.t.Helper()
	c.Logf("%s %s", what, n.Name())
	n, process := c.take(n)
	if n != nil {
		process.kill()
	}
	cleanUp := endProcess()
	if n != nil && n.Parts() != nil {
		n.Parts().Router.LastCalls()        // else it would answer the test's own calls until it is closed
		c.closing.Go(n.Parts().Tries.Close) // else its tasks would go on while it tries to hand over its partitions
	}
	c.closing.Go(func() {
		if n != nil {
			_ = n.Close() // its files fail
		}
		cleanUp()
	})
}

// Wipe ends a node as Crash does, and empties its disk. A Restart then makes a new node of the same name.
func (c *Cluster) Wipe(n *node.Node) {
	c.t.Helper()
	c.Crash(n)
	c.Logf("wipe %s", n.Name())
	c.Machine(n).Wipe()
}

// Pause holds back all that a node sends, receives and commits, until Resume or Heal.
func (c *Cluster) Pause(n *node.Node) {
	c.t.Helper()
	c.Logf("pause %s", n.Name())
	c.Machine(n).Pause()
}

// Resume ends a Pause.
func (c *Cluster) Resume(n *node.Node) {
	c.t.Helper()
	c.Logf("resume %s", n.Name())
	c.Machine(n).Resume()
}

// Stutter pauses a node for one time and lets it run for another, until Resume or Heal.
func (c *Cluster) Stutter(n *node.Node, paused, running time.Duration) {
	c.t.Helper()
	c.Logf("%s is paused for %v and runs for %v, alternately", n.Name(), paused, running)
	c.Machine(n).Stutter(paused, running)
}

// SetLink changes one direction of the link between two nodes.
func (c *Cluster) SetLink(from, to *node.Node, l sim.Link) {
	c.t.Helper()
	c.Logf("link %s → %s: %v", from.Name(), to.Name(), l)
	c.World().SetLink(c.Machine(from), c.Machine(to), l)
}

// linkPair is the link to a machine, and the link from it.
type linkPair struct{ in, out sim.Link }

// SetLinksOf changes the links to and from a node, as a fault of its own machine would. That includes the links with nodes that are
// added before the next Heal or Split.
func (c *Cluster) SetLinksOf(n *node.Node, in, out sim.Link) {
	c.t.Helper()
	world, machine := c.World(), c.Machine(n)
	for _, other := range c.Others(n) {
		world.SetLink(c.Machine(other), machine, in)
		world.SetLink(machine, c.Machine(other), out)
	}
	c.Logf("links to %s: %v; from it: %v", n.Name(), in, out)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.linksOf == nil {
		c.linksOf = make(map[*sim.Machine]linkPair)
	}
	c.linksOf[machine] = linkPair{in, out}
}

// connectNew extends the faults of SetLinksOf to the machine of a new node.
func (c *Cluster) connectNew(added *sim.Machine) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for machine, links := range c.linksOf {
		c.world.SetLink(added, machine, links.in)
		c.world.SetLink(machine, added, links.out)
	}
}

// Cut loses all packets between two nodes.
func (c *Cluster) Cut(a, b *node.Node) {
	c.t.Helper()
	c.SetLink(a, b, sim.Link{Broken: true})
	c.SetLink(b, a, sim.Link{Broken: true})
}

// CutOneWay keeps one node from reaching another, as a firewall would. The connections that the other dials work.
func (c *Cluster) CutOneWay(from, to *node.Node) {
	c.t.Helper()
	c.SetLink(from, to, sim.Link{Firewall: true})
}

// Isolate disconnects the given nodes from all others that run. Clients still reach them.
func (c *Cluster) Isolate(side ...*node.Node) {
	c.t.Helper()
	for _, other := range c.Others(side...) {
		for _, n := range side {
			c.Cut(n, other)
		}
	}
}

// Split lets the given nodes reach only each other, and all others too. It replaces all faults of links between nodes,
// also of those that are down.
func (c *Cluster) Split(side ...*node.Node) {
	c.t.Helper()
	world := c.World()
	var names []string
	for _, n := range side {
		names = append(names, n.Name())
	}
	c.Logf("split %v from the others", names)
	c.mu.Lock()
	defer c.mu.Unlock()
	clear(c.linksOf)
	for a, from := range c.hosts {
		for b, to := range c.hosts {
			world.SetLink(from.machine, to.machine, sim.Link{Broken: slices.Contains(names, a) != slices.Contains(names, b)})
		}
	}
}

// FillDisk leaves a node's disk so little room that it refuses writes. For none at all, see sim.Disk.
func (c *Cluster) FillDisk(n *node.Node) {
	c.t.Helper()
	c.Logf("fill the disk of %s", n.Name())
	c.Machine(n).SetDisk(func(d *sim.Disk) { d.Free = sim.DiskSize / 100 })
}

// LimitDisk gives a node's disk a capacity.
func (c *Cluster) LimitDisk(n *node.Node, capacity sim.Capacity) {
	c.t.Helper()
	c.Logf("the disk of %s does %d operations and %d bytes a second", n.Name(), capacity.Operations, capacity.Bytes)
	c.Machine(n).SetDisk(func(d *sim.Disk) { d.Capacity = capacity })
}

// Heal ends all faults of links, disks and clocks, and all pauses. It restarts no node.
func (c *Cluster) Heal() {
	c.t.Helper()
	c.Logf("heal")
	c.World().Heal()
	c.mu.Lock()
	defer c.mu.Unlock()
	clear(c.linksOf)
}

// Recover heals all faults, and restarts those of the nodes that are down.
// It does not wait until they serve.
func (c *Cluster) Recover(nodes ...*node.Node) {
	c.t.Helper()
	for _, n := range c.Nodes() {
		if c.Machine(n).Disk().Fault != nil {
			c.Crash(n) // a store that has failed takes no writes until a restart
		}
	}
	c.Heal()
	for _, n := range nodes {
		if c.Named(n.Name()) != nil {
			continue
		}
		_ = c.TryStop(n) // reports the failure
		_, err := c.TryRestart(n)
		c.Must(err)
	}
}

// NextRand returns a new stream of random numbers, which follows from the seed and from how many came before it.
func (c *Cluster) NextRand() *rand.Rand {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.draws++
	return rand.New(rand.NewPCG(c.Seed, c.draws))
}

// AwaitRoom waits until no node still takes its disk for full.
func (c *Cluster) AwaitRoom() {
	c.t.Helper()
	for _, n := range c.Nodes() {
		Eventually(c.t, n.Name()+" sees the room on its disk", func() error {
			if stats, onDisk := n.Parts().Vnodes.Stats(); onDisk && stats.Space.Level != storage.Roomy {
				return fmt.Errorf("%d bytes are free", stats.Space.Free)
			}
			return nil
		})
	}
}

// InMemory reports whether some node has its records only in memory.
func (c *Cluster) InMemory() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.ContainsFunc(slices.Collect(maps.Values(c.hosts)), func(h *host) bool { return h.spec.Storage == "memory" })
}

// Pick returns a random element.
func Pick[T any](r *rand.Rand, from []T) T { return from[r.IntN(len(from))] }

// Between returns a random duration from low to high, with each order of magnitude as likely as the others.
func Between(r *rand.Rand, low, high time.Duration) time.Duration {
	return time.Duration(float64(low) * math.Pow(float64(high)/float64(low), r.Float64()))
}
