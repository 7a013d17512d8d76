package testcluster

import (
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

func TestRandomFaultsLeaveAWorkingCluster(t *testing.T) {
	testenv.SlowUnderRace(t)
	t.Parallel()
	Simulate(t, 3, node.Config{Partitions: 8}, func(t *testing.T, c *Cluster) {
		c.Put("k", "1")
		c.RandomFaults(time.Minute)
		if len(c.Nodes()) != 3 {
			t.Errorf("%d nodes run", len(c.Nodes()))
		}
		c.WantGet("k", "1")
	})
}
