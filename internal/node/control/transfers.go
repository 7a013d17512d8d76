package control

import (
	"cmp"
	"context"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
)

// SetLimits changes the transfer limits of one node or of the cluster.
func (ctl *Control) SetLimits(ctx context.Context, req admin.LimitsRequest) (admin.LimitsView, error) {
	c, err := ctl.node.Cluster()
	if err != nil {
		return admin.LimitsView{}, err
	}
	var node ring.NodeID
	if req.Node != "" {
		m, err := c.Member(req.Node)
		if err != nil {
			return admin.LimitsView{}, err
		}
		node = m.ID
	}
	if err := c.Meta.Propose(ctx, metadata.SetLimits(node, metadata.Limits(req.Limits), req.Reset)); err != nil {
		return admin.LimitsView{}, err
	}
	return c.Limits(), nil
}

// AbortTransfer aborts an open transfer.
func (ctl *Control) AbortTransfer(ctx context.Context, req admin.AbortRequest) error {
	c, err := ctl.node.Cluster()
	if err != nil {
		return err
	}
	return c.Meta.AbortTransfer(ctx, req.Session, cmp.Or(req.Reason, "an operator has asked for it"))
}
