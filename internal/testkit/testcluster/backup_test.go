package testcluster

import (
	"path/filepath"
	"testing"

	"github.com/ringcore/ringcore/internal/node"
)

func TestBackupIsRestoredIntoAnotherCluster(t *testing.T) {
	t.Parallel()
	full, incremental := filepath.Join(t.TempDir(), "full"), filepath.Join(t.TempDir(), "incremental")
	Simulate(t, 3, node.Config{}, func(_ *testing.T, c *Cluster) {
		c.Fill(20, "old")
		c.Must(c.TryBackup(c.Node(0), full, ""))
		c.Fill(10, "new")
		c.Must(c.TryBackup(c.Node(1), incremental, full))

		other := c.Join(Alone)
		c.Must(c.TryRestore(other, incremental))
		c.WantFilled(10, "new", other)
		c.WantGet(Key(19), "old19", other)
	})
}
