package control

import (
	"context"
	"slices"

	"github.com/ringcore/ringcore/internal/node/view"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
)

// UsedPartitions implements metadata.Config.Used.
func (ctl *Control) UsedPartitions(ctx context.Context, st *metadata.State) map[ring.NodeID][]ring.Partition {
	c, err := ctl.node.Cluster()
	if err != nil {
		return nil
	}
	members := slices.DeleteFunc(slices.Clone(st.Members), func(m metadata.Member) bool { return m.Gone() || m.Staged })
	answers, _ := view.AskMembers[[]ring.Partition](ctx, ctl.Respond, c, members, view.Question{What: "used", Epoch: st.Epoch})
	used := make(map[ring.NodeID][]ring.Partition)
	for _, m := range members {
		if partitions, answered := answers[m.Name]; answered {
			used[m.ID] = partitions
		}
	}
	return used
}

// ownUsed answers a leader whose State has that epoch. If that is placing, the answer binds this node.
func ownUsed(ctx context.Context, c *view.Cluster, epoch ring.Epoch) ([]ring.Partition, error) {
	used, err := c.Vnodes.Used(ctx, epoch)
	if st := c.Meta.State(); err == nil && st.Ring.Policy.Placing != 0 && st.Ring.Policy.Placing <= epoch {
		err = c.Meta.Promise(ctx, st)
	}
	return used, err
}
