package disturbance

import (
	"testing"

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
