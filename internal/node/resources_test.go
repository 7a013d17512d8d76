package node_test

import (
	"testing"

	"github.com/ringcore/ringcore/dataplane/socket"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// The limit that a node asks for is above its present one, and it or any higher one ends the warning.
func TestAdvisedLimitOfOpenFilesSuffices(t *testing.T) {
	const memory = 16 << 30
	for _, c := range []struct{ stores, files, want int }{
		{64, 1024, 1024},
		{512, 1024, 2048},
		{7936, 20_000, 24_576},
		{100_000, 65_536, 65_536}, // as many are open as a node ever keeps
	} {
		got := node.FilesNeeded(c.stores, c.files, memory)
		if got != c.want {
			t.Errorf("%d stores with a limit of %d need %d, want %d", c.stores, c.files, got, c.want)
		}
		for limit := got; limit < got+2048; limit++ {
			if again := node.FilesNeeded(c.stores, limit, memory); again != limit {
				t.Fatalf("%d stores need %d, and then %d with a limit of %d", c.stores, got, again, limit)
			}
		}
	}
}

// The files of all partitions stay open. Opening one reads all of it, which no request should wait for twice.
func TestStoreFilesStayOpen(t *testing.T) {
	testenv.Long(t)
	const partitions = 4 * node.LeastStoreFiles
	if socket.Files() < 4*partitions {
		t.Skip("the limit of open files is too low")
	}
	testcluster.Simulate(t, 1, node.Config{Replicas: 1, Partitions: partitions}, func(t *testing.T, c *testcluster.Cluster) {
		c.Fill(4*partitions, "v") // they reach 98 % of the partitions
		if stats, _ := c.Node(0).Parts().Vnodes.Stats(); stats.OpenFiles < partitions*9/10 {
			t.Errorf("%d files of %d partitions are open", stats.OpenFiles, partitions)
		}
	})
}
