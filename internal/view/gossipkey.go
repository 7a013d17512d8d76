package view

import (
	"context"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/system"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
)

// RotateGossipKey implements admin.GossipKeys. Members that are down get the key with the
// metadata, which does not travel by gossip.
func (v *View) RotateGossipKey(ctx context.Context) error {
	c, err := v.node.Serving()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	for _, step := range metadata.RotateGossipKey() {
		if err := c.Meta.Propose(ctx, step); err != nil {
			return err
		}
		epoch := uint64(c.Meta.State().Epoch)
		for _, id := range c.others() {
			for c.Live.Up(id) && !c.hasEpoch(ctx, id, epoch) {
				if !system.Sleep(ctx, 20*time.Millisecond) {
					return wire.Errorf(wire.Deadline, "%s has not got the new gossip key: see to that node, and rotate again", c.name(id))
				}
			}
		}
	}
	return nil
}

func (c *Cluster) hasEpoch(ctx context.Context, id ring.NodeID, epoch uint64) bool {
	f, err := c.Peers.Call(ctx, id, wire.Header{Op: wire.OpPing}, nil)
	return err == nil && f.Epoch >= epoch
}
