package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

func (rc operator) plan() (plan admin.PlanView) {
	rc.t.Helper()
	rc.json(&plan, "cluster", "plan")
	return plan
}

// awaitPlan waits until the plan has changes of these kinds. A follower hears of them a little later.
func (rc operator) awaitPlan(kinds ...string) (plan admin.PlanView) {
	rc.t.Helper()
	testcluster.Eventually(rc.t, fmt.Sprint("the plan has ", kinds), func() error {
		if plan = rc.plan(); !slices.EqualFunc(plan.Changes, kinds, func(c admin.PlanChange, kind string) bool { return c.Kind == kind }) {
			return fmt.Errorf("%+v", plan)
		}
		return nil
	})
	return plan
}

// wantReplaced checks that the ring is as before, with one node in the places of another.
func (rc operator) wantReplaced(before admin.RingView, old, by string) {
	rc.t.Helper()
	for p, list := range rc.ring().Owners {
		want := slices.Clone(before.Owners[p])
		if i := slices.Index(want, old); i >= 0 {
			want[i] = by
		}
		if !slices.Equal(list, want) {
			rc.t.Errorf("partition %d is on %v, want %v", p, list, want)
		}
	}
}

func hasStatus(status string) func(admin.MemberView) bool {
	return func(m admin.MemberView) bool { return m.Status == status }
}

// awaitLeft waits until n has stopped because it has left.
func awaitLeft(c *testcluster.Cluster, n *node.Node) {
	c.AwaitStop(n)
	c.Must(n.Err())
}

// A node whose join is staged serves the cluster's data. If the plan is cleared it returns to its own cluster and
// data, also if it was down at the time.
func TestClearedJoinerGoesHome(t *testing.T) {
	simulate(t, 1, node.Config{Replicas: 2}, func(t *testing.T, c *testcluster.Cluster, rc operator) {
		n1 := c.Node(0)
		c.Fill(storyKeys, "v")
		rc.exits(base.ExitRefused, "nothing is staged", "cluster", "commit")
		n2 := c.Join(testcluster.Alone)
		joiner := rc.at(n2)
		joiner.ok("kv", "put", "mine", "own")
		joiner.exits(base.ExitRefused, "would be lost", "cluster", "join", n1.Info().Addr)
		for _, away := range []bool{false, true} {
			joiner.ok("cluster", "join", n1.Info().Addr, "--discard")
			rc.awaitMember("n2", "is joining", hasStatus("joining"))
			if got := rc.members()["n2"]; got.Slots+got.PendingSlots > 0 {
				t.Fatalf("staged only: %+v", got)
			}
			joiner.wantFilled("r=1")
			if away {
				c.Crash(n2)
			}
			rc.ok("cluster", "clear")
			if away {
				n2 = c.Restart(n2)
			}
			joiner.awaitOutput("^own\n$", "kv", "get", "mine")
			rc.awaitMember("n2", "is no member", hasStatus(""))
			c.Settle(n2)
		}
	})
}

