package e2e

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes"
)

// Under a rate limit, each kind of change reports its true size, and a speed and a time
// left that fit the limit; commit --wait, transfers and cluster status print that figure.
func TestProgressOfAChange(t *testing.T) {
	testenv.SlowUnderRace(t)
	t.Parallel()
	const values, valueSize, rate = 128, 64 << 10, 256 << 10
	for kind, x := range map[string]struct {
		replicas int
		share    float64 // of the data that moves
	}{"move": {1, 0.5}, "add": {2, 1}, "refill": {2, 1}} {
		t.Run(kind, func(t *testing.T) {
			simulate(t, 1, node.Config{Partitions: 8, Replicas: x.replicas}, func(t *testing.T, c *testcluster.Cluster, rc operator) {
				c.Fill(values, strings.Repeat("v", valueSize))
				if kind == "refill" {
					lost := c.Join(testcluster.Named("lost"))
					c.Settle()
					c.Crash(lost)
				}
				rc.ok("transfers", "set", "--rate-in", strconv.Itoa(rate))
				rc.at(c.Join(testcluster.Named("new"), testcluster.Alone)).ok("cluster", "join", c.Node(0).Info().Addr)
				if kind == "refill" {
					rc.ok("cluster", "force-replace", "lost", "new", "--stopped")
				}
				_, waited, code := rc.run("cluster", "commit", "--wait", "--wait-timeout", "4s")
				if code != base.ExitTimeout || !regexp.MustCompile(`\d+ active, \d+ waiting`).MatchString(waited) {
					t.Fatalf("commit --wait: exit %d: %s", code, waited)
				}
				estimate := func() admin.TransfersView {
					return awaitView(rc, "/v1/transfers", "there is an estimate", func(v admin.TransfersView) bool { return v.Change != nil && v.Change.ETAS > 0 })
				}
				before, want := *estimate().Change, x.share*values*valueSize
				if total := float64(before.TotalBytes); total < 0.7*want || total > 1.3*want || before.BytesPerS > 3*rate || before.ETAS < (before.TotalBytes-before.Bytes)/(3*rate) {
					t.Errorf("%.0f bytes move at %d a second: %+v", want, rate, before)
				}
				rc.ok("transfers")
				for _, command := range [][]string{{"transfers"}, {"cluster", "status"}} {
					const figure = `; ([\d.]+)% done; .*/s; \w+ left`
					got, _ := strconv.ParseFloat(field(t, rc.awaitOutput(figure, command...), figure), 64)
					if after := estimate().Change; got < before.Percent || got > after.Percent {
						t.Errorf("%v%% printed, between %v%% and %v%%", got, before.Percent, after.Percent)
					}
				}
				rc.ok("transfers", "set", "--rate-in", "none")
				c.Settle()
			})
		})
	}
}

// A fall in a service's replicas has no transfers.
func TestWaitForTheReplicasOfAService(t *testing.T) {
	cfg := node.Config{Partitions: 8, Services: []vnodes.Service{testcluster.Service("s", 3, testcluster.Highest{})}}
	simulate(t, 3, cfg, func(t *testing.T, c *testcluster.Cluster, rc operator) {
		rc.ok("service", "set", "s", "replicas=2")
		rc.ok("cluster", "commit", "--wait")
		var services []admin.ServiceView
		rc.json(&services, "service", "list")
		if slices.ContainsFunc(services, func(s admin.ServiceView) bool { return len(s.Waiting) > 0 }) {
			t.Errorf("after --wait: %+v", services)
		}

		rc.ok("service", "set", "s", "replicas=1", "--commit")
		slow := c.Named("n3")
		c.Pause(slow)
		rc.ok("service", "set", "s", "unknown-fields=warn")
		_, said, code := rc.run("cluster", "commit", "--wait", "--wait-timeout", "10s")
		if code != base.ExitTimeout || !regexp.MustCompile(`service s waits for .*n3`).MatchString(said) {
			t.Errorf("while an earlier change waits for a node: exit %d: %s", code, said)
		}
		c.Resume(slow)
		c.Settle()
	})
}
