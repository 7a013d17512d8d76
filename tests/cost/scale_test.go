package cost

import (
	"fmt"
	"testing"

	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/internal/testkit/units"
)

// clusterCost is what all nodes do together. Frames that share a write to a socket count as one.
type clusterCost struct{ commits, frames, bytes float64 }

func (a clusterCost) minus(b clusterCost) clusterCost {
	return clusterCost{a.commits - b.commits, a.frames - b.frames, a.bytes - b.bytes}
}

func (a clusterCost) times(f float64) clusterCost {
	return clusterCost{a.commits * f, a.frames * f, a.bytes * f}
}

func (a clusterCost) exceeds(b clusterCost) bool {
	return a.commits > b.commits || a.frames > b.frames || a.bytes > b.bytes
}

var scaledLoads = []string{"put", "message", "run"}

// TestScaleBench is make bench NAME=scale. On three nodes, partitions share more frames, and a third of all messages
// stay on their node. So a larger cluster may cost more, but not in proportion.
func TestScaleBench(t *testing.T) {
	testenv.Bench(t, "scale")
	const allowedGrowth = 2
	var smallest map[string]clusterCost
	fmt.Printf("%5s  %-8s %8s %8s %8s\n", "nodes", "unit", "commits", "frames", "bytes")
	for _, nodes := range []int{3, 12, 48} {
		costs := costsOn(t, nodes)
		if smallest == nil {
			smallest = costs
		}
		for _, load := range scaledLoads {
			cost := costs[load]
			fmt.Printf("%5d  %-8s %8.1f %8.1f %8.0f\n", nodes, load, cost.commits, cost.frames, cost.bytes)
			if cost.exceeds(smallest[load].times(allowedGrowth)) {
				t.Errorf("a %s on %d nodes costs over %d times as much as on three", load, nodes, allowedGrowth)
			}
		}
	}
}

// costsOn returns the mean cost of a unit of each load. There is one caller, so that batches hide nothing.
func costsOn(t *testing.T, nodes int) map[string]clusterCost {
	const warmUp, count = 200, 400
	var written writeCounter
	costs := map[string]clusterCost{}
	cfg := node.Config{Partitions: 64, Services: units.Services()}
	testcluster.Simulate(t, 1, cfg, func(t *testing.T, c *testcluster.Cluster) {
		first := c.Node(0).Info().Addr
		testcluster.ForEach(t, nodes-1, func(int) error { // joins one by one would move each partition many times
			return c.TryReady(c.TryOpen(func(s *testcluster.Spec) { s.Join = []string{first} }))
		})
		c.Settle()
		costOf := func(do func()) (_ clusterCost, seconds float64) {
			before := costSoFar(c, &written)
			began := c.World().Elapsed()
			do()
			return costSoFar(c, &written).minus(before), (c.World().Elapsed() - began).Seconds()
		}
		driver := units.Driver{Client: c.Client(client.Config{})}
		adds := 0
		for _, load := range scaledLoads {
			w := &work{t: t, load: driver.Load(load, 1), callers: 1}
			w.do(warmUp)
			atWork, worked := costOf(func() { w.do(count) })
			atRest, rested := costOf(func() { w.do(0) })
			costs[load] = atWork.minus(atRest.times(worked / rested)).times(1.0 / count)
			adds += w.done * w.load.Adds
		}
		c.Must(driver.CheckTotal(adds))
	}, func(spec *testcluster.Spec) { spec.Witness = &written })
	return costs
}

func costSoFar(c *testcluster.Cluster, written *writeCounter) clusterCost {
	cost := clusterCost{commits: float64(written.commits.Load())}
	for _, n := range c.Nodes() {
		sent := c.Machine(n).Sent()
		cost.frames += float64(sent.Writes)
		cost.bytes += float64(sent.Bytes)
	}
	return cost
}
