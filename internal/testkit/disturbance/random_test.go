package disturbance

import (
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

func TestRandomFaultsLeaveAWorkingCluster(t *testing.T) {
	testenv.SlowUnderRace(t)
	t.Parallel()
	testcluster.Simulate(t, 3, node.Config{Partitions: 8}, func(t *testing.T, c *testcluster.Cluster) {
		c.Put("k", "1")
		RandomFaults(c, Faults, time.Minute)
		if len(c.Nodes()) != 3 {
			t.Errorf("%d nodes run", len(c.Nodes()))
		}
		c.WantGet("k", "1")
	})
}
