package metadata

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/membercaps"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/metadata/internal/raftfiles"
	"github.com/ringcore/ringcore/metadata/ring"
)

// readOnlyRaft lets the cluster's nodes replace lost logs. While the result holds a node's ID, that node cannot write to
// raft's folder.
func (c *cluster) readOnlyRaft() *atomic.Value {
	victim := new(atomic.Value)
	c.tune = func(cfg *Config) {
		cfg.Self.Caps = Claims([]Capability{Metadata(), {Name: membercaps.LogReplacement, Newest: 1}})
		cfg.BeforeWrite = func(string) error {
			if victim.Load() == cfg.Self.ID {
				return os.ErrPermission
			}
			return nil
		}
	}
	return victim
}

// loseLogForGood restarts a node without raft's log, and keeps it from storing a new one.
func (n *node) loseLogForGood(readOnly *atomic.Value) {
	n.kill()
	must(n.c.t, os.Remove(filepath.Join(n.Dir(), raftDir, raftfiles.LogFile)))
	readOnly.Store(n.id)
	n.c.start(n.Name(), nil)
}

// awaitVoters waits until exactly these nodes vote.
func (n *node) awaitVoters(nodes ...*node) {
	n.c.t.Helper()
	var want []ring.NodeID
	for _, voter := range nodes {
		want = append(want, voter.id)
	}
	n.await(fmt.Sprint("voters ", want), func(s *State) bool { return slices.Equal(voterFlags(s), sorted(want)) })
}

// joinInOrder makes a cluster of n1 and the named nodes, of which the first two vote.
func (c *cluster) joinInOrder(names ...string) []*node {
	nodes := c.grow(8, 1)
	for _, name := range names {
		nodes = append(nodes, c.join(name, nodes[0]))
		nodes[0].settled(len(nodes), votersFor(len(nodes)))
	}
	return nodes
}

func TestVoterThatCannotStoreItsLogBlocksNoSpare(t *testing.T) {
	testenv.Long(t)
	for order, joins := range map[string][]string{"lowest ID": {"n2", "n3", "n4"}, "highest ID": {"n4", "n3", "n2"}} {
		t.Run(order, func(t *testing.T) {
			simulate(t, func(_ *testing.T, c *cluster) {
				readOnly := c.readOnlyRaft()
				nodes := c.joinInOrder(joins...)
				founder, sound, spare := nodes[0], nodes[2], nodes[3]
				nodes[1].loseLogForGood(readOnly)
				founder.awaitVoters(founder, sound, spare)
				founder.kill()
				c.leader().propose(Leave(founder.id))
			})
		})
	}
}

// Raft's log is so short here that a node without any of it is hardly behind.
func TestJoinerThatStoresNothingDoesNotVote(t *testing.T) {
	testenv.Long(t)
	simulate(t, func(_ *testing.T, c *cluster) {
		readOnly := c.readOnlyRaft()
		founder := c.grow(8, 1)[0]
		readOnly.Store(nodeID("n2"))
		c.join("n2", founder)
		second := c.join("n3", founder)
		founder.await("three members", func(s *State) bool { return s.Settled() && count(s, StatusValid) == 3 })
		founder.awaitVoters(founder, second, c.join("n4", founder))
	})
}

// The node stays in raft as a listener, since it never learns of a dismissal. That holds up neither a drain nor a leave.
func TestStuckListenerBlocksNoOtherChange(t *testing.T) {
	testenv.Long(t)
	simulate(t, func(t *testing.T, c *cluster) {
		readOnly := c.readOnlyRaft()
		nodes := c.joinInOrder("n2", "n3", "n4", "n5")
		founder, leaver := nodes[0], nodes[2]
		nodes[1].loseLogForGood(readOnly)
		founder.await("a successor", func(s *State) bool {
			return len(voterFlags(s)) == 3 && !slices.Contains(voterFlags(s), nodes[1].id)
		})
		founder.propose(Leave(leaver.id))
		founder.status(leaver.id, StatusLeft)
		founder.awaitVoters(founder, nodes[3], nodes[4])

		leader := c.leader()
		leader.store.draining.Store(true) // Drain would hand over by itself
		must(t, leader.store.proposeProfile(t.Context()))
		c.eventually("other leader", func() bool { return c.leader() != leader })
	})
}

// Without a spare, the two other voters keep their votes, and the node gets its own back when its disk is mended.
func TestStuckVoterReturns(t *testing.T) {
	testenv.Long(t)
	simulate(t, func(t *testing.T, c *cluster) {
		readOnly := c.readOnlyRaft()
		nodes := c.grow(8, 3)
		nodes[1].loseLogForGood(readOnly)
		nodes[0].awaitVoters(nodes[0], nodes[2])
		time.Sleep(time.Minute)
		nodes[0].awaitVoters(nodes[0], nodes[2])
		readOnly.Store(ring.NodeID(""))
		nodes[0].awaitVoters(nodes...)
	})
}
