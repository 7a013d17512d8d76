package members

import (
	"slices"
	"testing"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// metric returns the sum of a metric over nodes.
func metric(name string, nodes ...*node.Node) (sum int) {
	for _, n := range nodes {
		all := n.Admin().Metrics()
		sum += int(all[slices.IndexFunc(all, func(m admin.Metric) bool { return m.Name == name })].Value)
	}
	return sum
}

func TestDrainHandsLeadsOver(t *testing.T) {
	testenv.SlowUnderRace(t)
	story(t, 3, node.Config{Buckets: "exact"}, func(t *testing.T, c *testcluster.Cluster) {
		n, keys := c.Nodes(), writeKeys(t, c.Node(0))
		c.AwaitStatus(n[0], "all nodes lead", func(s *admin.StatusView) bool {
			return len(s.Leaders) == 3 && !slices.ContainsFunc(s.Leaders, func(l admin.LeaderView) bool { return l.Partitions == 0 })
		})
		for _, x := range n[:2] {
			c.Must(x.Admin().Drain(t.Context(), true))
			if led := metric("exact_leaders", x); led > 0 {
				t.Errorf("%s is drained, and leads %d partitions", x.Name(), led)
			}
		}
		c.AwaitStatus(n[0], "n3 leads all", func(s *admin.StatusView) bool {
			keys.want(n[2])
			return c.Leader("key0") == n[2] && slices.ContainsFunc(s.Leaders, func(l admin.LeaderView) bool {
				return l.Node == "n3" && l.Partitions == 8 && l.FailedOver == 8-s.Members[2].Owned && l.Term > 1 && l.Leased > 0
			})
		})
		await(t, "a drain without successors says so", func() bool {
			keys.want(n[2])
			return slices.ContainsFunc(n, func(x *node.Node) bool {
				return testcluster.Mentions(x.Admin().Drain(t.Context(), true), "down or draining") == nil
			})
		})
	})
}

func TestStatusAccountsForPartitionsThatNobodyLeads(t *testing.T) {
	story(t, 3, node.Config{Buckets: "exact"}, func(t *testing.T, c *testcluster.Cluster) {
		n1, keys := c.Node(0), writeKeys(t, c.Node(0))
		c.Stop(c.Node(2))
		c.AwaitStatus(n1, "each partition is led or idle", func(s *admin.StatusView) bool {
			all := s.Idle
			for _, l := range s.Leaders {
				all += l.Partitions
			}
			return s.Level == admin.Degraded && all == s.Partitions
		})
		c.AwaitStatus(n1, "none is idle once it is used", func(s *admin.StatusView) bool { keys.want(n1); return s.Idle == 0 })
	})
}

func TestReadsWithoutLeasesAskAMajority(t *testing.T) {
	story(t, 3, node.Config{Buckets: "exact", NoLeases: true}, func(t *testing.T, c *testcluster.Cluster) {
		n, keys := c.Nodes(), writeKeys(t, c.Node(0))
		before := metric("exact_lease_misses_total", n...)
		keys.want(n[0])
		if asked, leases := metric("exact_lease_misses_total", n...)-before, metric("exact_leases", n...); asked < setSize || leases > 0 {
			t.Errorf("%d of %d reads asked a majority, and there are %d leases", asked, setSize, leases)
		}
	})
}

// A lost log needs all other replicas. A cold start that waits for each node to be ready must still get to the last.
func TestColdStartWithALostLog(t *testing.T) {
	story(t, 3, node.Config{Buckets: "exact"}, func(t *testing.T, c *testcluster.Cluster) {
		n, keys, id := c.Nodes(), writeKeys(t, c.Node(0)), state(c.Node(0)).ClusterID
		stop(c, n...)
		loseLog(c, n[1], id)
		n1, n2 := c.Restart(n[0]), c.Restart(n[1])
		c.AwaitStatus(n1, "two nodes are ready, and n2 is behind", func(s *admin.StatusView) bool {
			first, _ := n1.Admin().Ready()
			second, _ := n2.Admin().Ready()
			return first && second && slices.Contains(s.Reasons, "8 partitions of service kv on n2 still catching up")
		})
		c.Restart(n[2])
		c.AwaitLevel(n1, admin.Healthy)
		if all, behind := metric("exact_replicas", n2), metric("exact_replicas_behind", n2); all != 8 || behind > 0 {
			t.Errorf("healthy, and %d of n2's %d replicas are behind", behind, all)
		}
		c.Stop(n1)
		keys.want(n2)
	})
}
