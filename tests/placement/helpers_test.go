package placement

import (
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
)

// far is the round trip between regions.
const far = 150 * time.Millisecond

type cluster struct {
	*testcluster.Cluster
	t *testing.T
}

// story runs on n1, n2 and n3 in the zones a, b and c.
func story(t *testing.T, cfg node.Config, run func(c cluster), opts ...testcluster.Option) {
	t.Helper()
	testcluster.Simulate(t, 3, cfg, func(t *testing.T, c *testcluster.Cluster) { run(cluster{c, t}) }, append(opts, testcluster.Zoned)...)
}

// spread moves the nodes apart, and lets them measure the distance.
func (c cluster) spread(g sim.Geography) {
	c.SetGeography(g)
	time.Sleep(5 * time.Second)
}

func timed(do func()) time.Duration {
	began := time.Now()
	do()
	return time.Since(began)
}
