package view

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host"
)

// LostRecords is what the nodes report of the slots that wait for an operator to accept a loss.
type LostRecords struct {
	admin.LossesView
	Reports map[ring.NodeID]host.Condition // of the nodes that have such slots
}

// Losses lists the partitions that wait because too many of their replicas have lost their records.
func (v *View) Losses(ctx context.Context) (admin.LossesView, error) {
	c, err := v.node.Cluster()
	if err != nil {
		return admin.LossesView{}, err
	}
	return c.LostRecords(ctx).LossesView, nil
}

// LostRecords asks the live members for their losses.
func (c *Cluster) LostRecords(ctx context.Context) LostRecords {
	nodes := askOthers[nodeStatus](ctx, c, wire.OpStatus)
	nodes[c.Self.ID] = nodeStatus{Condition: c.Vnodes.Condition()}
	all := census{self: c.Self.ID, state: c.Meta.State(), services: c.Known().Services(), up: c.Live.Up, reports: nodes}
	return all.lostRecords()
}

func (c *census) lostRecords() LostRecords {
	all := LostRecords{LossesView: admin.LossesView{Losses: []admin.LossView{}}, Reports: make(map[ring.NodeID]host.Condition)}
	replicas := replicaCounts(c.services)
	views := make(map[string]admin.LossView)
	var ids []byte
	for _, node := range slices.Sorted(maps.Keys(c.reports)) {
		for _, x := range c.reports[node].Losses {
			if int(x.Partition) >= c.state.Ring.Q() {
				continue // that node knows of a resize
			}
			all.Reports[node] = c.reports[node].Condition
			ids = append(ids, x.ID...)
			kept := slices.DeleteFunc(c.state.Ring.Voters(x.Partition, replicas[x.Service]), func(id ring.NodeID) bool { return slices.Contains(x.Lost, id) })
			view := admin.LossView{Service: x.Service, Lost: c.sortedNames(x.Lost), Kept: c.sortedNames(kept)}
			group := fmt.Sprint(view)
			view.Partitions = append(views[group].Partitions, int(x.Partition))
			views[group] = view
		}
	}
	for _, group := range slices.Sorted(maps.Keys(views)) {
		view := views[group]
		slices.Sort(view.Partitions)
		view.Partitions = slices.Compact(view.Partitions)
		all.Losses = append(all.Losses, view)
	}
	sum := sha256.Sum256(ids)
	all.ID = hex.EncodeToString(sum[:8])
	return all
}

func (c *census) sortedNames(ids []ring.NodeID) []string {
	names := append([]string{}, c.state.NamesOf(ids)...)
	slices.Sort(names)
	return names
}
