package testcluster

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"syscall"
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
	n, mute := c.take(n)
	if n != nil {
		mute()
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
}

// A Fault is something that goes wrong without destroying stored data. [Cluster.Recover] ends it.
type Fault struct {
	Name  string
	Kind  Kinds
	Reach Reach
	// Partitions is set if running nodes may take each other for dead. Leaderless data with one replica
	// keeps its guarantees only without that.
	Partitions bool
	// Begin injects the fault. victim is the node that it strikes, unless it strikes many.
	Begin func(c *Cluster, r *rand.Rand, victim *node.Node)
}

// Kinds is a set of the things that can go wrong. Package ringcoretest exports the values.
type Kinds uint

// The kinds of faults.
const (
	Crashes Kinds = 1 << iota
	Pauses
	BadLinks
	BadDisks
	BadClocks

	AllKinds = Crashes | Pauses | BadLinks | BadDisks | BadClocks
)

// Reach says what a fault does to the cluster.
type Reach int

// With three replicas, the other nodes must go on serving all keys through the first two.
const (
	Fails    Reach = iota // the victim is down, or others cannot reach it
	Hinders               // the victim is reached by a majority, but something does not work
	Slows                 // the victim works, slowly
	Disrupts              // majorities may be lost
)

// Faults are those that random runs choose from.
var Faults = []Fault{
	{"power failure", Crashes, Fails, false, func(c *Cluster, _ *rand.Rand, v *node.Node) { c.Kill(v) }},
	{"kill -9", Crashes, Fails, false, func(c *Cluster, _ *rand.Rand, v *node.Node) { c.Crash(v) }},
	{"stop", Crashes, Fails, false, func(c *Cluster, _ *rand.Rand, v *node.Node) { _ = c.TryStop(v) }}, // its disk may be failing
	{"pause", Pauses, Fails, true, func(c *Cluster, _ *rand.Rand, v *node.Node) { c.Pause(v) }},
	{"isolation", BadLinks, Fails, true, func(c *Cluster, _ *rand.Rand, v *node.Node) { c.Isolate(v) }},
	{"no connections in", BadLinks, Fails, true, linksOf(sim.Link{Firewall: true}, sim.Link{})},
	{"no connections out", BadLinks, Hinders, true, linksOf(sim.Link{}, sim.Link{Firewall: true})},
	{"no packets in", BadLinks, Fails, true, linksOf(sim.Link{Broken: true}, sim.Link{})},
	{"no packets out", BadLinks, Fails, true, linksOf(sim.Link{}, sim.Link{Broken: true})},
	{"broken link", BadLinks, Hinders, true, oneLink((*Cluster).Cut)},
	{"one-way link", BadLinks, Hinders, true, oneLink((*Cluster).CutOneWay)},
	{"stalling process", Pauses, Slows, true, func(c *Cluster, r *rand.Rand, v *node.Node) {
		c.Stutter(v, Between(r, 50*time.Millisecond, 700*time.Millisecond), Between(r, 25*time.Millisecond, 300*time.Millisecond))
	}},
	{"slow network", BadLinks, Slows, true, func(c *Cluster, r *rand.Rand, v *node.Node) {
		l := sim.Link{Delay: Between(r, 5*time.Millisecond, 200*time.Millisecond)}
		linksOf(l, l)(c, r, v)
	}},
	{"packet loss", BadLinks, Slows, true, func(c *Cluster, r *rand.Rand, v *node.Node) {
		l := sim.Link{Loss: 0.02 + 0.3*r.Float64()}
		linksOf(l, l)(c, r, v)
	}},
	{"slow disk", BadDisks, Slows, false, onDisk(func(d *sim.Disk, r *rand.Rand) { d.CommitTime = Between(r, 10*time.Millisecond, 500*time.Millisecond) })},
	{"throttled disk", BadDisks, Slows, false, func(c *Cluster, r *rand.Rand, v *node.Node) { c.LimitDisk(v, lowCapacity(r)) }},
	{"hung disk", BadDisks, Slows, false, onDisk(func(d *sim.Disk, _ *rand.Rand) { d.Hung = true })},
	{"full disk", BadDisks, Hinders, false, func(c *Cluster, _ *rand.Rand, v *node.Node) { c.FillDisk(v) }},
	{"disk without a free byte", BadDisks, Hinders, false, onDisk(func(d *sim.Disk, _ *rand.Rand) { d.Free = 0 })},
	{"failing disk", BadDisks, Hinders, false, onDisk(func(d *sim.Disk, _ *rand.Rand) { d.Fault = failSyncs })},
	{"wrong clock", BadClocks, Hinders, false, func(c *Cluster, r *rand.Rand, v *node.Node) {
		skew := Between(r, 100*time.Millisecond, 24*time.Hour) * time.Duration(2*r.IntN(2)-1)
		c.Logf("the clock of %s is off by %v", v.Name(), skew)
		c.Machine(v).SetClock(skew)
	}},
	{"restarts", Crashes, Hinders, false, func(c *Cluster, r *rand.Rand, v *node.Node) {
		for range 1 + r.IntN(3) {
			c.Kill(v)
			time.Sleep(Between(r, time.Millisecond, time.Second))
			_, _ = c.TryRestart(v) // it may fail on another fault; Recover tries again
			time.Sleep(Between(r, time.Millisecond, 2*time.Second))
		}
	}},
	{"split", BadLinks, Disrupts, true, func(c *Cluster, r *rand.Rand, _ *node.Node) {
		nodes := shuffled(r, c.Nodes())
		c.Isolate(nodes[:len(nodes)/2]...)
	}},
	{"random broken links", BadLinks, Disrupts, true, func(c *Cluster, r *rand.Rand, _ *node.Node) {
		for _, from := range c.Nodes() {
			for _, to := range c.Others(from) {
				if r.IntN(3) == 0 {
					c.SetLink(from, to, Pick(r, []sim.Link{{Broken: true}, {Firewall: true}, {Loss: 0.3}}))
				}
			}
		}
	}},
	{"power failure of all", Crashes, Disrupts, false, onAll((*Cluster).Kill)},
	{"all disks full", BadDisks, Disrupts, false, onAll((*Cluster).FillDisk)},
	{"all disks throttled", BadDisks, Disrupts, false, func(c *Cluster, r *rand.Rand, _ *node.Node) {
		capacity := lowCapacity(r)
		for _, n := range c.Nodes() {
			c.LimitDisk(n, capacity)
		}
	}},
}

