package e2e

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/cli/internal/serve"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// claims is the option for a node of another version, with capabilities as RINGCORE_TEST_CAPABILITIES has them.
func claims(t *testing.T, version, capabilities string) testcluster.Option {
	t.Helper()
	vars := map[string]string{base.TestEnv: "1", serve.TestVersionEnv: version, serve.TestCapabilitiesEnv: capabilities}
	var cfg ringcore.Config
	if err := serve.ApplyTestVersion(func(name string) string { return vars[name] }, &cfg); err != nil {
		t.Fatal(err)
	}
	return func(s *testcluster.Spec) { s.Version, s.Capabilities = cfg.Version, cfg.Capabilities }
}

func holding(versions map[string]int) testcluster.Option {
	return func(s *testcluster.Spec) { s.Hold = versions }
}

// awaitInUse waits until all running nodes know which versions of capabilities are in use.
func (rc operator) awaitInUse(want map[string]int) {
	rc.t.Helper()
	for _, n := range rc.c.Nodes() {
		awaitView(rc.at(n), "/v1/capabilities", fmt.Sprint(n.Name(), " uses ", want), func(list []admin.CapabilityView) bool {
			got := map[string]int{}
			for _, k := range list {
				if _, asked := want[k.Name]; asked {
					got[k.Name] = k.InUse
				}
			}
			return maps.Equal(got, want)
		})
	}
}

// Nodes of three versions under load use what all can do: more as soon as the last one is upgraded, and less
// when one is rolled back. A node that lacks a lasting capability neither starts nor joins.
func TestMixedVersions(t *testing.T) {
	testenv.SlowUnderRace(t)
	newer := claims(t, "2.0", "likes.format=1-2!,likes.wire=3")
	simulate(t, 3, node.Config{Buckets: "quorum"}, func(t *testing.T, c *testcluster.Cluster, rc operator) {
		n3 := c.Node(2)
		restart := func(as testcluster.Option, want map[string]int) {
			t.Helper()
			c.Restart(n3, as)
			rc.awaitInUse(want)
			c.Settle()
		}
		refuseJoin := func(capabilities, why string) {
			t.Helper()
			rc.startEnds(base.ExitRefused, why, t.TempDir(), func() (*node.Node, error) { return c.TryOpen(claims(t, "0.9", capabilities)) })
		}
		rc.underLoad(func() {
			rc.awaitInUse(map[string]int{"likes.format": 2, "likes.wire": 3, "metadata": 2})
			restart(claims(t, "1.0", "likes.format=2!,likes.wire=1"), map[string]int{"likes.wire": 1, "likes.format": 2})
			restart(claims(t, "2.1", "likes.format=2-3!,likes.wire=2,likes.new=1"), map[string]int{"likes.wire": 2, "likes.format": 2, "likes.new": 0})
			table := strings.Join(strings.Fields(rc.ok("cluster", "capabilities")), " ")
			c.Must(testcluster.Mentions(table, "likes.new 0 0 no n1,n2 n1:0,n2:0,n3:1", "likes.wire 2 2 no n3 n1:3,n2:3,n3:2"))
			restart(claims(t, "3.0", "likes.format=2!"), map[string]int{"likes.wire": 0, "likes.format": 2})

			rc.restartEnds(base.ExitRefused, "n3 (version 1.0) can do likes.format 1, and the cluster uses 2 for good", n3, claims(t, "1.0", "likes.format=1!"))
			refuseJoin("likes.wire=3", "n4 (version 0.9) can do likes.format 0, and the cluster uses 2 for good")
			refuseJoin("likes.format=2!,likes.wire=4-5", "n5 (version 0.9) needs likes.wire 4, and n3 (version 3.0) can do 0: upgrade that member first")

			restart(newer, map[string]int{"likes.format": 2, "likes.wire": 3})
			rc.awaitMember("n3", "shows its version", func(m admin.MemberView) bool {
				return m.Version == "2.0" && fmt.Sprint(m.Capabilities) == "[backup=2 browse=1 call-traces=2 cluster-time=1 deferred=2 delivery=2 end-users=2 exact=1 feed-eras=1 follow=1 json-calls=1 key-view=1 kv-programs=2 leader-calls=1 leader-zones=1 likes.format=1-2 likes.wire=3 log-replacement=1 metadata=1-9 observe=1 pause=1 plan=1 questions=1 restore=2 ringcore.release=10 service-watermarks=1 slowness=1 stream-checks=1 task-control=3 task-limits=2 task-options=1 task-workers=1 worker-timeout=1 workflow-branches=1 workflow-events=1 workflow-executions=1 workflow-labels=1 workflow-rerun=1 workflow-timeout=1]"
			})
		})
	}, newer)
}

// One member with a hold keeps the whole cluster from beginning a lasting version, so that a rollback stays
// possible. Once that version is in use, it is too late for a hold.
func TestHeldVersion(t *testing.T) {
	held := map[string]int{"likes.format": 1, "metadata": 1}
	simulate(t, 2, node.Config{Buckets: "quorum", Hold: held}, func(_ *testing.T, c *testcluster.Cluster, rc operator) {
		n1, n2 := c.Node(0), c.Node(1)
		rc.awaitInUse(map[string]int{"likes.format": 0, "metadata": 1}) // 0, since lasting capabilities came with metadata 2
		c.Restart(n1, holding(nil))
		c.Settle()
		rc.awaitInUse(map[string]int{"likes.format": 0, "metadata": 1})
		c.Restart(n2, holding(nil))
		rc.awaitInUse(map[string]int{"likes.format": 2, "metadata": 2})
		rc.restartEnds(base.ExitRefused, "can do likes.format 1", n1, holding(map[string]int{"likes.format": 1}))
	}, claims(t, "2.0", "likes.format=1-2!"))
}
