package resize

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/metadata"
)

// stallable makes raft's disks fail while stalled is set, so that it has no majority although all nodes run.
func stallable(stalled *atomic.Bool) testcluster.Option {
	return func(s *testcluster.Spec) {
		s.BeforeRaftWrite = func(string) error {
			if stalled.Load() {
				return errFailpoint
			}
			return nil
		}
	}
}

// wantWritten writes and reads through every node, and fails if that takes longer than bound.
func wantWritten(t *testing.T, c *testcluster.Cluster, bound time.Duration, value string) {
	t.Helper()
	began := time.Now()
	c.Fill(16, value)
	if c.WantFilled(16, value); time.Since(began) > bound {
		t.Errorf("requests took %v", time.Since(began))
	}
}

// Raft loses its majority in the pause, before the last member has promised. All serve again, also after a loss of
// power, and the resize ends with what they have written when raft is back.
func TestPauseEndsWithoutRaft(t *testing.T) {
	t.Parallel()
	for _, point := range []wire.Failpoint{wire.ResizePaused, wire.ResizeSealed} {
		t.Run(string(point), func(t *testing.T) {
			var stalled atomic.Bool
			simulate(t, 3, node.Config{}, func(t *testing.T, c *testcluster.Cluster, h *hooks) {
				c.Fill(16, "old")
				struck := h.once(point, follows, func(*node.Node) error {
					time.Sleep(200 * time.Millisecond) // the others report
					stalled.Store(true)
					return nil
				})
				c.BeginResize(16)
				receive(t, struck, point)
				wantWritten(t, c, 2*time.Second, "without raft")
				all := c.Nodes()
				for _, n := range all {
					c.Kill(n)
				}
				c.Recover(all...)
				c.WantFilled(16, "without raft")
				c.Fill(16, "after a restart")
				stalled.Store(false)
				c.AwaitResize(16)
				c.WantFilled(16, "after a restart")
			}, stallable(&stalled))
		})
	}
}

// A member crashes before its promise, and raft loses its majority. The others have promised, and learn at its
// return that it will not.
func TestRestartedMemberEndsThePause(t *testing.T) {
	t.Parallel()
	var stalled atomic.Bool
	simulate(t, 3, node.Config{}, func(t *testing.T, c *testcluster.Cluster, h *hooks) {
		struck := h.once(wire.ResizeSealed, follows, func(n *node.Node) error {
			time.Sleep(200 * time.Millisecond)
			stalled.Store(true)
			c.Kill(n)
			return errFailpoint
		})
		c.BeginResize(16)
		victim := receive(t, struck, wire.ResizeSealed)
		if time.Sleep(5 * time.Second); !c.Node(0).Parts().Meta.Ring().Paused() {
			t.Fatal("a member that has promised serves, though nobody has given the ballot up")
		}
		c.Recover(victim)
		wantWritten(t, c, 2*time.Second, "v")
		stalled.Store(false)
		c.AwaitResize(16)
		c.WantFilled(16, "v")
	}, stallable(&stalled))
}

// One member abandons a ballot, and takes writes while the others, who are far away, are still sealed.
func TestQuorumWriteOutlastsAnAbandonedBallot(t *testing.T) {
	t.Parallel()
	simulate(t, 3, node.Config{Buckets: "quorum"}, func(t *testing.T, c *testcluster.Cluster, h *hooks) {
		c.Fill(16, "old")
		sealed := make(chan *node.Node, 1)
		h.once(wire.ResizeSealed, follows, func(n *node.Node) error {
			time.Sleep(200 * time.Millisecond) // the others promise
			for _, other := range c.Nodes() {
				c.SetLink(other, n, sim.Link{Delay: 100 * time.Millisecond, Steady: true})
			}
			sealed <- n
			time.Sleep(2 * time.Second)
			return nil
		})
		c.BeginResize(16)
		c.PutAt(receive(t, sealed, wire.ResizeSealed), "k", "v")
		c.Heal()
		c.AwaitResize(16)
		c.WantFilled(16, "old")
	})
}

// Raft loses its majority when a placing has begun. Unused partitions are served where they are.
func TestPlacingEndsWithoutRaft(t *testing.T) {
	t.Parallel()
	var stalled atomic.Bool
	testcluster.Simulate(t, 1, node.Config{Partitions: 128}, func(t *testing.T, c *testcluster.Cluster) {
		meta, joined := c.Node(0).Parts().Meta, make(chan struct{})
		go func() { defer close(joined); c.Join() }()
		_, err := meta.Await(t.Context(), func(st *metadata.State) bool { return st.Ring.Policy.Placing != 0 })
		c.Must(err)
		stalled.Store(true)
		<-joined
		wantWritten(t, c, 2*time.Second, "v")
		if meta.State().Ring.Policy.Placing == 0 {
			t.Error("raft has ended the placing")
		}
		stalled.Store(false)
		c.Settle()
		c.WantFilled(16, "v")
	}, stallable(&stalled))
}
