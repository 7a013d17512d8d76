package e2e

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// The experiments and tests of the riak_core tutorial.

// simulateTutorial makes three nodes as the tutorial does: each is alone at first, then n2 and n3 join n1.
func simulateTutorial(t *testing.T, cfg node.Config, story func(t *testing.T, c *testcluster.Cluster, rc operator)) {
	t.Helper()
	simulate(t, 1, cfg, func(t *testing.T, c *testcluster.Cluster, rc operator) {
		c.Must(testcluster.Mentions(rc.ok("ring", "status"), fmt.Sprintf("Node a: %d (100.0%%) n1", cfg.Partitions), strings.Repeat("aaaa|", cfg.Partitions/4)))
		for range 2 {
			rc.at(c.Join(testcluster.Alone)).ok("cluster", "join", c.Node(0).Info().Addr, "--commit")
		}
		c.Settle()
		story(t, c, rc)
	})
}

// wantShares compares the sorted shares in the "Node a: 21 ( 32.8%) n1" lines of ring status, and returns its output.
func (rc operator) wantShares(want ...string) string {
	rc.t.Helper()
	status := rc.ok("ring", "status")
	var got []string
	for _, m := range regexp.MustCompile(`(?m)^Node \w: +(\d+) \( *([\d.]+)%\) \S+$`).FindAllStringSubmatch(status, -1) {
		got = append(got, m[1]+" "+m[2])
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		rc.t.Errorf("want shares %q in\n%s", want, status)
	}
	return status
}

// wantEverywhere runs kv get at all running nodes. want is "" for a key without a value.
func (rc operator) wantEverywhere(key, want string) {
	rc.t.Helper()
	code, why := base.ExitOK, ""
	if want == "" {
		code, why = base.ExitFailed, "not found"
	}
	for _, n := range rc.c.Nodes() {
		if got := rc.at(n).exits(code, why, "kv", "get", key); strings.TrimSuffix(got, "\n") != want {
			rc.t.Fatalf("%s at %s is %q, want %q", key, n.Name(), got, want)
		}
	}
}

func TestTutorialRing(t *testing.T) {
	simulateTutorial(t, node.Config{Replicas: 1, Partitions: 64}, func(t *testing.T, c *testcluster.Cluster, rc operator) {
		status := rc.at(c.Node(2)).wantShares("21 32.8", "21 32.8", "22 34.4")
		if !regexp.MustCompile(`(?m)^([abc]{4}\|){16}$`).MatchString(status) {
			t.Errorf("no ring of 16 groups in\n%s", status)
		}
		rule := strings.Repeat("=", 36)
		c.Must(testcluster.Mentions(status, rule+" Nodes "+rule, rule+" Ring ="+rule))
	})
}

// The tutorial's own test suite, with one replica as there and with three.
func TestTutorialSuite(t *testing.T) {
	testenv.SlowUnderRace(t)
	t.Parallel()
	for _, replicas := range []int{1, 3} {
		t.Run(fmt.Sprint("replicas", replicas), func(t *testing.T) {
			simulateTutorial(t, node.Config{Replicas: replicas, Partitions: 16}, func(t *testing.T, c *testcluster.Cluster, rc operator) {
				pingTest(t, c, rc)
				keyValueTest(t, c, rc)
				coverageTest(t, c, rc)
			})
		})
	}
}

func pingTest(t *testing.T, c *testcluster.Cluster, rc operator) {
	index := strings.Fields(rc.ok("ping", "somekey"))[1]
	for _, n := range c.Nodes() {
		if out := rc.at(n).ok("ping"); !regexp.MustCompile(`^pong \d+ n[123]$`).MatchString(out) {
			t.Errorf("ping at %s: %q", n.Name(), out)
		}
		if out := rc.at(n).ok("ping", "somekey"); strings.Fields(out)[1] != index {
			t.Errorf("ping somekey at %s: %q, and at n1 %s", n.Name(), out, index)
		}
	}
}

func keyValueTest(t *testing.T, c *testcluster.Cluster, rc operator) {
	for _, i := range []string{"1", "2", "3"} {
		rc.ok("kv", "put", "k"+i, "v"+i)
	}
	for key, value := range map[string]string{"k1": "v1", "k2": "v2", "k3": "v3", "k10": ""} {
		rc.wantEverywhere(key, value)
	}
	rc.at(c.Node(1)).ok("kv", "put", "k2", "v2b")
	rc.wantEverywhere("k2", "v2b")
	if old := rc.at(c.Node(2)).ok("kv", "delete", "k2"); old != "v2b" {
		t.Errorf("delete answers %q, not the newest value", old)
	}
	rc.wantEverywhere("k2", "")
	if out := rc.exits(base.ExitFailed, "not found", "kv", "delete", "k2"); out != "" {
		t.Errorf("a second delete answers %q", out)
	}
	rc.ok("kv", "put", "k2", "v2c")
	rc.wantEverywhere("k2", "v2c")
}

func coverageTest(t *testing.T, c *testcluster.Cluster, rc operator) {
	rc.ok("kv", "clear", "--yes")
	c.Fill(storyKeys, "value")
	for what, prefix := range map[string]string{"keys": "key", "values": "value"} {
		var want []string
		for i := range storyKeys {
			want = append(want, fmt.Sprint(prefix, i))
		}
		slices.Sort(want)
		for _, n := range c.Nodes() {
			if got, missing := rc.at(n).list(what); !slices.Equal(got, want) || len(missing) > 0 {
				t.Errorf("%s at %s: %v, without partitions %v", what, n.Name(), got, missing)
			}
		}
	}
	rc.at(c.Node(1)).ok("kv", "clear", "--yes")
	if got, missing := rc.at(c.Node(1)).list("keys"); len(got)+len(missing) > 0 {
		t.Errorf("keys after clear: %v, without partitions %v", got, missing)
	}
}

// With one replica, data moves and its holder dies. Nothing that exists is ever "not found".
func TestTutorialHandoff(t *testing.T) {
	simulateTutorial(t, node.Config{Replicas: 1, Partitions: 16}, func(t *testing.T, c *testcluster.Cluster, rc operator) {
		c.Fill(storyKeys, "v")
		leaver, index := c.Named(rc.owner("key0")), strings.Fields(rc.ok("ping", "key0"))[1]
		rc.at(c.Others(leaver)[0]).ok("cluster", "leave", leaver.Name(), "--commit")
		awaitLeft(c, leaver)
		c.Settle()
		rc.wantShares("8 50.0", "8 50.0")
		c.WantFilled(storyKeys, "v")
		if now := strings.Fields(rc.ok("ping", "key0"))[1]; now != index {
			t.Errorf("key0 has moved from partition %s to %s", index, now)
		}
		rc.restartEnds(base.ExitRefused, "has left its cluster", leaver)

		holder := c.Named(rc.owner("key0"))
		c.Crash(holder)
		if _, said, code := rc.run("kv", "get", "key0", "--timeout", "1s"); code == base.ExitOK || strings.Contains(said, "not found") || !strings.Contains(said, "unavailable") {
			t.Errorf("get without the holder: exit %d, %s", code, said)
		}
		rc.ok("kv", "put", "key0", "newvalue")
		rc.wantEverywhere("key0", "newvalue")
		c.Restart(holder)
		for range 20 {
			rc.wantEverywhere("key0", "newvalue")
		}
		c.Settle()
		rc.awaitOutput(`(?m)^\d+ +`+holder.Name()+` +key0$`, "kv", "keys")
	})
}
