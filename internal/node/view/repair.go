package view

import (
	"cmp"
	"context"
	"slices"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/vnodes/host"
)

// Repairs collects the repair history and the last comparison times from all live members.
func (v *View) Repairs(ctx context.Context) (admin.RepairsView, error) {
	c, err := v.node.Cluster()
	if err != nil {
		return admin.RepairsView{}, err
	}
	var all admin.RepairsView
	reports := askOthers[host.RepairReport](ctx, c, wire.OpRepairs)
	reports[c.Self.ID] = c.Vnodes.Repairs()
	for _, report := range reports {
		for _, run := range report.Runs {
			all.Repairs = append(all.Repairs, repairView(c.Meta.State(), &run))
		}
		for _, x := range report.Compared {
			cv := admin.ComparedView{Partition: int(x.Partition), Node: c.Name(x.Node), At: x.At}
			if !x.Floor.IsZero() {
				cv.Floor = &x.Floor
			}
			all.Compared = append(all.Compared, cv)
		}
	}
	slices.SortStableFunc(all.Repairs, func(a, b admin.RepairView) int {
		return cmp.Or(b.Started.Compare(a.Started), cmp.Compare(a.Node, b.Node))
	})
	slices.SortFunc(all.Compared, func(a, b admin.ComparedView) int {
		return cmp.Or(cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.Node, b.Node))
	})
	return all, nil
}

func repairView(st *metadata.State, run *host.RepairRun) admin.RepairView {
	rv := admin.RepairView{
		ID: run.ID, Node: st.NameOf(run.Node), Partitions: len(run.Partitions), Done: run.Done, Failed: run.Failed, Started: run.Started,
		Compared: run.Compared, Sent: run.Sent, Received: run.Received, Errors: run.Errors,
	}
	if !run.Ended.IsZero() {
		rv.Ended = &run.Ended
	}
	for _, node := range run.Unreached {
		rv.Unreached = append(rv.Unreached, st.NameOf(node))
	}
	return rv
}
