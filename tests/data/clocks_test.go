package data

import (
	"fmt"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes/kv"
)

// overwrite writes ten keys again and again, through each node in turn, and reads them through the next.
func overwrite(c *cluster, what string) {
	c.Logf("overwrite: %s", what)
	nodes := c.Nodes()
	for i := range 60 {
		key, value := testcluster.Key(i%10), fmt.Sprint(what, i)
		c.PutAt(nodes[i%len(nodes)], key, value)
		c.WantGet(key, value, nodes[(i+1)%len(nodes)])
	}
}

// No write fails, and each is newer than those before it.
func TestAWrongClockCostsNobodyAnything(t *testing.T) {
	testenv.SlowUnderRace(t)
	t.Parallel()
	for _, mode := range []string{"exact", "quorum"} {
		subStory(t, mode, 3, node.Config{Buckets: mode}, func(_ *testing.T, c *cluster) {
			_, n2, n3 := three(c)
			restart := func(skew time.Duration) {
				c.Stop(n3)
				c.Machine(n3).SetClock(skew)
				c.Restart(n3)
				overwrite(c, fmt.Sprint("restarted with ", skew))
			}
			overwrite(c, "before")
			for _, skew := range []time.Duration{time.Hour, -time.Hour} {
				c.Machine(n3).SetClock(skew)
				overwrite(c, fmt.Sprint("set to ", skew))
				restart(skew)
			}
			restart(100 * 365 * 24 * time.Hour)
			c.Stop(n2)
			overwrite(c, "with one down")
			restart(0)
		})
	}
}

// A cluster of one lives in the next hour. Then its clock is corrected, and others join.
func TestRecordsAheadOfTheTimeAreReplaced(t *testing.T) {
	simulate(t, 1, node.Config{}, func(_ *testing.T, c *cluster) {
		n1 := c.Node(0)
		for _, skew := range []time.Duration{time.Hour, 0} {
			c.Stop(n1)
			c.Machine(n1).SetClock(skew)
			c.Restart(n1)
			overwrite(c, fmt.Sprint("skew ", skew))
		}
		n2, n3 := c.Join(), c.Join()
		c.Settle()
		overwrite(c, "three")
		c.PutAt(n2, "another", "value")
		c.WantGet("another", "value", n3)
	})
}

// Half of the members start. They have a leader of raft, but cannot know yet that the stamps have a lead.
func TestFallbackLosesNoWriteAfterTheClocksWentBack(t *testing.T) {
	testcluster.Simulate(t, 4, node.Config{Partitions: 8, Replicas: 1, Buckets: "quorum"}, func(t *testing.T, c *testcluster.Cluster) {
		const keys = 16
		nodes := c.Nodes()
		for i := range keys {
			c.Put(testcluster.Key(i), "old")
		}
		time.Sleep(time.Second) // all have saved the ring
		for _, n := range nodes {
			c.Crash(n)
			c.Machine(n).SetClock(-time.Hour)
		}
		for _, n := range nodes[:2] {
			_, err := c.TryRestart(n)
			c.Must(err)
		}
		time.Sleep(5 * time.Second)
		var acknowledged []string
		for i := range keys {
			key := testcluster.Key(i)
			if c.Node(0).KV().Put(t.Context(), testcluster.Bucket, []byte(key), []byte("new"), kv.Options{}) == nil {
				acknowledged = append(acknowledged, key)
			}
		}
		c.Recover(nodes...)
		c.AwaitHealthy()
		for _, key := range acknowledged {
			c.WantGet(key, "new")
		}

		c.Crash(c.Named(nodes[2].Name())) // the lead is known now, and fallbacks serve
		time.Sleep(5 * time.Second)
		for i := range keys {
			c.Put(testcluster.Key(i), "newer")
		}
		c.Recover(nodes...)
		c.AwaitHealthy()
		for i := range keys {
			c.WantGet(testcluster.Key(i), "newer")
		}
	})
}