// riak_test's verify_staged_clustering, and the part of location that is ours: join, replace and leave happen as
// planned, a plan survives a crash, and a zone that is only renamed moves nothing.
func TestStagedClustering(t *testing.T) {
	testenv.SlowUnderRace(t)
	simulate(t, 1, node.Config{Replicas: 2, Zone: "a"}, func(t *testing.T, c *testcluster.Cluster, rc operator) {
		n1 := c.Node(0)
		rc = rc.at(n1)
		c.Fill(storyKeys, "v")
		stageJoin := func() *node.Node {
			n := c.Join(testcluster.Alone, func(s *testcluster.Spec) { s.Zone, s.Partitions, s.Replicas = "", 8, 0 })
			rc.at(n).ok("cluster", "join", n1.Info().Addr)
			return n
		}
		n2, n3 := stageJoin(), stageJoin()
		rc.ok("cluster", "set", "zone", "n2", "b")
		rc.ok("cluster", "set", "zone", "n3", "c")
		c.Crash(n2)
		c.Crash(n1)
		n1 = c.Restart(n1, testcluster.Alone)
		n2, err := c.TryRestart(n2) // it is not ready before the commit
		c.Must(err)
		plan := awaitView(rc, "/v1/cluster/plan", "the sizes are known", func(plan admin.PlanView) bool {
			return len(plan.Changes) == 4 && len(plan.Transfers) > 0 && !slices.ContainsFunc(plan.Transfers, func(tr admin.PlannedTransfer) bool {
				return tr.Records == nil || tr.Bytes == nil || tr.Kind == "add" && *tr.Records == 0
			})
		})
		rc.at(n3).ok("cluster", "commit", "--plan", plan.Plan, "--wait")
		c.Settle()
		members := rc.at(n2).members()
		for _, m := range plan.Members {
			if got := members[m.Name]; got.Owned != m.Then.Owned || got.Slots != m.Then.Slots || got.Zone != m.Then.Zone {
				t.Errorf("planned %+v, got %+v", m.Then, got)
			}
		}
		for _, n := range []*node.Node{n2, n3} {
			testcluster.Eventually(t, n.Name()+" deletes its former cluster", func() error {
				if dirs, err := os.ReadDir(filepath.Join(c.Dir(n), "clusters")); err != nil || len(dirs) != 1 {
					return fmt.Errorf("%v, %v", dirs, err)
				}
				return nil
			})
		}

		before := rc.ring()
		rc.ok("cluster", "set", "zone", "n1", "renamed")
		if plan := rc.plan(); len(plan.Transfers) > 0 {
			t.Errorf("a renamed zone moves %+v", plan.Transfers)
		}
		rc.ok("cluster", "commit", "--wait")
		rc.wantReplaced(before, "", "")

		n4 := stageJoin()
		rc.ok("cluster", "replace", "n2", "n4")
		rc.ok("cluster", "commit", "--wait")
		awaitLeft(c, n2)
		c.Settle()
		rc.wantReplaced(before, "n2", "n4")
		rc.at(n4).wantFilled("r=all")

		rc.ok("cluster", "leave", "n3")
		rc.ok("cluster", "set", "weight", "n4", "3")
		rc.ok("cluster", "commit", "--wait")
		awaitLeft(c, n3)
		c.Settle()
		rc.wantFilled("r=all")
	})
}

// A dead node holds up only what needs it: riak_test's verify_claimant and verify_down.
func TestDeadNode(t *testing.T) {
	testenv.SlowUnderRace(t)
	simulate(t, 3, node.Config{}, func(_ *testing.T, c *testcluster.Cluster, rc operator) {
		c.Fill(storyKeys, "v")
		rc.exits(base.ExitRefused, "n2 answers", "cluster", "down", "n2", "--commit")
		rc.exits(base.ExitRefused, "n2 answers", "cluster", "force-remove", "n2", "--stopped", "--commit")

		// The raft leader dies. The staged change survives, in a plan with another hash.
		rc.ok("cluster", "set", "zone", "n2", "z2")
		stale := rc.plan().Plan
		leader, _ := rc.raft()
		dead := c.Named(leader)
		c.Crash(dead)
		other := rc.at(c.Node(1))
		rc.eventually("cluster", "down", leader, "--commit")
		awaitView(other, "/v1/cluster/plan", "the plan changes", func(p admin.PlanView) bool { return p.Plan != stale && len(p.Changes) == 1 })
		other.exits(base.ExitRefused, "changed since", "cluster", "commit", "--plan", stale)
		other.ok("cluster", "commit")
		rc.awaitMember("n2", "is in its new zone", func(m admin.MemberView) bool { return m.Zone == "z2" })

		n4 := c.Join()
		other.awaitMember("n4", "is valid", hasStatus("valid"))
		for i := range storyKeys {
			c.PutAt(n4, testcluster.Key(i), fmt.Sprint("v", i))
		}

		leaver := c.Join()
		other.awaitMember("n5", "is valid", hasStatus("valid"))
		rc.ok("cluster", "leave", "n5")
		other.awaitPlan("leave")
		other.ok("cluster", "commit")
		rc.awaitStatus("n5 has left, or waits only for the dead node", func(s *admin.StatusView) bool {
			i := slices.IndexFunc(s.Members, func(m admin.MemberView) bool { return m.Name == "n5" })
			return i < 0 || s.Members[i].Status == "left" ||
				s.Members[i].Status == "leaving" && len(s.Waiting) == 1 && s.Waiting[0].For == leader && s.Waiting[0].Partitions > 0 && s.Moving.Active == 0
		})
		c.Restart(dead)
		awaitLeft(c, leaver)
		c.Settle()
		rc.at(n4).wantFilled("r=all")
	})
}

