package disturbance

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"syscall"
	"time"

	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
)

// outlastsTimeouts is longer than the Timeout of the workloads' tasks and runs, several times over.
const outlastsTimeouts = 70 * time.Second

// publicFaults are those that RandomFaults draws for nodes. Users' tests rely on them, so a new fault goes to otherFaults.
var publicFaults = []Row{
	{Name: "power failure", Kind: Crashes, Hits: AnyNode, Reach: Fails, Ends: One, begin: func(s *scene) { s.c.Kill(s.victim) }},
	{Name: "kill -9", Kind: Crashes, Hits: AnyNode, Reach: Fails, Ends: One, begin: func(s *scene) { s.c.Crash(s.victim) }},
	{Name: "stop", Kind: Crashes, Hits: AnyNode, Reach: Fails, Ends: One, begin: func(s *scene) {
		_ = s.c.TryStop(s.victim) // its disk may be failing
	}},
	{Name: "pause", Kind: Pauses, Hits: AnyNode, Reach: Fails, Splits: true, begin: func(s *scene) { s.c.Pause(s.victim) }},
	badLinks("isolation", Fails, linksOf(sim.Link{Broken: true}, sim.Link{Broken: true})),
	badLinks("no connections in", Fails, linksOf(sim.Link{Firewall: true}, sim.Link{})),
	badLinks("no connections out", Hinders, linksOf(sim.Link{}, sim.Link{Firewall: true})),
	badLinks("no packets in", Fails, linksOf(sim.Link{Broken: true}, sim.Link{})),
	badLinks("no packets out", Fails, linksOf(sim.Link{}, sim.Link{Broken: true})),
	badLinks("broken link", Hinders, oneLink((*testcluster.Cluster).Cut)),
	badLinks("one-way link", Hinders, oneLink((*testcluster.Cluster).CutOneWay)),
	{Name: "stalling process", Kind: Pauses, Hits: AnyNode, Reach: Slows, Splits: true, begin: func(s *scene) {
		s.c.Stutter(s.victim, s.between(50*time.Millisecond, 700*time.Millisecond), s.between(25*time.Millisecond, 300*time.Millisecond))
	}},
	badLinks("slow network", Slows, func(s *scene) {
		l := sim.Link{Delay: s.between(5*time.Millisecond, 200*time.Millisecond)}
		linksOf(l, l)(s)
	}),
	badLinks("packet loss", Slows, func(s *scene) {
		l := sim.Link{Loss: 0.02 + 0.3*s.rand.Float64()}
		linksOf(l, l)(s)
	}),
	badDisk("slow disk", Slows, func(s *scene, d *sim.Disk) { d.CommitTime = s.between(10*time.Millisecond, 500*time.Millisecond) }),
	{Name: "throttled disk", Kind: BadDisks, Hits: AnyNode, Reach: Slows, begin: func(s *scene) { s.c.LimitDisk(s.victim, lowCapacity(s.rand)) }},
	badDisk("hung disk", Slows, func(_ *scene, d *sim.Disk) { d.Hung = true }),
	{Name: "full disk", Kind: BadDisks, Hits: AnyNode, Reach: Hinders, Lasts: outlastsTimeouts, begin: func(s *scene) { s.c.FillDisk(s.victim) }},
	badDisk("disk without a free byte", Hinders, func(_ *scene, d *sim.Disk) { d.Free = 0 }),
	{Name: "failing disk", Kind: BadDisks, Hits: AnyNode, Reach: Hinders, Ends: One, begin: func(s *scene) {
		s.c.Machine(s.victim).SetDisk(func(d *sim.Disk) { d.Fault = failSyncs })
	}},
	{Name: "wrong clock", Kind: BadClocks, Hits: AnyNode, Reach: Hinders, begin: func(s *scene) {
		skew := s.between(100*time.Millisecond, 24*time.Hour) * time.Duration(2*s.rand.IntN(2)-1)
		s.c.Logf("the clock of %s is off by %v", s.victim.Name(), skew)
		s.c.Machine(s.victim).SetClock(skew)
	}},
	{Name: "restarts", Kind: Crashes, Hits: AnyNode, Reach: Hinders, Ends: One, begin: func(s *scene) {
		for range 1 + s.rand.IntN(3) {
			s.c.Kill(s.victim)
			time.Sleep(s.between(time.Millisecond, time.Second))
			_, _ = s.c.TryRestart(s.victim) // it may fail on another fault; Recover tries again
			time.Sleep(s.between(time.Millisecond, 2*time.Second))
		}
	}},
	{Name: "split", Kind: BadLinks, Reach: Disrupts, Splits: true, begin: func(s *scene) {
		nodes := shuffled(s.rand, s.c.Nodes())
		s.c.Isolate(nodes[:len(nodes)/2]...)
	}},
	{Name: "random broken links", Kind: BadLinks, Reach: Disrupts, Splits: true, begin: func(s *scene) {
		for _, from := range s.c.Nodes() {
			for _, to := range s.c.Others(from) {
				if s.rand.IntN(3) == 0 {
					s.c.SetLink(from, to, testcluster.Pick(s.rand, []sim.Link{{Broken: true}, {Firewall: true}, {Loss: 0.3}}))
				}
			}
		}
	}},
	{Name: "power failure of all", Kind: Crashes, Reach: Disrupts, Ends: All, begin: onAll((*testcluster.Cluster).Kill)},
	{Name: "all disks full", Kind: BadDisks, Reach: Disrupts, Lasts: outlastsTimeouts, begin: onAll((*testcluster.Cluster).FillDisk)},
	{Name: "all disks throttled", Kind: BadDisks, Reach: Disrupts, begin: func(s *scene) {
		capacity := lowCapacity(s.rand)
		for _, n := range s.c.Nodes() {
			s.c.LimitDisk(n, capacity)
		}
	}},
}

