package placement

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// missWrites restarts the far node after it has missed writes for so long that it needs snapshots. It returns how long
// those take from its start on. meanwhile is called again and again.
func (c cluster) missWrites(g sim.Geography, writes, size int, meanwhile func(returned *node.Node)) time.Duration {
	c.Fill(writes, "old")
	n3 := c.Node(2)
	c.Stop(n3)
	c.Fill(writes, strings.Repeat("v", size))
	time.Sleep(35 * time.Second)
	c.SetGeography(g)
	return timed(func() {
		var err error
		n3, err = c.TryRestart(n3)
		c.Must(err)
		testcluster.Eventually(c.t, "n3 has caught up", func() error {
			meanwhile(n3)
			if _, counts := n3.Parts().Vnodes.Groups(); counts.Snapshots < 64 {
				return fmt.Errorf("%d snapshots", counts.Snapshots)
			}
			return nil
		})
	})
}

func TestFewMissedWritesTakeFewRoundTrips(t *testing.T) {
	story(t, node.Config{Partitions: 64}, func(c cluster) {
		took := c.missWrites(sim.TwoNearOneFar(far), 600, 10, func(*node.Node) {})
		c.t.Logf("catching up took %v", took)
		if took > 20*far {
			c.t.Error("want at most 20 round trips, with the node's start")
		}
		c.AwaitHealthy()
	})
}

func TestCatchingUpFillsTheLink(t *testing.T) {
	testenv.Slow(t)
	const writes, size, rate = 600, 50_000, 20 * sim.Mbit
	story(t, node.Config{Partitions: 64}, func(c cluster) {
		var slowest time.Duration
		c.leadNear()
		took := c.missWrites(sim.TwoNearOneFar(far).Limited(rate), writes, size, func(n3 *node.Node) {
			slowest = max(slowest, timed(func() { c.PutAt(n3, "small", "v") }))
		})
		least := writes * size * time.Second / (2 * rate) // each leader has a link of its own
		c.t.Logf("catching up took %v, the bytes alone %v; the slowest call through the far node took %v", took, least, slowest)
		if took > least*11/10+15*far || slowest > 2*time.Second {
			c.t.Error("too slow")
		}
	})
}