// The forced half of riak_test's verify_leave and verify_staged_clustering.
func TestDeadNodeIsReplacedOrRemoved(t *testing.T) {
	testenv.SlowUnderRace(t)
	simulate(t, 4, node.Config{}, func(_ *testing.T, c *testcluster.Cluster, rc operator) {
		c.Fill(storyKeys, "v")
		n3, other, before := c.Node(2), rc.at(c.Node(1)), rc.ring()
		c.Crash(n3)
		rc.awaitDown("n3")
		n5 := c.Join(testcluster.Alone)
		rc.at(n5).eventually("cluster", "join", c.Node(0).Info().Addr) // n3 may have been the raft leader
		rc.exits(base.ExitRefused, "cannot hand over", "cluster", "replace", "n3", "n5")
		rc.exits(base.ExitRefused, "say that it is stopped", "cluster", "force-replace", "n3", "n5")
		rc.ok("cluster", "replace", "n3", "n5", "--stopped")
		other.awaitPlan("join", "force-replace")
		other.ok("cluster", "commit", "--wait")
		c.Settle()
		other.wantReplaced(before, "n3", "n5")
		rc.at(n5).wantFilled("r=all")
		rc.wantEqualReplicas()

		rc.restartEnds(base.ExitFailed, "removed from its cluster by force", n3, testcluster.Alone)
		rc.restartEnds(base.ExitRefused, "", n3)

		c.Crash(n5)
		rc.eventually("cluster", "force-remove", "n5", "--stopped", "--commit")
		c.Settle()
		other.wantFilled("r=all")
		other.wantEqualReplicas()
	})
}

func TestReplicasUpAndDown(t *testing.T) {
	testenv.SlowUnderRace(t)
	simulate(t, 3, node.Config{Partitions: 8}, func(_ *testing.T, c *testcluster.Cluster, rc operator) {
		c.Fill(storyKeys, "v")
		rc.whileReading(c.Nodes(), func() {
			for _, n := range []int{1, 2, 3, 1, 3} {
				rc.ok("cluster", "set", "replicas", fmt.Sprint(n))
				rc.ok("cluster", "commit", "--wait")
				awaitView(rc.at(c.Node(1)), "/v1/ring", fmt.Sprint(n, " replicas"), func(r admin.RingView) bool {
					return !slices.ContainsFunc(r.Owners, func(list []string) bool { return len(list) != n })
				})
				c.Settle()
				rc.at(c.Node(2)).wantFilled("r=all")
				c.Fill(storyKeys, "v")
			}
		})
		rc.at(c.Node(2)).wantEqualReplicas()
	})
}

// The node that is asked to commit a plan, and to wait, leaves by it.
func TestWaitOutlivesTheNodeThatLeaves(t *testing.T) {
	simulate(t, 2, node.Config{}, func(_ *testing.T, c *testcluster.Cluster, rc operator) {
		n1 := c.Node(0)
		rc.ok("cluster", "leave", "n1")
		rc.ok("cluster", "commit", "--wait")
		awaitLeft(c, n1)
		c.Settle()
	})
}
