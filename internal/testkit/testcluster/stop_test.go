package testcluster

import (
	"testing"

	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

func TestNodeThatCannotStopIsKilled(t *testing.T) {
	testenv.SlowUnderRace(t)
	t.Parallel()
	Simulate(t, 3, node.Config{Partitions: 8}, func(_ *testing.T, c *Cluster) {
		n := c.Node(2)
		c.Machine(n).SetDisk(func(d *sim.Disk) { d.Hung = true })
		c.Put("k", "1")
		c.WantError(c.TryStop(n), "n3 was killed")
		c.Heal()
		c.WantGet("k", "1", c.Restart(n))
	})
}
