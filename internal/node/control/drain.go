package control

import (
	"context"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node/view"
	"github.com/ringcore/ringcore/metadata/ring"
)

// drainTimeout is how long DrainNode waits for the member.
const drainTimeout = 30 * time.Second

// handOverTimeout is how long a drain waits for other replicas to lead.
const handOverTimeout = 8 * time.Second

// Drain announces that this node is about to stop, or withdraws that.
func (ctl *Control) Drain(ctx context.Context, on bool) error {
	c, err := ctl.node.Serving()
	if err != nil {
		return err
	}
	if err := c.Meta.Drain(ctx, on); err != nil || !on {
		return err
	}
	return awaitHandOver(ctx, c)
}

// DrainNode starts or ends a member's drain.
func (ctl *Control) DrainNode(ctx context.Context, node string, on bool) error {
	_, err := view.AskNamed[struct{}](ctx, ctl.Respond, ctl.node, node, drainTimeout, view.Question{What: "drain", On: on})
	return err
}

// awaitHandOver waits until other replicas lead this draining node's partitions.
func awaitHandOver(ctx context.Context, c *view.Cluster) error {
	ctx, cancel := context.WithTimeout(ctx, handOverTimeout)
	defer cancel()
	err := c.Vnodes.AwaitHandOver(ctx, func(id ring.NodeID) bool { return c.Live.Up(id) && !c.Meta.State().Draining(id) })
	if err != nil {
		return wire.Errorf(wire.Refused, "%s is draining, but %v; see ringcore cluster status, then drain again", c.Name(c.Self.ID), err)
	}
	return nil
}
