package testcluster

import (
	"fmt"
	"testing"
	"time"

	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

func TestWriteOutlivesItsLeader(t *testing.T) {
	t.Parallel()
	Simulate(t, 3, node.Config{}, func(_ *testing.T, c *Cluster) {
		c.Put("k", "1")
		leader := c.Leader("k")
		c.Kill(leader)
		c.WantGet("k", "1")
		c.Put("k", "2")
		c.Restart(leader)
		c.WantGet("k", "2")
		c.AwaitHealthy()
	})
}

func TestWritesOutliveAPowerCutOfAllNodes(t *testing.T) {
	t.Parallel()
	Simulate(t, 3, node.Config{}, func(_ *testing.T, c *Cluster) {
		for i := range 50 {
			c.Put(fmt.Sprint(i), "v")
		}
		nodes := c.Nodes()
		for _, n := range nodes {
			c.Kill(n)
		}
		for _, n := range nodes {
			c.Restart(n)
		}
		for i := range 50 {
			c.WantGet(fmt.Sprint(i), "v")
		}
	})
}

func TestTenMinutesAwayThenAJoinAndALeave(t *testing.T) {
	testenv.Slow(t)
	testenv.SlowUnderRace(t)
	t.Parallel()
	Simulate(t, 3, node.Config{}, func(t *testing.T, c *Cluster) {
		c.Limit(30 * time.Minute)
		away := c.Node(2)
		c.Isolate(away)
		c.Put("k", "1")
		time.Sleep(10 * time.Minute)
		c.Heal()
		c.AwaitHealthy()
		c.Join()
		c.Leave(c.Node(0))
		c.Settle()
		if obj, err := c.Client(client.Config{}).Get(t.Context(), Bucket, []byte("k"), client.ReadOptions{}); err != nil || string(obj.Value) != "1" {
			t.Errorf("the client reads %q, %v", obj.Value, err)
		}
	})
}
