package node_test

import (
	"testing"

	"github.com/ringcore/ringcore/dataplane/socket"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// The files of all partitions stay open. Opening one reads all of it, which no request should wait for twice.
func TestStoreFilesStayOpen(t *testing.T) {
	testenv.Long(t)
	const partitions = 4 * node.LeastStoreFiles
	if socket.Files() < 2*(partitions+node.OtherFiles) {
		t.Skip("the limit of open files is too low")
	}
	testcluster.Simulate(t, 1, node.Config{Replicas: 1, Partitions: partitions}, func(t *testing.T, c *testcluster.Cluster) {
		c.Fill(4*partitions, "v") // they reach 98 % of the partitions
		if stats, _ := c.Node(0).Parts().Vnodes.Stats(); stats.OpenFiles < partitions*9/10 {
			t.Errorf("%d files of %d partitions are open", stats.OpenFiles, partitions)
		}
	})
}
