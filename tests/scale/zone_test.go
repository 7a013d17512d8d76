package scale

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// Nodes in three zones form a cluster, lose a zone with raft's leader, serve all keys meanwhile, and recover when it
// returns. Another zone is lost for good, and its replicas are rebuilt. In make soak, COUNT nodes
// get 1,024 partitions and report their costs.
func TestLosingAZone(t *testing.T) {
	testenv.Slow(t)
	testenv.SlowUnderRace(t)
	if !testenv.Soaking() {
		loseAZone(t, 6, 16, func(string, ...any) {})
		return
	}
	nodes := testenv.Count(t, 100)
	if nodes < 3 {
		t.Fatalf("COUNT is %d: three zones need at least 3 nodes", nodes)
	}
	loseAZone(t, nodes, 1024, t.Logf)
}

func loseAZone(t *testing.T, nodes, partitions int, report func(format string, args ...any)) {
	testcluster.Simulate(t, 0, node.Config{Partitions: partitions}, func(t *testing.T, c *testcluster.Cluster) {
		c.Limit(time.Hour) // for its long form
		phase := func(name string, do func()) {
			began, cpu := time.Now(), system.CPUTime()
			do()
			report("%-28s %7.2f s, and %.1f s of real CPU", name, time.Since(began).Seconds(), (system.CPUTime() - cpu).Seconds())
		}
		keys := 3 * partitions
		phase("form", func() { form(t, c, nodes) })
		phase("write", func() { c.Fill(keys, "a") })
		if nodes > 6 || partitions > 16 {
			phase("flush and rest", func() { report("%s", costAtRest(c)) })
		}

		lost := killZone(c, "a")
		phase("serve without a zone", func() {
			c.WantFilled(keys, "a", c.Node(0))
			c.Fill(keys, "b")
			c.AwaitStatus(c.Node(0), "there is a leader, and all data is served", func(s *admin.StatusView) bool {
				return s.Level == admin.Degraded && len(s.Waiting) == len(lost)
			})
		})
		phase("recover", func() {
			testcluster.ForEach(t, len(lost), func(i int) error { return c.TryReady(c.TryRestart(lost[i])) })
			c.Settle()
			c.AwaitStatus(c.Node(0), "healthy", func(s *admin.StatusView) bool { return s.Healthy })
		})
		lost = killZone(c, "b") // every majority now needs a node that has returned
		phase("read without another zone", func() { c.WantFilled(keys, "b", c.Node(0)) })
		phase("rebuild that zone's replicas", func() {
			forceRemove(t, c, lost)
			c.WantFilled(keys, "b", c.Node(0))
		})
	})
}

func killZone(c *testcluster.Cluster, zone string) (killed []*node.Node) {
	for _, n := range c.Nodes() {
		if n.Parts().Self.Zone == zone {
			killed = append(killed, n)
			c.Kill(n)
		}
	}
	return killed
}

// forceRemove removes nodes in one plan, and waits until the others hold all replicas.
func forceRemove(t *testing.T, c *testcluster.Cluster, nodes []*node.Node) {
	at := c.Node(0).Admin()
	for _, n := range nodes {
		testcluster.Eventually(t, "stage the removal of "+n.Name(), func() error {
			_, err := at.Change(t.Context(), admin.ChangeRequest{Kind: "force-remove", Node: n.Name(), Stopped: new(true)})
			return err
		})
	}
	plan, err := at.Plan(t.Context())
	c.Must(err)
	c.Must(at.CommitPlan(t.Context(), plan.Plan))
	c.Settle()
	c.AwaitStatus(c.Node(0), "healthy", func(s *admin.StatusView) bool { return s.Healthy })
}

// form starts a node, and then the others at once.
func form(t *testing.T, c *testcluster.Cluster, nodes int) {
	in := func(i int) testcluster.Option { return func(s *testcluster.Spec) { s.Zone = string("abc"[i%3]) } }
	seed := c.Join(in(0)).Info().Addr
	testcluster.ForEach(t, nodes-1, func(i int) error {
		return c.TryReady(c.TryOpen(in(i+1), func(s *testcluster.Spec) { s.Join = []string{seed} }))
	})
	c.Settle()
}

// costAtRest waits for the flushes, and then measures what the average node spends in a second.
func costAtRest(c *testcluster.Cluster) string {
	const period = 20 * time.Second
	time.Sleep(70 * time.Second)
	spent := func() (writes, bytes, cpu float64) {
		for _, n := range c.Nodes() {
			sent := c.Machine(n).Sent()
			writes, bytes = writes+float64(sent.Writes), bytes+float64(sent.Bytes)
		}
		return writes, bytes, system.CPUTime().Seconds()
	}
	writes0, bytes0, cpu0 := spent()
	time.Sleep(period)
	writes, bytes, cpu := spent()
	per := period.Seconds() * float64(len(c.Nodes()))
	return fmt.Sprintf("at rest, a node sends %.0f messages and %.1f kB a second, and takes %.1f ms of CPU",
		(writes-writes0)/per, (bytes-bytes0)/per/1e3, (cpu-cpu0)/per*1e3)
}

// Each member that has no power costs a starting node a second's timeout. They must not add up.
func TestStartWhileManyAreDown(t *testing.T) {
	testenv.SlowUnderRace(t)
	testcluster.Simulate(t, 0, node.Config{Partitions: 8}, func(t *testing.T, c *testcluster.Cluster) {
		form(t, c, 7)
		nodes := c.Nodes()
		for _, n := range nodes {
			c.Kill(n)
		}
		a, err := c.TryRestart(nodes[0])
		c.Must(err)
		b, err := c.TryRestart(nodes[1])
		c.Must(err)
		testcluster.Within(t, 2*time.Second, "they gossip", func() error {
			if !a.Parts().Live.Seen(b.Info().ID) {
				return errors.New("one has not seen the other")
			}
			return nil
		})
	})
}
