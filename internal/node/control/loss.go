package control

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node/view"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/metadata/ring"
)

// acceptTimeout is how long a member has to take note of an accepted loss.
const acceptTimeout = 2 * time.Second

// AcceptLoss lets the partitions that Losses has listed go on without their lost records, and returns that list.
func (ctl *Control) AcceptLoss(ctx context.Context, req admin.AcceptLossRequest) (admin.LossesView, error) {
	c, err := ctl.node.Cluster()
	if err != nil {
		return admin.LossesView{}, err
	}
	lost := c.LostRecords(ctx)
	if lost.ID != req.ID {
		return admin.LossesView{}, wire.Errorf(wire.Conflict, "nothing was accepted: the losses have changed since they were listed, so review them again")
	}
	return lost.LossesView, damaging(c, "", len(lost.Losses) > 0, func() (err error) {
		for _, node := range slices.Sorted(maps.Keys(lost.Reports)) {
			q := view.Question{What: "accept-loss"}
			for _, x := range lost.Reports[node].Losses {
				q.Losses = append(q.Losses, x.ID)
			}
			err = errors.Join(err, ctl.tellAccepted(ctx, c, node, q))
		}
		return err
	})
}

func (ctl *Control) tellAccepted(ctx context.Context, c *view.Cluster, node ring.NodeID, q view.Question) error {
	_, err := view.AskNamed[struct{}](ctx, ctl.Respond, ctl.node, string(node), c.Trips.Wait(acceptTimeout, roundtrip.Call), q)
	if err != nil {
		return wire.Errorf(wire.Unavailable, "%s may still wait for its records: %v; when it is up, review and accept the loss again", c.Name(node), err)
	}
	return nil
}
