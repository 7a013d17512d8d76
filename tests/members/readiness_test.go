package members

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

func readiness(n *node.Node) error {
	if ready, checks := n.Admin().Ready(); !ready {
		return fmt.Errorf("%+v", checks)
	}
	return nil
}

// As with a cached DNS record, connections fail in one direction for 30 s after a restart.
func TestNodeIsReadyOnlyWhenAllLinksWorkBothWays(t *testing.T) {
	for name, broken := range map[string][][2]int{
		"nobody reaches it":     {{1, 0}, {2, 0}},
		"one does not reach it": {{2, 0}},
		"it does not reach one": {{0, 2}},
	} {
		t.Run(name, func(t *testing.T) {
			testcluster.Simulate(t, 3, fewPartitions, func(t *testing.T, c *testcluster.Cluster) {
				nodes := c.Nodes()
				c.Stop(nodes[0])
				c.Fill(50, "v")
				for _, link := range broken {
					c.CutOneWay(nodes[link[0]], nodes[link[1]])
				}
				n1 := c.Restart(nodes[0])
				for range 300 {
					c.WantError(readiness(n1))
					time.Sleep(100 * time.Millisecond)
				}
				c.WantError(readiness(n1), "n3 do not work in both directions")

				c.Heal()
				testcluster.Within(t, 5*time.Second, "n1 is ready", func() error { return readiness(n1) })
				c.Stop(nodes[1])
				began := time.Now()
				c.Fill(50, "w")
				if took := time.Since(began); took > 2*time.Second {
					t.Errorf("writes took %v after the next stop", took)
				}
			})
		})
	}
}

func TestOneMembersBrokenLinksDelayReadinessOnly(t *testing.T) {
	testcluster.Simulate(t, 3, fewPartitions, func(t *testing.T, c *testcluster.Cluster) {
		n1, n3 := c.Node(0), c.Node(2)
		c.CutOneWay(n3, n1)
		n1 = c.Restart(n1)
		testcluster.Within(t, 70*time.Second, "n1 is ready", func() error { return readiness(n1) })
	})
}

// A rollout stops the next node when this one is ready. With memory storage, that would erase the remaining copies.
func TestNodeWithoutItsRecordsIsNotReady(t *testing.T) {
	for name, cutOff := range map[string]func(c *testcluster.Cluster, n1, n2 *node.Node){
		"the link to a replica is broken": func(c *testcluster.Cluster, n1, n2 *node.Node) { c.Cut(n1, n2) },
		"nobody reaches a replica":        func(c *testcluster.Cluster, _, n2 *node.Node) { c.Isolate(n2) },
	} {
		t.Run(name, func(t *testing.T) {
			testcluster.Simulate(t, 3, node.Config{Partitions: 8, Storage: "memory"}, func(t *testing.T, c *testcluster.Cluster) {
				n1, n2, n3 := c.Node(0), c.Node(1), c.Node(2)
				c.Fill(50, "v")
				cutOff(c, n1, n2)
				n1 = c.Restart(n1)
				isReady := func() error { return readiness(n1) }
				if testcluster.TryWithin(t, 90*time.Second, "n1 is ready", isReady) == nil { // longer than it waits for its links
					t.Fatal("n1 is ready without its records")
				}
				c.WantError(isReady(), "slots answer no reads yet")

				c.Heal()
				testcluster.Eventually(t, "n1 is ready", isReady)
				for _, n := range []*node.Node{n2, n3} {
					restarted := c.Restart(n)
					testcluster.Eventually(t, n.Name()+" is ready", func() error { return readiness(restarted) })
				}
				c.WantFilled(50, "v")
			})
		})
	}
}

// A node cannot wait for a member that lacks the service, as after a partial rollback. It must still copy from the other, and
// pass its copy on.
func TestRolloutInMemoryKeepsAServiceThatAMemberLacks(t *testing.T) {
	for kind := range vnodeKinds {
		t.Run(kind, func(t *testing.T) {
			var pullsFail atomic.Bool
			failing := func(s *testcluster.Spec) {
				s.Failpoint = func(p wire.Failpoint) error {
					if p == wire.PullChunk && pullsFail.Load() {
						return errors.New("not now")
					}
					return nil
				}
			}
			story(t, 3, node.Config{Partitions: 16, Storage: "memory"}, func(t *testing.T, c *testcluster.Cluster) {
				writeMemos(t, c.Node(0), "1")
				restartUntilReady(t, c, "n3", noServices)

				pullsFail.Store(true)
				n1 := c.Restart(c.Named("n1"))
				isReady := func() error { return readiness(n1) }
				if testcluster.TryWithin(t, 15*time.Second, "n1 is ready", isReady) == nil {
					t.Error("n1 is ready without its records")
				}
				pullsFail.Store(false)
				testcluster.Within(t, 5*time.Second, "n1 is ready", isReady)

				restartUntilReady(t, c, "n2", memos(kind, 3))
				restartUntilReady(t, c, "n3", memos(kind, 3))
				wantMemos(t, n1, "1")
			}, memos(kind, 3), failing)
		})
	}
}

// The first node to restart misses the writes that the others commit while it waits for the service.
func TestRolloutInMemoryKeepsWritesOfTheOtherReplicas(t *testing.T) {
	testenv.SlowUnderRace(t)
	story(t, 5, node.Config{Replicas: 5, Storage: "memory"}, func(t *testing.T, c *testcluster.Cluster) {
		writeMemos(t, c.Node(0), "1")
		restartUntilReady(t, c, "n5", noServices)
		restartUntilReady(t, c, "n1", memos("exact", 5))
		writeMemos(t, c.Named("n2"), "2")
		for _, name := range []string{"n2", "n3", "n4", "n5"} {
			restartUntilReady(t, c, name, memos("exact", 5))
		}
		wantMemos(t, c.Named("n1"), "2")
	}, memos("exact", 5))
}

func restartUntilReady(t *testing.T, c *testcluster.Cluster, name string, services testcluster.Option) {
	t.Helper()
	restarted := c.Restart(c.Named(name), services)
	testcluster.Eventually(t, name+" is ready", func() error { return readiness(restarted) })
}
