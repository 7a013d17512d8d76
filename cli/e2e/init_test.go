package e2e

import (
	"testing"

	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
)

func TestClusterInit(t *testing.T) {
	simulate(t, 2, node.Config{Partitions: 8}, func(t *testing.T, c *testcluster.Cluster, rc operator) {
		n1, n2 := c.Node(0), c.Node(1)
		both := func(s *testcluster.Spec) { s.Join = []string{n1.Info().Addr, n2.Info().Addr} }
		c.Wipe(n1)
		c.Wipe(n2)
		_, err := c.TryRestart(n2, both)
		c.Must(err)
		rc.exits(base.ExitRefused, "do not answer", "cluster", "init")

		_, err = c.TryRestart(n1, both)
		c.Must(err)
		says(t, rc.ok("cluster", "init"), "created cluster")
		if members := rc.members(); len(members) != 2 {
			t.Errorf("members: %v", members)
		}
		says(t, rc.ok("cluster", "init"), "nothing was changed")
	})
}

// A node that was taken for lost may have the only copy of some data.
func TestRemovedNodeAdvisesToKeepItsFiles(t *testing.T) {
	simulate(t, 3, node.Config{Partitions: 8, Replicas: 1}, func(_ *testing.T, c *testcluster.Cluster, _ operator) {
		n3 := c.Node(2)
		c.ForceRemove(n3)
		n3, err := c.TryRestart(n3)
		c.Must(err)
		c.AwaitStop(n3)
		c.WantError(n3.Err(), "--join", "Keep the files")
	})
}
