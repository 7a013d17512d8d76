package members

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/metadata"
)

func supports(newest int) testcluster.Option {
	return func(s *testcluster.Spec) {
		s.Capabilities = []metadata.Capability{{Name: "forms.wire", Newest: newest}}
	}
}

func version(v string) testcluster.Option { return func(s *testcluster.Spec) { s.Version = v } }

// The saved metadata describe the node as it is again, and the log has what its last run committed.
func TestRollbackIsAnnouncedDespiteOldSavedMetadata(t *testing.T) {
	story(t, 3, node.Config{}, func(t *testing.T, c *testcluster.Cluster) {
		n, other := c.Node(2), c.Node(0)
		awaitVersion := func(v string) {
			t.Helper()
			await(t, "the cluster knows that n3 has version "+v, func() bool {
				m, _ := state(other).Member(n.Info().ID)
				return m.Version == v
			})
		}
		path := filepath.Join(clusterDir(c, n, state(n).ClusterID), "state.json")
		c.Stop(n)
		saved, err := os.ReadFile(path)
		c.Must(err)
		c.Restart(n, version("2"))
		awaitVersion("2")
		c.Stop(n)
		c.Must(os.WriteFile(path, saved, 0o600))
		c.Restart(n, version("1"))
		awaitVersion("1")
	}, version("1"))
}

// Without a raft majority no member's upgrade is committed, so they all still hold the cluster back.
func TestUncommittedUpgradeHoldsBack(t *testing.T) {
	story(t, 2, node.Config{}, func(t *testing.T, c *testcluster.Cluster) {
		n := c.Node(1)
		c.Stop(n)
		c.Crash(c.Node(0))
		n = c.Restart(n, supports(2))
		list, err := n.Admin().Capabilities(t.Context())
		c.Must(err)
		k := list[slices.IndexFunc(list, func(k admin.CapabilityView) bool { return k.Name == "forms.wire" })]
		if k.Common != 1 || !slices.Equal(k.HeldBackBy, []string{"n1", "n2"}) {
			t.Errorf("%+v", k)
		}
	}, supports(1))
}
