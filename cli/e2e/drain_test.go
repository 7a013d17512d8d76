package e2e

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
)

// The raft leader is drained through another node. It hands leadership over, says that it drains, and serves on.
// Resume and a restart end that.
func TestDrain(t *testing.T) {
	simulate(t, 3, node.Config{Buckets: "quorum"}, func(t *testing.T, c *testcluster.Cluster, rc operator) {
		c.Put("k", "v")
		name, _ := rc.raft()
		n := c.Named(name)
		drained, other := rc.at(n), rc.at(c.Others(n)[0])
		wantDraining := func(want bool) {
			t.Helper()
			for _, at := range c.Nodes() {
				rc.at(at).awaitMember(name, fmt.Sprint("drains: ", want), func(m admin.MemberView) bool { return m.Draining == want && (!want || !m.Leader) })
			}
			if status, body := drained.http(http.MethodGet, "/readyz", ""); want != (status == http.StatusServiceUnavailable && strings.Contains(body, "is draining")) {
				t.Errorf("/readyz, draining %t: %d %s", want, status, body)
			}
		}
		c.Must(testcluster.Mentions(other.ok("node", "drain", name), name+" is draining"))
		wantDraining(true)
		c.WantGet("k", "v", n)
		c.Must(testcluster.Mentions(drained.ok("kv", "keys"), " k"))
		drained.ok("node", "resume")
		wantDraining(false)

		// Without a name it is the first endpoint's node, and never the next one's.
		other.exits(base.ExitUnreachable, "", "node", "drain", "--endpoint", c.Machine(n).Addr(1)+","+other.endpoint)
		if out := drained.ok("node", "drain"); !strings.HasPrefix(out, name+" is draining") {
			t.Errorf("drain without a name: %s", out)
		}
		wantDraining(true)
		c.Restart(n)
		wantDraining(false)
		other.exits(base.ExitFailed, "no member is called nobody", "node", "drain", "nobody")
	})
}

func TestDrainOfANodeWithoutHTTP(t *testing.T) {
	simulate(t, 3, node.Config{Partitions: 8}, func(_ *testing.T, c *testcluster.Cluster, rc operator) {
		n, err := c.TryRestart(c.Nodes()[2], func(s *testcluster.Spec) { s.HTTPAddr = "off" })
		c.Must(c.TryReady(n, err))
		rc.awaitMember(n.Name(), "has no HTTP port", func(m admin.MemberView) bool { return m.Up && m.HTTP == "" })
		rc.ok("node", "drain", n.Name())
		rc.awaitMember(n.Name(), "drains", func(m admin.MemberView) bool { return m.Draining })
		rc.ok("node", "resume", n.Name())
		rc.awaitMember(n.Name(), "takes part", func(m admin.MemberView) bool { return !m.Draining })
	})
}
