package node

import (
	"sync"

	"github.com/ringcore/ringcore/dataplane"
	"github.com/ringcore/ringcore/metadata"
)

// gossipKeys keeps gossip's keys ahead of the visible State, so that a node which reports an epoch uses its keys.
type gossipKeys struct {
	mu     sync.Mutex
	gossip *dataplane.Gossip // nil until it is open
	state  *metadata.State   // the newest one
}

// useGossipKeys gives gossip the keys of st, unless it has newer ones.
func (c *core) useGossipKeys(st *metadata.State) {
	k := &c.gossipKeys
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.state == nil || st.Epoch > k.state.Epoch {
		k.state = st
	}
	if k.gossip == nil || !k.state.Current(c.self.ID) { // former members get no keys
		return
	}
	if err := k.gossip.SetKeys(k.state.GossipKey, k.state.Keys.SpareGossip); err != nil {
		c.n.log.Error("gossip keys not installed", "err", err)
	}
}

// beginGossipKeys lets gossip, which has just been opened, follow the State.
func (c *core) beginGossipKeys() {
	c.gossipKeys.mu.Lock()
	c.gossipKeys.gossip = c.gossip
	c.gossipKeys.mu.Unlock()
	c.useGossipKeys(c.meta.State())
}
