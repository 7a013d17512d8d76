package stories

import (
	"fmt"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/typed"
)

var (
	forfeit = typed.Command[none, none]{Service: "points", Name: "forfeit"}
	settled = typed.Query[none, uint64]{Service: "points", Name: "settled"}
)

func forfeitablePoints() ringcore.Service {
	return typed.Service("points", points.By(counted),
		settled.By(func(tx *ringcore.Tx, _ none) (uint64, error) { return tx.Settled(), nil }),
		award.By(func(tx *ringcore.Tx, _ none) (none, error) {
			countUp(tx)
			return none{}, nil
		}),
		forfeit.By(func(tx *ringcore.Tx, _ none) (none, error) {
			tx.Delete(tx.Key())
			return none{}, nil
		}))
}

// records counts what the nodes store of a service, with tombstones.
func (s *site) records(service string) (sum int) {
	for _, n := range s.Nodes() {
		for _, size := range n.Parts().Vnodes.Sizes()[service] {
			sum += int(size.Records)
		}
	}
	return sum
}

func (s *site) awaitCollected(service string) {
	s.t.Helper()
	testcluster.Within(s.t, 25*time.Minute, "the tombstones of "+service+" are collected", func() error {
		time.Sleep(10 * time.Second)
		if n := s.records(service); n > 0 {
			return fmt.Errorf("%d records", n)
		}
		return nil
	})
}

// withTombstones runs a story of a primary a and its standby b, which have one point for each key. outlast waits until
// both have collected a new tombstone of kv.
func withTombstones(t *testing.T, nodesA, nodesB int, story func(a, b *site, outlast func())) {
	simulate(t, false, func(_ *testing.T, first *site) {
		first.Limit(2 * time.Hour)
		first.cfg.Storage = ""
		first.cfg.CompareEvery = 30 * time.Second
		first.cfg.Services = []ringcore.Service{forfeitablePoints()}
		a, b := first.anotherOf(nodesA, 8), first.anotherOf(nodesB, 8)
		first.Crash(first.Node(0))
		a.countAll(a.Node(0), award)
		a.Put("k", "v")
		a.start("backup URL --follow --every 10s")
		b.start("standby follow URL")
		b.ok("standby wait")
		story(a, b, func() {
			a.ok("kv delete k")
			a.awaitCollected("kv")
			b.awaitCollected("kv")
		})
	})
}

func TestSkippedServiceKeepsOnlyItsOwnTombstones(t *testing.T) {
	testenv.Slow(t)
	testenv.SlowUnderRace(t)
	for _, nodes := range []int{1, 2} {
		t.Run(fmt.Sprint(nodes), func(t *testing.T) {
			withTombstones(t, 1, nodes, func(a, b *site, outlast func()) {
				for _, n := range b.Nodes() {
					b.rollTo(n)
				}
				a.countAll(a.Node(0), award)
				outlast()
				for _, n := range b.Nodes() {
					b.rollTo(n, a.cfg.Services...)
				}
				b.ok("standby wait")
				b.wantCounts(points, 2)
			})
		})
	}
}

// The deletes are not archived when the service is dropped, and its tails are lost.
func TestDroppedServiceKeepsOnlyItsOwnTombstones(t *testing.T) {
	testenv.Slow(t)
	withTombstones(t, 1, 1, func(a, b *site, outlast func()) {
		a.countAll(a.Node(0), forfeit)
		a.rollTo(a.Node(0))
		outlast()
		b.wantCounts(points, 1)
		a.rollTo(a.Node(0), a.cfg.Services...)
		b.ok("standby wait")
		b.wantCounts(points, 0)
	})
}

// One replica misses the deletes, so the others must keep those tombstones until it runs the service again.
func TestMissingServiceKeepsOnlyItsOwnTombstones(t *testing.T) {
	testenv.Slow(t)
	testenv.SlowUnderRace(t)
	withTombstones(t, 3, 1, func(a, b *site, outlast func()) {
		without := a.rollTo(a.Node(2))
		a.countAll(a.Node(0), forfeit)
		outlast()
		below, err := settled.Do(a.t.Context(), a.Node(0), "k", none{})
		if kept := a.records("points"); kept < 2*countedKeys || below > 0 || err != nil {
			a.t.Fatalf("points has %d tombstones, and is settled up to %d, %v", kept, below, err)
		}
		a.rollTo(without, a.cfg.Services...)
		a.awaitCollected("points")
		a.wantCounts(points, 0)
		b.wantCounts(points, 0)
	})
}
