package e2e

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/metadata/ring"
)

// simulateRecovery runs a story with n nodes that each have all data, in quorum buckets.
func simulateRecovery(t *testing.T, n int, story func(t *testing.T, c *testcluster.Cluster, rc operator)) {
	t.Helper()
	simulate(t, n, node.Config{Buckets: "quorum", Replicas: n}, func(t *testing.T, c *testcluster.Cluster, rc operator) {
		time.Sleep(time.Second) // all save the newest metadata; a change that the recovered node lacks sets the others apart
		story(t, c, rc)
	})
}

// recoverOn stops n and recovers the cluster from it.
func (rc operator) recoverOn(n *node.Node) {
	rc.t.Helper()
	rc.c.Stop(n)
	rc.ok("recover", "--data-dir", rc.c.Dir(n), "--yes")
}

// startAll starts stopped nodes at the same moment, without seeds, and waits until they serve.
func startAll(c *testcluster.Cluster, nodes ...*node.Node) (started []*node.Node) {
	for _, n := range nodes {
		n, err := c.TryRestart(n, testcluster.Alone)
		c.Must(err)
		started = append(started, n)
	}
	for _, n := range started {
		c.Must(c.TryReady(n, nil))
	}
	return started
}

// awaitGeneration waits until all running nodes are of a generation and follow one leader.
func (rc operator) awaitGeneration(want uint64) {
	rc.t.Helper()
	for _, n := range rc.c.Nodes() {
		awaitView(rc.at(n), "/v1/ring", fmt.Sprint(n.Name(), " is of generation ", want), func(r admin.RingView) bool {
			return ring.Epoch(r.Epoch).Generation() == want
		})
	}
	testcluster.Eventually(rc.t, "all follow one leader", func() error {
		var leaders []string
		for _, n := range rc.c.Nodes() {
			leader, _ := rc.at(n).raft()
			leaders = append(leaders, leader)
		}
		if leaders[0] == "" || len(slices.Compact(slices.Clone(leaders))) > 1 {
			return fmt.Errorf("they follow %q", leaders)
		}
		return nil
	})
}

// awaitValue waits until one replica answers with the value.
func (rc operator) awaitValue(key, value string) {
	rc.t.Helper()
	rc.awaitOutput("^"+value+"\n$", "kv", "get", key, "--r", "1")
}

func (rc operator) wantSiblings(bucket string) {
	rc.t.Helper()
	var props struct{ Siblings bool }
	if err := rc.get("/v1/buckets/"+bucket, &props); err != nil || !props.Siblings {
		rc.t.Errorf("bucket %s at %s: %+v, %v", bucket, rc.addr(), props, err)
	}
}

func TestRecoverIsRefusedWithAMajority(t *testing.T) {
	simulateRecovery(t, 4, func(t *testing.T, c *testcluster.Cluster, rc operator) {
		_, voters := rc.raft()
		n := c.Others(c.Named(voters[0]), c.Named(voters[1]), c.Named(voters[2]))[0]
		args := []string{"recover", "--data-dir", c.Dir(n), "--yes"}
		rc.exits(base.ExitRefused, "in use", args...)
		c.Stop(n)
		rc.exits(base.ExitRefused, "3 of 3 voters are there", args...)
		out := rc.exits(base.ExitRefused, "", append(args, "-o", "json")...)
		var survey struct{ Recovered *bool }
		if err := json.Unmarshal([]byte(out), &survey); err != nil || survey.Recovered == nil || *survey.Recovered {
			t.Errorf("in JSON: %v, %s", err, out)
		}
		c.Restart(n)
	})
}

