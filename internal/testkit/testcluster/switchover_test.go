package testcluster

import (
	"testing"

	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

func TestSwitchOverTwice(t *testing.T) {
	testenv.Long(t)
	Simulate(t, 1, node.Config{Partitions: 8}, func(_ *testing.T, c *Cluster) {
		for i := range 2 {
			c.Put(Key(i), "v")
			c.SwitchOver()
		}
		c.WantGet(Key(0), "v")
		c.WantGet(Key(1), "v")
	})
}
