package testcluster

import (
	"errors"
	"slices"
	"testing"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/metadata"
)

func TestRaftLeaderWithAHungDiskIsReplaced(t *testing.T) {
	t.Parallel()
	Simulate(t, 3, node.Config{}, func(t *testing.T, c *Cluster) {
		leads := func(n *node.Node) bool { return n.Parts().Meta.Leading() }
		old := c.Node(slices.IndexFunc(c.Nodes(), leads))
		c.Machine(old).SetDisk(func(d *sim.Disk) { d.Hung = true })
		Eventually(t, "another raft leader commits a change", func() error {
			err := c.Others(old)[0].Parts().Meta.Propose(t.Context(), metadata.Bucket("b", wire.BucketChange{W: new(wire.QuorumAll)}))
			if err == nil && !slices.ContainsFunc(c.Others(old), leads) {
				return errors.New("the old one leads")
			}
			return err
		})
		c.Heal()
		c.AwaitHealthy()
	})
}
