package cost

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/fastpath"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
)

// On a crowded node most partitions have a spare follower, which gets its entries late. A node that fails must not cost
// much more time for that: neither where it has led, nor where it was the follower that commits waited for.
func TestSpareFollowersHardlyDelayARecovery(t *testing.T) {
	const twoTicks = 40 * time.Millisecond
	faults := map[string]func(*testcluster.Cluster, *node.Node){"kill": (*testcluster.Cluster).Kill, "pause": (*testcluster.Cluster).Pause}
	for name, fault := range faults {
		t.Run(name, func(t *testing.T) {
			with, without := slowestPuts(t, fault, 0), slowestPuts(t, fault, fastpath.SpareFollower)
			t.Logf("%+v, and without spare followers %+v", with, without)
			if with.follower > without.follower+twoTicks+2*linkDelay {
				t.Error("the loss of a follower has stalled commits for over two ticks and a round trip")
			}
			if with.leader > max(without.leader*5/4, time.Second) {
				t.Error("a failover has taken much longer")
			}
		})
	}
}

// linkDelay keeps several commits under way with few puts.
const linkDelay = 5 * time.Millisecond

// stalls is the time of the slowest put, by the part that the failed node had in its partition.
type stalls struct{ leader, follower time.Duration }

// slowestPuts has each of 48 callers put its own key, while a node fails.
func slowestPuts(t *testing.T, fault func(*testcluster.Cluster, *node.Node), off fastpath.Off) (slowest stalls) {
	testcluster.Simulate(t, 3, node.Config{Partitions: 64, Buckets: "exact"}, func(t *testing.T, c *testcluster.Cluster) {
		for _, from := range c.Nodes() {
			for _, to := range c.Others(from) {
				c.SetLink(from, to, sim.Link{Delay: linkDelay})
			}
		}
		time.Sleep(4 * time.Second) // a node that has just started is reluctant to lead
		victim, cl := c.Node(2), c.Client(client.Config{})
		longest := make(map[string]*time.Duration)
		for i := range 48 {
			key := fmt.Sprint("key", i)
			longest[key] = &slowest.follower
			if c.Leader(key) == victim {
				longest[key] = &slowest.leader
			}
		}
		var mu sync.Mutex
		var callers sync.WaitGroup
		failsAt := time.Now().Add(500 * time.Millisecond)
		for key := range longest {
			callers.Go(func() {
				for time.Now().Before(failsAt.Add(300 * time.Millisecond)) {
					began := time.Now()
					if err := cl.Put(t.Context(), testcluster.Bucket, []byte(key), []byte("v"), client.WriteOptions{}); err != nil {
						t.Error(err)
						return
					}
					if time.Now().After(failsAt) {
						mu.Lock()
						*longest[key] = max(*longest[key], time.Since(began))
						mu.Unlock()
					}
				}
			})
		}
		time.Sleep(time.Until(failsAt))
		fault(c, victim)
		callers.Wait()
		c.Heal()
	}, func(spec *testcluster.Spec) { spec.Off |= off })
	return slowest
}