// lowCapacity returns one that the light load of a test may exceed.
func lowCapacity(r *rand.Rand) sim.Capacity {
	return sim.Capacity{Operations: 20 << r.IntN(5), Bytes: 64 << 10 << r.IntN(6)}
}

// linksOf is a fault of all links to the victim, and of all from it.
func linksOf(in, out sim.Link) func(*Cluster, *rand.Rand, *node.Node) {
	return func(c *Cluster, _ *rand.Rand, v *node.Node) {
		for _, other := range c.Others(v) {
			c.World().SetLink(c.Machine(other), c.Machine(v), in)
			c.World().SetLink(c.Machine(v), c.Machine(other), out)
		}
		c.Logf("links to %s: %v; from it: %v", v.Name(), in, out)
	}
}

func oneLink(disconnect func(c *Cluster, a, b *node.Node)) func(*Cluster, *rand.Rand, *node.Node) {
	return func(c *Cluster, r *rand.Rand, v *node.Node) {
		if others := c.Others(v); len(others) > 0 {
			ends := shuffled(r, []*node.Node{v, Pick(r, others)})
			disconnect(c, ends[0], ends[1])
		}
	}
}

func onDisk(change func(*sim.Disk, *rand.Rand)) func(*Cluster, *rand.Rand, *node.Node) {
	return func(c *Cluster, r *rand.Rand, v *node.Node) {
		c.Machine(v).SetDisk(func(d *sim.Disk) { change(d, r) })
	}
}

