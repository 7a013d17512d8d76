package node

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
)

const (
	foreignMemory = 15 * time.Second // several times callEvery
	foreignCalls  = 3                // fewer calls in a row may come from an operator's attempt to join
	maxForeign    = 64
)

// A node cannot tell which of two clusters has the data that matters, so it never advises to give one up.
const twoClustersAdvice = "keep the data directories of both, and see docs/operate/playbooks.md#two-clusters-share-addresses"

// foreignNodes remembers the members of other clusters that this node has met lately. Without TLS anybody can claim to
// be one, so a call alone never stops a node from serving.
type foreignNodes struct {
	mu    sync.Mutex
	nodes map[string]foreignNode // by node id
}

type foreignNode struct {
	wire.Introduction
	last     time.Time
	calls    int  // that it has made to this node
	answered bool // at the address of a seed or a member
}

// noteCall records a node that has introduced itself.
func (f *foreignNodes) noteCall(i wire.Introduction) {
	f.note(i, func(x *foreignNode) { x.calls++ })
}

// noteAnswer records a node that has answered in place of a seed or a member.
func (f *foreignNodes) noteAnswer(i wire.Introduction) {
	f.note(i, func(x *foreignNode) { x.answered = true })
}

func (f *foreignNodes) note(i wire.Introduction, update func(*foreignNode)) {
	if i.ClusterID == "" || i.Check() != nil {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.expire()
	x, known := f.nodes[i.NodeID]
	if !known && len(f.nodes) >= maxForeign {
		return
	}
	x.Introduction = i
	x.last = time.Now()
	update(&x)
	if f.nodes == nil {
		f.nodes = make(map[string]foreignNode)
	}
	f.nodes[i.NodeID] = x
}

// expire forgets the nodes that have fallen silent. f.mu is held.
func (f *foreignNodes) expire() {
	maps.DeleteFunc(f.nodes, func(_ string, x foreignNode) bool { return time.Since(x.last) > foreignMemory })
}

// recent returns the nodes in the order of their names.
func (f *foreignNodes) recent() []foreignNode {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.expire()
	return slices.SortedFunc(maps.Values(f.nodes), func(a, b foreignNode) int { return cmp.Compare(a.Name, b.Name) })
}

// checkNotCalled fails if a cluster is looking for a member at the address of this node, which has no cluster. That
// cluster's seeds may all have lost their data.
func (n *Node) checkNotCalled() *wire.Error {
	callers := n.foreign.recent()
	if len(callers) == 0 {
		return nil
	}
	x := callers[0]
	return wire.Errorf(wire.Refused, "%s, a member of cluster %s, is calling the address of %s. To join that cluster, add %s to --join", x.Name, x.ClusterID, n.cfg.Name, x.Addr)
}

// foreignNodes returns the members of other clusters that keep calling this node, or answer where it expects its own.
func (c *core) foreignNodes() []foreignNode {
	return slices.DeleteFunc(c.n.foreign.recent(), func(x foreignNode) bool {
		isOurs := x.ClusterID == c.clusterID || c.isCurrent(ring.NodeID(x.NodeID)) // it, or this node, has joined since
		isPassing := !x.answered && x.calls < foreignCalls
		return isOurs || isPassing
	})
}

// foreignWarning describes another cluster that shares addresses with this one; it is empty if there is none.
func (c *core) foreignWarning() string {
	if warning := c.otherHistory.Load(); warning != nil {
		return *warning
	}
	others := c.foreignNodes()
	if len(others) == 0 {
		return ""
	}
	x := others[0]
	sign := "keeps calling this node's address"
	if x.answered {
		sign = "answers at the address of a seed or a member"
	}
	return fmt.Sprintf("%s at %s %s, but belongs to another cluster (%s; this is %s). A node may have lost its data directory and "+
		"created a second cluster, which answers without the data of the first: %s", x.Name, x.Addr, sign, x.ClusterID, c.clusterID, twoClustersAdvice)
}

// isSplitOff reports whether one of this node's own seeds is in another cluster, and keeps calling it.
func (c *core) isSplitOff() bool {
	return slices.ContainsFunc(c.foreignNodes(), func(x foreignNode) bool { return x.answered && x.calls >= foreignCalls })
}

// watchForeign calls the seeds while there are foreign nodes, so that both clusters warn for as long as that is true.
// It logs the warning unless it equals logged, and returns it.
func (c *core) watchForeign(logged string) string {
	if len(c.foreignNodes()) > 0 {
		for i := range c.introduceAll(c.seedSet()) {
			c.noteIfForeign(i.Introduction)
		}
	}
	warning := c.foreignWarning()
	if warning != "" && warning != logged {
		c.n.log.Warn("two clusters share addresses", "err", warning)
	}
	return warning
}

// noteIfForeign checks the answer from the address of a seed or a member.
func (c *core) noteIfForeign(i wire.Introduction) {
	if i.ClusterID != c.clusterID {
		c.n.foreign.noteAnswer(i)
	}
}
