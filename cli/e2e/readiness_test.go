package e2e

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// fillLarge writes 32 keys, of 4 MiB in all.
func fillLarge(c *testcluster.Cluster) (value string) {
	value = strings.Repeat("v", 128<<10)
	c.Fill(32, value)
	return value
}

func (rc operator) awaitReady() {
	rc.t.Helper()
	testcluster.Eventually(rc.t, rc.addr()+" is ready", rc.readyz)
}

// A restarted node is not ready, and the cluster not healthy, until its slots answer reads.
// The other nodes stay ready throughout.
func TestRollingRestartWaitsForSlots(t *testing.T) {
	testenv.SlowUnderRace(t)
	t.Parallel()
	for state, cfg := range map[string]node.Config{
		"still waiting for hints": {Partitions: 8, Buckets: "quorum", HintBytes: 256 << 10},
		"still catching up":       {Partitions: 8, Storage: "memory"},
	} {
		t.Run(state, func(t *testing.T) {
			simulate(t, 3, cfg, func(_ *testing.T, c *testcluster.Cluster, rc operator) {
				n2, n3 := c.Node(1), c.Node(2)
				rc.ok("transfers", "set", "--rate-out", "256KiB")
				c.Stop(n3)
				rc.awaitLevel(admin.Degraded)
				value := fillLarge(c)
				c.Must(rc.readyz())

				c.Restart(n3)
				rc.awaitStatus("n3 is up, and behind", func(s *admin.StatusView) bool { return s.Level == admin.Degraded && s.Members[2].Up }, "on n3 "+state)
				c.WantError(rc.at(n3).readyz(), "503", "answer no reads yet")
				c.Must(rc.at(n2).readyz())

				rc.at(n3).awaitReady()
				rc.awaitLevel(admin.Healthy)
				c.Stop(n2)
				c.WantFilled(32, value, c.Node(0))
			})
		})
	}
}

// Snapshots have no rate limit that could hold n3 back, so this checks what it has once it is ready.
func TestRestartWaitsForSnapshots(t *testing.T) {
	testenv.SlowUnderRace(t)
	simulate(t, 3, node.Config{Partitions: 8}, func(t *testing.T, c *testcluster.Cluster, rc operator) {
		n1, n2, n3 := c.Node(0), c.Node(1), c.Node(2)
		rc = rc.at(n1)
		c.Stop(n3)
		rc.awaitLevel(admin.Degraded)
		fillLarge(c)
		for _, n := range []*node.Node{n1, n2} { // they forget the applied entries
			rc.at(c.Restart(n)).awaitReady()
		}
		rc.at(c.Restart(n3)).awaitReady()
		c.Crash(n2)
		for i := range 32 {
			var x admin.ExplainView
			err := rc.at(n3).get("/v1/explain?key="+testcluster.Key(i), &x)
			if err != nil || !slices.ContainsFunc(x.Copies, func(c admin.CopyView) bool { return c.Node == "n3" && c.Found }) {
				t.Fatalf("n3 is ready without key %d: %+v, %v", i, x.Copies, err)
			}
		}
		rc.eventually("kv", "get", "key0")
		rc.awaitOutput(`LEADS +FAILED-OVER`, "cluster", "status")
		rc.awaitOutput(`leader +n[13], term \d`, "explain", "key0")
		rc.awaitOutput(`serving,leader@\d`, "node", "vnodes", "n1")
	})
}

// A node that has found no member since its start is not ready; one that has lost them is.
func TestNodeThatFindsNobodyIsNotReady(t *testing.T) {
	simulateRecovery(t, 3, func(t *testing.T, c *testcluster.Cluster, rc operator) {
		n2 := c.Node(1)
		c.Crash(c.Node(2))
		c.Crash(n2)
		rc.awaitLevel(admin.Unavailable)
		c.Must(rc.readyz())
		c.Restart(c.Node(0))
		c.WantError(rc.readyz(), "503", "--join")
		if out, _, _ := rc.run("cluster", "status"); !strings.Contains(out, "restart n1 with --join") || strings.Contains(out, "force-re") {
			t.Errorf("status:\n%s", out)
		}
		c.Restart(n2, testcluster.Alone)
		rc.awaitReady()
	})
}

func TestJSONLogNamesPeers(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	n1 := startProcess(t, "n1", "--partitions", "8", "--log-format", "json")
	n2 := startProcess(t, "n2", "--join", n1.addr)
	settle(t, n1, n2)
	n1.ok("node", "resume")
	n1.stop()
	for line := range strings.Lines(n1.said()) {
		if !json.Valid([]byte(line)) || strings.Count(line, `"node":`) > 1 || strings.Count(line, `"time":`) > 1 {
			t.Errorf("not JSON with distinct keys: %s", line)
		}
	}
	if !strings.Contains(n1.said(), `"to":"n2"`) {
		t.Errorf("no handoff to n2 by name:\n%s", n1.said())
	}
}
