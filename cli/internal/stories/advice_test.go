package stories

import (
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
)

func TestAdviceUnderAHold(t *testing.T) {
	testcluster.Simulate(t, 1, node.Config{Partitions: 8, Storage: "memory", Hold: map[string]int{"metadata": 5}}, func(t *testing.T, c *testcluster.Cluster) {
		_, refusal := c.Request(c.Node(0), "POST", "/v1/cluster/set", `{"partitions":16}`, "Content-Type", "application/json")
		c.Must(testcluster.Mentions(refusal, "n1 can do 5: restart that member without its --hold of metadata"))
	})
}

func TestResizeThatWaitsForADeadNodeIsNotDone(t *testing.T) {
	testcluster.Simulate(t, 3, node.Config{Partitions: 8, Storage: "memory"}, func(t *testing.T, c *testcluster.Cluster) {
		c.Fill(16, "v")
		c.BeginResize(16)
		dead := c.Node(2)
		c.Kill(dead)
		time.Sleep(5 * time.Second)
		s := c.AwaitStatus(c.Node(0), "the resize waits", func(s *admin.StatusView) bool { return s.Transfers.Resize != nil })
		if r := s.Transfers.Resize; r.Percent < 60 || r.Percent > 70 {
			t.Errorf("two of three members have copied: %+v", r)
		}
		c.Restart(dead)
		c.AwaitResize(16)
		c.WantFilled(16, "v")
	})
}
