package node

import (
	"sync"

	"github.com/ringcore/ringcore/metadata/ring"
)

const LeastStoreFiles = leastStoreFiles

var FilesNeeded = filesNeeded

// HoldLifecycle keeps the node from closing or opening a core until release, which is idempotent.
func (n *Node) HoldLifecycle() (release func()) {
	n.lifecycle.Lock()
	return sync.OnceFunc(n.lifecycle.Unlock)
}

// StopCoreTasks ends the goroutines of the core, and waits for them.
func (n *Node) StopCoreTasks() {
	c := n.core.Load()
	c.cancel()
	c.tasks.Close()
}

// SawEpoch acts as if a member had sent a frame with the epoch.
func (n *Node) SawEpoch(from ring.NodeID, e ring.Epoch) { n.core.Load().sawEpoch(from, uint64(e)) }

// Outdated reports whether the node believes that its cluster has a later generation.
func (n *Node) Outdated() bool { return n.outdated.Load() }

// Resolve returns the address at which the node looks for a member.
func (n *Node) Resolve(id ring.NodeID) (string, bool) { return n.core.Load().resolve(id) }
