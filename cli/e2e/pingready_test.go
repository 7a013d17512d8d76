package e2e

import (
	"testing"

	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
)

func TestPingReadyFollowsReadiness(t *testing.T) {
	simulate(t, 1, node.Config{Partitions: 8}, func(t *testing.T, c *testcluster.Cluster, rc operator) {
		rc.ok("ping", "--ready")
		if _, said, code := rc.run("ping", "--ready", "key"); code != base.ExitUsage {
			t.Errorf("with a key: exit code %d: %s", code, said)
		}
		rc.ok("node", "drain", "n1")
		_, said, code := rc.run("ping", "--ready")
		if code != base.ExitFailed {
			t.Errorf("exit code %d", code)
		}
		c.Must(testcluster.Mentions(said, "not ready", "node resume n1"))
	})
}
