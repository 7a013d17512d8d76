package data

import (
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
)

// In a quorum bucket MSET runs key by key. If a full disk refuses some of the keys, the reply must not say
// that the command had no effect.
func TestPartlyRefusedWriteIsMaybe(t *testing.T) {
	t.Parallel()
	testcluster.Simulate(t, 2, node.Config{Partitions: 8, Replicas: 1, Buckets: "quorum"}, func(_ *testing.T, c *testcluster.Cluster) {
		r, mset := c.RESP(c.Node(0)), []any{"MSET"}
		for i := range 16 {
			mset = append(mset, testcluster.Key(i), "v")
		}
		c.FillDisk(c.Node(1))
		time.Sleep(time.Second)
		r.Want("-MAYBE", mset...)
		c.FillDisk(c.Node(0))
		time.Sleep(time.Second)
		r.Want("-MISCONF", mset...)
	})
}
