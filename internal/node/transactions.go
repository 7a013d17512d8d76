package node

import (
	"github.com/ringcore/ringcore/vnodes/host"
	"github.com/ringcore/ringcore/vnodes/kv"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// lockProbe returns a probe of the lock tables.
func lockProbe() *host.Probe {
	return &host.Probe{Service: kvServiceID, Key: []byte(codec.LockTableKey)}
}

// resolveTransactions frees the keys that dead coordinators have left locked, until the node closes.
func (n *Node) resolveTransactions() {
	probe := lockProbe()
	local := func() [][]byte {
		if c := n.core.Load(); c != nil {
			return probe.Values(c.vnodes)
		}
		return nil
	}
	if store := n.KV(); store != nil {
		kv.Resolve(n.ctx, store, local, n.log)
	}
}

// Go runs the cleanup of a transaction in the background, unless the node is stopping.
func (k kvCluster) Go(f func()) {
	if c := k.n.core.Load(); c != nil {
		c.tasks.Go(f)
	}
}
