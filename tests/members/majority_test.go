package members

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// withFiveReplicas runs f on five nodes with five replicas of kv and three of a service, after writes to both.
// The first three nodes are the raft voters.
func withFiveReplicas(t *testing.T, f func(t *testing.T, c *testcluster.Cluster, n []*node.Node, keys *keySet)) {
	testenv.SlowUnderRace(t)
	story(t, 3, node.Config{Replicas: 5, VoterPatience: -1}, func(t *testing.T, c *testcluster.Cluster) {
		c.Join()
		c.Join()
		c.Settle()
		n := c.Nodes()
		slices.SortStableFunc(n, func(a, b *node.Node) int {
			rank := func(x *node.Node) int {
				if m, _ := state(x).MemberByName(x.Name()); m.Voter {
					return 0
				}
				return 1
			}
			return rank(a) - rank(b)
		})
		for k := range setSize {
			_, err := n[0].Command(t.Context(), "three", wire.Call{Key: key(k), Body: key(k), Quorum: 3})
			c.Must(err)
		}
		f(t, c, n, writeKeys(t, n[0]))
	}, testcluster.Services(testcluster.Service("three", 3, testcluster.Register{})))
}

func stop(c *testcluster.Cluster, nodes ...*node.Node) {
	for _, n := range nodes {
		c.Stop(n)
	}
}

// planForcedRemoval stages the removal of nodes, and returns the plan.
func planForcedRemoval(t *testing.T, at *node.Node, nodes ...*node.Node) admin.PlanView {
	for _, n := range nodes {
		stage(t, at, admin.ChangeRequest{Kind: "force-remove", Node: n.Name()})
	}
	return readPlan(t, at)
}

func TestForcedRemovalKeepsWhatHasAMajority(t *testing.T) {
	withFiveReplicas(t, func(t *testing.T, c *testcluster.Cluster, n []*node.Node, keys *keySet) {
		before := n[0].Parts().Meta.Ring()
		stop(c, n[3], n[4])
		keys.write(n[0], 0)
		plan := planForcedRemoval(t, n[0], n[3])
		if testcluster.Mentions(plan.Warnings, "of service kv will have no majority") == nil {
			t.Errorf("the plan warns: %q", plan.Warnings)
		}
		c.Must(n[0].Admin().CommitPlan(t.Context(), plan.Plan))
		keys.want(n[0])
		for k := range setSize {
			if p := before.Locate("", key(k)); holds(before, p, 3, n[3]) && holds(before, p, 3, n[4]) {
				continue
			}
			testcluster.Eventually(t, "a read of the service", func() error {
				got, err := n[0].Query(t.Context(), "three", wire.Call{Key: key(k)})
				if err == nil && !bytes.Equal(got, key(k)) {
					t.Fatalf("key %d is %q", k, got)
				}
				return err
			})
		}
		keys.write(n[0], 0)
	})
}

// Partitions that no request has reached have never had a leader, which tells a replica who the voters are.
func TestForcedRemovalKeepsUnusedPartitions(t *testing.T) {
	withFiveReplicas(t, func(t *testing.T, c *testcluster.Cluster, n []*node.Node, keys *keySet) {
		c.Resize(16)
		c.Kill(n[3])
		c.Kill(n[4])
		c.AwaitLevel(n[0], admin.Unavailable) // the service with three replicas
		c.Must(n[0].Admin().CommitPlan(t.Context(), planForcedRemoval(t, n[0], n[3]).Plan))
		keys.want(n[0])
		keys.write(n[0], 0)
	})
}

// The third node that is down may be the only one left with some writes, so the other two must wait for it.
func TestForcedRemovalWithoutAMajority(t *testing.T) {
	withFiveReplicas(t, func(t *testing.T, c *testcluster.Cluster, n []*node.Node, keys *keySet) {
		stop(c, n[2:]...)
		plan := planForcedRemoval(t, n[0], n[3], n[4])
		c.Must(testcluster.Mentions(plan.Warnings, "8 partitions of service kv will have no majority until "+n[2].Name()+" is back"))
		c.Must(n[0].Admin().CommitPlan(t.Context(), plan.Plan))
		c.AwaitStatus(n[0], "kv is not served", func(s *admin.StatusView) bool { return s.Level == admin.Unavailable && len(s.Live.Minority) == 8 })
		c.Restart(n[2])
		keys.want(n[0])
	})
}

// Of five replicas one is down, and one has lost its log and cannot recover meanwhile. The other three are needed.
func TestRecoveringReplicaSparesNoNode(t *testing.T) {
	withFiveReplicas(t, func(_ *testing.T, c *testcluster.Cluster, n []*node.Node, _ *keySet) {
		stop(c, n[3], n[4])
		loseLog(c, n[3], state(n[0]).ClusterID)
		c.Restart(n[3])
		c.AwaitStatus(n[0], "kv needs each of the three", func(s *admin.StatusView) bool {
			needed := slices.DeleteFunc(s.Needed, func(v admin.NeededView) bool { return !slices.Contains(v.Services, "kv") })
			return len(needed) == 3 && len(s.Slots) > 0
		})
	})
}

// The replica lists of five have a majority; some of a service's three do not.
func TestStatusCountsEachServicesMajority(t *testing.T) {
	withFiveReplicas(t, func(_ *testing.T, c *testcluster.Cluster, n []*node.Node, _ *keySet) {
		r := n[0].Parts().Meta.Ring()
		stop(c, slices.DeleteFunc(n, func(x *node.Node) bool { return !holds(r, 0, 2, x) })...)
		c.AwaitStatus(c.Node(0), "unavailable", func(s *admin.StatusView) bool {
			return s.Level == admin.Unavailable && slices.Contains(s.Live.Minority, 0)
		})
	})
}

func TestStatusNamesTheMajorityThatAStopWouldEnd(t *testing.T) {
	story(t, 2, node.Config{}, func(t *testing.T, c *testcluster.Cluster) {
		const warning = "stopping n2 would end the majority of 8 partitions of kv, whose requests would fail"
		drain := func(n *node.Node) string {
			_, answer := c.Request(n, "POST", "/v1/node/drain?force=true", "{}")
			return answer
		}
		n1, n2 := c.Node(0), c.Node(1)
		s, err := n1.Admin().Status(t.Context())
		if err != nil || len(s.Needed) != 2 || testcluster.Mentions(s.Warnings, "stopping any node ends it") != nil {
			t.Errorf("two nodes: %+v, %q, %v", s.Needed, s.Warnings, err)
		}
		c.Must(testcluster.Mentions(drain(n2), warning))
		c.Must(n2.Admin().Drain(t.Context(), false))

		n3 := c.Join()
		c.Settle()
		await(t, "one of three may be stopped", func() bool {
			answer := drain(n3)
			return strings.Contains(answer, `"draining"`) && !strings.Contains(answer, "warning")
		})
		c.Must(testcluster.Mentions(drain(n2), warning))

		stop(c, n2, n3)
		testcluster.Eventually(t, "a refused change says that data is not served", func() error {
			return testcluster.Mentions(tryChange(t, n1, admin.ChangeRequest{Kind: "force-remove", Node: "n2"}), "8 of 8 partitions have no majority")
		})
	})
}