func failSyncs(op, _ string) error {
	if op == "sync" {
		return syscall.EIO
	}
	return nil
}

func onAll(strike func(*Cluster, *node.Node)) func(*Cluster, *rand.Rand, *node.Node) {
	return func(c *Cluster, _ *rand.Rand, _ *node.Node) {
		for _, n := range c.Nodes() {
			strike(c, n)
		}
	}
}

// Inject begins a fault at a random running node, and returns that; nil if none runs.
func (c *Cluster) Inject(r *rand.Rand, f Fault) (victim *node.Node) {
	c.t.Helper()
	if nodes := c.Nodes(); len(nodes) > 0 {
		victim = Pick(r, nodes)
		c.InjectAt(r, f, victim)
	}
	return victim
}

// InjectAt begins a fault at victim.
func (c *Cluster) InjectAt(r *rand.Rand, f Fault, victim *node.Node) {
	c.t.Helper()
	if f.Reach == Disrupts {
		c.Logf("FAULT %s", f.Name)
	} else {
		c.Logf("FAULT %s at %s", f.Name, victim.Name())
	}
	f.Begin(c, r, victim)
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

// RandomFaults injects faults, chosen by the seed, for about d. Each lasts seconds, and two may overlap. None
// destroys stored data: with memory storage one node at a time is struck, and has caught up before the next.
// At the end all nodes and workers that ran at the start run again, and the cluster has settled.
func (c *Cluster) RandomFaults(d time.Duration) {
	c.t.Helper()
	c.RandomFaultsOf(AllKinds, d)
}

// RandomFaultsOf is RandomFaults with only some kinds of faults.
func (c *Cluster) RandomFaultsOf(kinds Kinds, d time.Duration) {
	c.t.Helper()
	c.World()
	c.mu.Lock()
	c.draws++
	r := rand.New(rand.NewPCG(c.Seed, c.draws))
	c.mu.Unlock()
	nodes := c.Nodes()
	faults := slices.DeleteFunc(slices.Clone(Faults), func(f Fault) bool { return f.Kind&kinds == 0 })
	overlap := 2
	if c.inMemory() {
		faults = slices.DeleteFunc(faults, func(f Fault) bool { return f.Reach == Disrupts })
		overlap = 1
	}
	for end := time.Now().Add(d); time.Now().Before(end); {
		worker := c.strikeWorker(r, kinds)
		for range 1 + r.IntN(overlap) {
			c.Inject(r, Pick(r, faults))
			time.Sleep(Between(r, 200*time.Millisecond, 15*time.Second))
		}
		c.Recover(nodes...)
		if worker != nil && !worker.runs() {
			worker.start()
		}
		if overlap == 1 || r.IntN(2) == 0 {
			c.Settle()
		}
	}
	c.Settle()
	c.awaitRoom()
}

// awaitRoom waits until no node still takes its disk for full.
func (c *Cluster) awaitRoom() {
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

func (c *Cluster) inMemory() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.ContainsFunc(slices.Collect(maps.Values(c.hosts)), func(h *host) bool { return h.spec.Storage == "memory" })
}

// Pick returns a random element.
func Pick[T any](r *rand.Rand, from []T) T { return from[r.IntN(len(from))] }

func shuffled[T any](r *rand.Rand, s []T) []T {
	r.Shuffle(len(s), func(i, j int) { s[i], s[j] = s[j], s[i] })
	return s
}

// Between returns a random duration from low to high, with each order of magnitude as likely as the others.
func Between(r *rand.Rand, low, high time.Duration) time.Duration {
	return time.Duration(float64(low) * math.Pow(float64(high)/float64(low), r.Float64()))
}
