package e2e

import (
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
)

// check is what scripts wait for before they stop a node, also in a cluster that has no data yet.
func TestNewClusterSurvivesAKillOnceCheckSaysOK(t *testing.T) {
	simulate(t, 1, node.Config{Partitions: 8}, func(t *testing.T, c *testcluster.Cluster, rc operator) {
		c.Join()
		c.Join()
		for deadline := time.Now().Add(time.Minute); rc.try("check") != nil; time.Sleep(10 * time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatal(rc.try("check"))
			}
		}
		rc.ok("kv", "put", "k", "v")
		c.Kill(c.Node(0))
		time.Sleep(5 * time.Second)
		if got := rc.ok("kv", "get", "k"); got != "v" {
			t.Errorf("k is %q, want v", got)
		}
	})
}