// publicWorkerFaults are those that RandomFaults draws for workers.
var publicWorkerFaults = []Row{
	{Name: "power failure of a worker", Kind: Crashes, Hits: Worker, begin: func(s *scene) { s.worker.Kill() }},
	{Name: "stop of a worker", Kind: Crashes, Hits: Worker, Planned: true, begin: func(s *scene) { s.worker.Stop() }},
	{Name: "pause of a worker", Kind: Pauses, Hits: Worker, begin: func(s *scene) { s.worker.Machine().Pause() }},
	{Name: "isolation of a worker", Kind: BadLinks, Hits: Worker, begin: func(s *scene) { s.worker.Isolate() }},
	{Name: "slow network of a worker", Kind: BadLinks, Hits: Worker, begin: func(s *scene) {
		s.worker.SetLinks(sim.Link{Delay: s.between(5*time.Millisecond, 200*time.Millisecond), Loss: 0.2 * s.rand.Float64()})
	}},
}

var otherFaults = []Row{
	{Name: "new split", Kind: BadLinks, Hits: AnyNode, Reach: Disrupts, Splits: true, begin: splitAnew},
	{Name: "brief crash", Kind: Crashes, Hits: AnyNode, Reach: Hinders, Ends: One, begin: func(s *scene) {
		s.c.Crash(s.victim)
		_, _ = s.c.TryRestart(s.victim) // it may fail on another fault; Recover tries again
	}},
	{Name: "long power failure", Kind: Crashes, Hits: AnyNode, Reach: Fails, Ends: One, Lasts: 3 * time.Minute, begin: func(s *scene) {
		s.c.Kill(s.victim)
	}},
	{Name: "brief isolation of a worker", Kind: BadLinks, Hits: Worker, Lasts: briefIsolation, begin: func(s *scene) {
		s.worker.IsolateFor(briefIsolation)
	}},
}

// briefIsolation is short enough for a worker's tries to go on. That fault ends by itself, since a later row may delay Heal.
const briefIsolation = 8 * time.Second

func badLinks(name string, reach Reach, begin func(*scene)) Row {
	return Row{Name: name, Kind: BadLinks, Hits: AnyNode, Reach: reach, Splits: true, begin: begin}
}

func badDisk(name string, reach Reach, change func(*scene, *sim.Disk)) Row {
	begin := func(s *scene) { s.c.Machine(s.victim).SetDisk(func(d *sim.Disk) { change(s, d) }) }
	return Row{Name: name, Kind: BadDisks, Hits: AnyNode, Reach: reach, begin: begin}
}

// splitAnew gives the victim the smaller half of the nodes, and ends any earlier split. Its companions are those with the
// highest IDs, so that a test which picks victims from the lowest ID on can put them on opposite sides.
func splitAnew(s *scene) {
	others := ByID(s.c.Others(s.victim))
	companions := max((len(others)+1)/2-1, 0)
	s.c.Split(append(others[len(others)-companions:], s.victim)...)
}

// ByID sorts nodes by their IDs, by which they break ties.
func ByID(nodes []*node.Node) []*node.Node {
	slices.SortFunc(nodes, func(a, b *node.Node) int { return cmp.Compare(a.Info().ID, b.Info().ID) })
	return nodes
}

// lowCapacity returns one that the light load of a test may exceed.
func lowCapacity(r *rand.Rand) sim.Capacity {
	return sim.Capacity{Operations: 20 << r.IntN(5), Bytes: 64 << 10 << r.IntN(6)}
}

// linksOf is a fault of all links to the victim, and of all from it.
func linksOf(in, out sim.Link) func(*scene) {
	return func(s *scene) { s.c.SetLinksOf(s.victim, in, out) }
}

func oneLink(disconnect func(c *testcluster.Cluster, a, b *node.Node)) func(*scene) {
	return func(s *scene) {
		if others := s.c.Others(s.victim); len(others) > 0 {
			ends := shuffled(s.rand, []*node.Node{s.victim, testcluster.Pick(s.rand, others)})
			disconnect(s.c, ends[0], ends[1])
		}
	}
}

func failSyncs(op, _ string) error {
	if op == "sync" {
		return syscall.EIO
	}
	return nil
}

func onAll(strike func(*testcluster.Cluster, *node.Node)) func(*scene) {
	return func(s *scene) {
		for _, n := range s.c.Nodes() {
			strike(s.c, n)
		}
	}
}

func shuffled[T any](r *rand.Rand, s []T) []T {
	r.Shuffle(len(s), func(i, j int) { s[i], s[j] = s[j], s[i] })
	return s
}
