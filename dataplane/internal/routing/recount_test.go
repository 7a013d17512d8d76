package routing

import (
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/internal/cluster"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
	"github.com/ringcore/ringcore/metadata/ring"
)

// countRing is a ring of nodes in which the test service has count, as after a fence.
func countRing(epoch ring.Epoch, count ring.Count, nodes ...string) *ring.Ring {
	g := listRing(epoch, ring.Gen(epoch), nodes...).Fence(false)
	g.Policy.Services = map[string]ring.Count{testService: count}
	return g
}

// The last stage of a rise from one replica to three has ended, but a has not heard of it. The others
// are a majority, and acknowledge a write without it.
func TestOldReplicaMissesTheEndOfARise(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		c := newFakeCluster(t, 3, countRing(5, ring.Count{N: 3, Old: 1}, "a", "b", "c"), "a", "b", "c")
		_, err := c.command("a", "put 32", want(wire.QuorumAll))
		wantOK(t, err)
		c.learn(countRing(6, ring.Count{N: 3}, "a", "b", "c"), "b", "c")
		c.nodes["b"].local.Observe(wire.Stamp{Time: 100})
		_, err = c.command("b", "put 33")
		wantOK(t, err)
		if got, err := c.query("a"); got != "33" || err != nil {
			t.Errorf("read %q, %v after 33 was acknowledged", got, err)
		}
	})
}

// Without a majority of the new count, a cannot tell whether the rise has ended.
func TestOldReplicaIsCutOffDuringARise(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		c := newFakeCluster(t, 3, countRing(5, ring.Count{N: 3, Old: 1}, "a", "b", "c"), "a", "b", "c")
		c.nodes["a"].put(partitionOf("k"), "k", "1", 5, false)
		c.nodes["b"].down.Store(true)
		if got, err := c.query("a"); got != "1" || err != nil {
			t.Errorf("with a majority: %q, %v", got, err)
		}
		c.nodes["c"].down.Store(true)
		if got, err := c.query("a"); err == nil || cluster.AsError(err).Code != wire.QuorumNotMet {
			t.Errorf("without a majority: %q, %v", got, err)
		}
		if got, err := c.query("a", want(1)); got != "1" || err != nil {
			t.Errorf("r=1: %q, %v", got, err)
		}
	})
}

// Three of five slots are a majority, but reads ask two of the first three.
func TestWriteMeetsTheQuorumsOfBothCounts(t *testing.T) {
	for _, count := range []ring.Count{{N: 5, Old: 3}, {N: 5, Next: 3}} {
		bubble.Run(t, func(t *testing.T) {
			c := newFakeCluster(t, 5, countRing(5, count, "a", "b", "c", "d", "e"), "a", "b", "c", "d", "e")
			c.nodes["b"].down.Store(true)
			_, err := c.command("a", "put 1")
			wantOK(t, err)
			c.nodes["c"].down.Store(true)
			if _, err = c.command("a", "put 2"); err == nil || cluster.AsError(err).Code != wire.QuorumNotMet {
				t.Errorf("%+v: a write that b and c lack: %v", count, err)
			}
		})
	}
}

// The command has run at a, which alone has not heard of the new ring.
func TestWriteOutlastsAChangeOfTheSlots(t *testing.T) {
	for name, next := range map[string]*ring.Ring{
		"a fence": countRing(6, ring.Count{N: 2}, "a", "b"),
		"a drop":  listRing(6, 7, "a"),
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Run(t, func(t *testing.T) {
				c := newFakeCluster(t, 2, countRing(5, ring.Count{N: 2}, "a", "b"), "a", "b")
				c.learn(next, "b")
				_, err := c.command("a", "add")
				wantOK(t, err)
				for _, s := range next.Assignments[partitionOf("k")].Replicas {
					if got := c.nodes[s.Node].value("k", ""); got != "*" {
						t.Errorf("%s holds %q", s.Node, got)
					}
				}
			})
		})
	}
}

// Each replica sends a forwarded command on while it converts its slot, so none holds it.
func TestForwardedWriteOutlastsAConversion(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		g := countRing(5, ring.Count{N: 2, Old: 3}, "a", "b")
		g.Policy.Changed = 5
		c := newFakeCluster(t, 2, g, "a", "b", "c")
		converted := time.Now().Add(2 * cluster.Grace)
		for _, node := range []ring.NodeID{"a", "b"} {
			c.nodes[node].local.gate = func(r *wire.Request) wire.Code {
				if r.Op == wire.OpCommand && time.Now().Before(converted) {
					return wire.NotReadable
				}
				return wire.OK
			}
		}
		_, err := c.command("c", "put 1")
		wantOK(t, err)
	})
}
