package disturbance

import (
	"context"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
)

// If the victim reached only the new node, that would be several broken links, and not the one fault that the judges expect.
func TestFaultOfANodesLinksCoversNewNodes(t *testing.T) {
	t.Parallel()
	for name, want := range map[string][2]sim.Link{
		"isolation":          {{Broken: true}, {Broken: true}},
		"no connections out": {{}, {Firewall: true}},
	} {
		testcluster.Simulate(t, 1, node.Config{Partitions: 8}, func(t *testing.T, c *testcluster.Cluster) {
			victim := c.Node(0)
			linksWithANewNode := func() [2]sim.Link {
				old, added := c.Machine(victim), c.Machine(c.Join(testcluster.Alone))
				return [2]sim.Link{c.World().Link(added, old), c.World().Link(old, added)}
			}
			Named(name).begin(&scene{Stage: &Stage{c: c}, victim: victim})
			if got := linksWithANewNode(); got != want {
				t.Errorf("during %s, the links are %v, want %v", name, got, want)
			}
			c.Heal()
			if got := linksWithANewNode(); got != [2]sim.Link{} {
				t.Errorf("after %s, the links are %v", name, got)
			}
		})
	}
}

// The judges expect a worker's tries to go on through a brief isolation, also if another row follows it.
func TestBriefIsolationEndsOnlyItself(t *testing.T) {
	t.Parallel()
	const brief, lasting = "brief isolation of a worker", "isolation of a worker"
	testcluster.Simulate(t, 1, node.Config{Partitions: 8}, func(t *testing.T, c *testcluster.Cluster) {
		w := c.StartWorker(testcluster.WorkerProgram{Run: func(ctx context.Context, _ testcluster.WorkerProcess) error {
			<-ctx.Done()
			return nil
		}})
		isIsolated := func() bool { return c.World().Link(w.Machine(), c.Machine(c.Node(0))).Broken }
		for rows, want := range map[[2]string]bool{{brief, brief}: false, {brief, lasting}: true, {lasting, brief}: true} {
			for _, name := range rows {
				InjectAt(c, nil, Named(name), Victim{Worker: w})
			}
			time.Sleep(briefIsolation - time.Second)
			if !isIsolated() {
				t.Errorf("%q has ended early", rows)
			}
			time.Sleep(2 * time.Second)
			if got := isIsolated(); got != want {
				t.Errorf("after %q, isolated is %v", rows, got)
			}
			c.Heal()
		}
	})
}
