package e2e

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/lots"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/typed"
)

// TestEndedRunsBench compares the starts on a node that keeps many ended runs with those on an empty one.
func TestEndedRunsBench(t *testing.T) {
	testenv.Bench(t, "age")
	t.Setenv(lots.FlowsEnv, "1")
	kept := testenv.Count(t, 5_000_000)
	var last atomic.Int64
	ascending := func() string { return fmt.Sprintf("order-%09d", last.Add(1)) }
	scattered := func() string { return fmt.Sprintf("order-%09d-%d", rand.N(kept), last.Add(1)) } // as random UUIDs are
	old := startLoneLots(t)
	for range 10 {
		old.startRuns(kept/10, ascending)
		say("%d runs have ended, after %v of CPU", last.Load(), cpuOf(t, old.nodes...))
	}
	time.Sleep(restPause)
	t.Run("ascending keys", func(t *testing.T) { compareStarts(t, old, ascending) })
	t.Run("scattered keys", func(t *testing.T) { compareStarts(t, old, scattered) })
}

func compareStarts(t *testing.T, old *lotsCluster, newKey func() string) {
	const trials, starts = 20, 2500
	empty := startLoneLots(t)
	oldBefore := cpuOf(t, old.nodes...)
	emptyBefore := cpuOf(t, empty.nodes...)
	var ratios []float64
	for range trials {
		ratios = append(ratios, float64(old.startRuns(starts, newKey))/float64(empty.startRuns(starts, newKey)))
	}
	bar(t, median(ratios) <= 1.5, "time for starts among ended runs, to an empty node: %.2f; goal 1.5", median(ratios))

	time.Sleep(restPause)
	oldCost := (cpuOf(t, old.nodes...) - oldBefore) / (trials * starts)
	emptyCost := (cpuOf(t, empty.nodes...) - emptyBefore) / (trials * starts)
	ratio := float64(oldCost) / float64(emptyCost)
	bar(t, ratio <= 1.5, "CPU for each, with the flushes of the next %v: %.2f (%v to %v); goal 1.5", restPause, ratio, oldCost, emptyCost)
}

// startLoneLots starts a cluster of one node, which holds as much as each node of three would.
func startLoneLots(t *testing.T) *lotsCluster {
	t.Helper()
	c := &lotsCluster{benchNode: &benchNode{t: t}, program: testenv.Program(t, "lots", "make bench NAME=age")}
	c.add()
	uses(t, c.node, map[string]int{metadata.DeferredCapability: 2})
	c.connect()
	t.Cleanup(c.disconnect)
	return c
}

// startRuns starts n runs that end at once, and returns how long that took.
func (c *lotsCluster) startRuns(n int, newKey func() string) time.Duration {
	began := time.Now()
	c.all(n, func(ctx context.Context, on typed.Caller, _ int) error {
		key := newKey()
		return persist(ctx, func(ctx context.Context) error { return lots.Count.Start(ctx, on, key, lots.NewJob(key, 0)) })
	})
	return time.Since(began)
}