// All three voters of five nodes are lost. Data is still served, but the ring cannot change until a survivor is
// recovered. The lost nodes, started where they reach no survivor, serve their own side. When the sides meet they
// follow, and their writes are kept.
func TestRecover(t *testing.T) {
	testenv.SlowUnderRace(t)
	simulateRecovery(t, 5, func(_ *testing.T, c *testcluster.Cluster, rc operator) {
		const keys = 20
		_, voters := rc.raft()
		lost := []*node.Node{c.Named(voters[0]), c.Named(voters[1]), c.Named(voters[2])}
		left := c.Others(lost...)
		awaitAll := func(value string, at []*node.Node) {
			for i := range keys {
				rc.at(at[i%len(at)]).awaitValue(testcluster.Key(i), fmt.Sprint(value, i))
			}
		}
		c.Fill(keys, "v")
		for _, n := range lost {
			c.Crash(n)
		}
		awaitAll("v", left)
		for i := range keys {
			rc.at(left[i%2]).eventually("kv", "put", testcluster.Key(i), fmt.Sprint("w", i), "--w", "1")
		}
		_, refusal, code := rc.at(left[1]).run("cluster", "leave", left[1].Name(), "--commit")
		c.Must(testcluster.Mentions(fmt.Sprint("exit ", code, ": ", refusal), "exit 1:", "the ring cannot change", "unavailable", "ringcore recover"))

		c.Stop(left[0])
		c.Must(testcluster.Mentions(rc.exits(base.ExitRefused, "--yes", "recover", "--data-dir", c.Dir(left[0])), "would begin generation 1"))
		rc.recoverOn(left[0])
		startAll(c, left[0])
		rc.awaitGeneration(1)
		rc.at(left[1]).ok("bucket", "set", "carts", "siblings=true")
		awaitAll("w", left)

		c.Stop(left[0])
		c.Stop(left[1])
		startAll(c, lost...)
		rc.awaitGeneration(0)
		rc.at(lost[0]).eventually("kv", "put", "theirs", "x", "--w", "1")
		startAll(c, left...)
		rc.awaitGeneration(1)
		rc.at(left[0]).awaitValue("theirs", "x")
		awaitAll("w", lost)
		rc.at(lost[1]).wantSiblings("carts")
	})
}

// Two of three voters are lost, come back alone and change the ring. When they meet the recovered node they stop,
// and do not start again.
func TestRecoveredWithoutUs(t *testing.T) {
	simulateRecovery(t, 3, func(t *testing.T, c *testcluster.Cluster, rc operator) {
		lost, n3 := c.Nodes()[:2], c.Node(2)
		c.Crash(lost[0])
		c.Crash(lost[1])
		rc.recoverOn(n3)
		lost = startAll(c, lost...)
		rc.awaitGeneration(0)
		rc.ok("bucket", "set", "carts", "siblings=true")
		epoch := rc.ring().Epoch
		awaitView(rc.at(lost[1]), "/v1/ring", "both know of it", func(r admin.RingView) bool { return r.Epoch >= epoch })

		startAll(c, n3)
		for _, n := range lost {
			rc.startEnds(base.ExitFailed, "the cluster was recovered without this node", c.Dir(n), func() (*node.Node, error) { return n, nil })
			rc.restartEnds(base.ExitFailed, "", n)
		}
		rc.awaitGeneration(1)
		if leader, voters := rc.raft(); leader != "n3" || !slices.Equal(voters, []string{"n3"}) {
			t.Errorf("leader %s, voters %v", leader, voters)
		}
	})
}

// Both lost voters, a majority of the former generation, start at the same moment. They follow the recovered node,
// and from then on give no older answer. That they give none before is TestOutdatedNodeAnswersNothing.
func TestLostMajorityReturnsAtOnce(t *testing.T) {
	simulateRecovery(t, 3, func(t *testing.T, c *testcluster.Cluster, rc operator) {
		lost, n3 := c.Nodes()[:2], c.Node(2)
		c.PutAt(n3, "key", "old")
		c.Crash(lost[0])
		c.Crash(lost[1])
		rc.recoverOn(n3)
		startAll(c, n3)
		rc.awaitGeneration(1)
		rc.eventually("kv", "put", "key", "new", "--w", "1")
		rc.ok("bucket", "set", "carts", "siblings=true")

		for _, n := range startAll(c, lost...) {
			awaitView(rc.at(n), "/v1/ring", n.Name()+" follows", func(r admin.RingView) bool { return ring.Epoch(r.Epoch).Generation() == 1 })
			if got := rc.at(n).awaitOutput(`^(old|new)\n$`, "kv", "get", "key"); got != "new\n" {
				t.Errorf("%s answers %q", n.Name(), got)
			}
			rc.at(n).wantSiblings("carts")
		}
		rc.awaitGeneration(1)
	})
}
