package e2e

import (
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/metadata/ring"
)

// awaitPost repeats a request of a script until it succeeds.
func (rc operator) awaitPost(path, body string) {
	rc.t.Helper()
	testcluster.Eventually(rc.t, "POST "+path, func() error {
		if status, answer := rc.http(http.MethodPost, path, body); status != http.StatusOK {
			return fmt.Errorf("%d %s", status, answer)
		}
		return nil
	})
}

// Two of three nodes are lost and the third is recovered. One returns and follows it. The other returns while the
// recovered node is down, and learns of the recovery from the first. Lost again, it is removed by force.
func TestForceRemoveAfterRecover(t *testing.T) {
	testenv.SlowUnderRace(t)
	simulateRecovery(t, 3, func(t *testing.T, c *testcluster.Cluster, rc operator) {
		n1, n2, n3 := c.Node(0), c.Node(1), c.Node(2)
		c.Fill(storyKeys, "v")
		c.Crash(n1)
		c.Crash(n2)
		rc.recoverOn(n3)
		startAll(c, n3)
		startAll(c, n2)
		rc.awaitGeneration(1)

		c.Crash(n3)
		startAll(c, n1)
		awaitView(rc.at(n1), "/v1/ring", "n1 follows", func(r admin.RingView) bool { return ring.Epoch(r.Epoch).Generation() == 1 })
		if _, voters := rc.at(n1).raft(); !slices.Equal(voters, []string{"n3"}) {
			t.Errorf("the voters are %v", voters)
		}
		rc.at(n1).awaitValue("key1", "v1")
		rc.at(n1).eventually("kv", "put", "key1", "v1", "--w", "2")
		startAll(c, n3)
		rc.awaitGeneration(1)
		c.Settle()

		c.Crash(n1)
		rc.at(n2).awaitPost("/v1/cluster/force-remove", `{"node":"n1","commit":true}`)
		n4 := c.Join()
		c.Settle()
		rc.at(n4).wantFilled("r=all")
		rc.at(n4).wantEqualReplicas()
		rc.restartEnds(base.ExitFailed, "removed from its cluster by force", n1)
	})
}

// With one replica a lost node takes data along. Nothing is committed until that loss is accepted.
func TestForcedLossIsAccepted(t *testing.T) {
	simulate(t, 2, node.Config{Replicas: 1}, func(t *testing.T, c *testcluster.Cluster, rc operator) {
		loss := fmt.Sprintf("%d partitions of service kv have no other copy", rc.members()["n2"].Owned)
		c.Crash(c.Node(1))
		rc.awaitDown("n2")
		rc.exits(base.ExitRefused, loss, "cluster", "force-remove", "n2", "--stopped", "--commit")
		status, body := rc.http(http.MethodPost, "/v1/cluster/force-remove", `{"node":"n2","commit":true}`)
		var doc struct{ Code, Detail, Hint string }
		if json.Unmarshal([]byte(body), &doc) != nil || status != http.StatusConflict || doc.Code != "data_loss" ||
			!strings.Contains(doc.Detail, loss) || !strings.Contains(doc.Hint, "accept_loss") {
			t.Errorf("force-remove: %d %s", status, body)
		}
		rc.ok("cluster", "force-remove", "n2", "--stopped")
		plan := rc.plan()
		if !plan.LosesData || testcluster.Mentions(plan.Warnings, loss) != nil {
			t.Errorf("plan: %+v", plan)
		}
		rc.exits(base.ExitRefused, "loses data for good", "cluster", "commit")
		rc.exits(base.ExitRefused, loss, "cluster", "commit", "--plan", strings.TrimSuffix(plan.Plan, "-loses-data")) // the hash that staging has answered
		if got := rc.members()["n2"].Status; got != "valid" {
			t.Fatalf("n2 is %q, and nothing was accepted", got)
		}
		rc.ok("cluster", "clear")
		rc.ok("cluster", "force-remove", "n2", "--stopped", "--commit", "--accept-loss")
		c.Settle()
	})
}

// A script that does not say whether n2 is stopped asks the one node that cannot reach it. The third node can, so
// n2 stays until it is dead.
func TestForceOutOfAnUnseenNode(t *testing.T) {
	testenv.SlowUnderRace(t)
	simulate(t, 3, node.Config{}, func(t *testing.T, c *testcluster.Cluster, rc operator) {
		const path, body = "/v1/cluster/force-remove", `{"node":"n2"}`
		c.Cut(c.Node(0), c.Node(1))
		rc.awaitDown("n2")
		for range 10 { // for longer than gossip takes to give a node up
			status, answer := rc.http(http.MethodPost, path, body)
			if status == http.StatusOK || !regexp.MustCompile("say that it is stopped|not_leader|unavailable").MatchString(answer) {
				t.Fatalf("n2 runs: %d %s", status, answer)
			}
			time.Sleep(time.Second)
		}
		c.Crash(c.Node(1))
		rc.awaitPost(path, body)
	})
}
