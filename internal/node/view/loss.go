package view

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host"
)

// CheckLoss rejects changes that would lose data. It is called unless the operator has accepted
// the loss.
func (c *Cluster) CheckLoss(ctx context.Context, st *metadata.State, changes []metadata.Change) error {
	var forced []string
	for i := range changes {
		if changes[i].Kind == metadata.ChangeRemoveService {
			return wire.Errorf(wire.DataLoss, "%s", strings.Join(removalLosses(c.Known(), changes, c.askSizes(ctx)), "; "))
		}
		if changes[i].Forces() {
			forced = append(forced, changes[i].Words(c.Name))
		}
	}
	if len(forced) == 0 {
		return nil
	}
	lost, _ := metadata.Losses(st, changes, metadata.Facts{Services: replicaCounts(c.Known().Services()), Lacks: c.incompleteCopies(ctx)})
	if len(lost) == 0 {
		return nil
	}
	return wire.Errorf(wire.DataLoss, "%s: %s", strings.Join(forced, ", "), strings.Join(lost, "; "))
}

// incompleteCopies asks the members which copies are catching up or lost. A member that is down or
// does not answer within a second is assumed to hold what the ring says.
func (c *Cluster) incompleteCopies(ctx context.Context) func(metadata.Copy) bool {
	nodes := askOthers[nodeStatus](ctx, c, wire.OpStatus)
	nodes[c.Self.ID] = nodeStatus{Condition: c.Vnodes.Condition()}
	lacks := make(map[metadata.Copy]bool)
	for id, status := range nodes {
		for _, x := range status.Slots {
			if !x.Lacks() {
				continue
			}
			for _, p := range x.Partitions {
				lacks[metadata.Copy{Service: x.Service, Partition: p, Node: id}] = true
			}
		}
	}
	services := make(map[string]metadata.Service)
	for _, svc := range c.Known().Services() {
		services[svc.Name] = svc
	}
	return func(x metadata.Copy) bool {
		svc := services[x.Service]
		neverRan := slices.Contains(svc.Missing, x.Node) && !slices.Contains(svc.Idle, x.Node)
		return lacks[x] || neverRan
	}
}

// unfinishedWork is said of every removal: no member runs the service, so none can list its calls.
const unfinishedWork = ". Any unfinished work goes with it, so keys and workflow runs that wait for its accepted questions or its child runs get no answer. " +
	"To check, run the service again, and see ringcore service pending %[1]s and ringcore service parked %[1]s"

// removalLosses describes what the removals of services among changes delete.
func removalLosses(st *metadata.State, changes []metadata.Change, reports map[ring.NodeID]nodeSizes) (lost []string) {
	for _, change := range changes {
		if change.Kind != metadata.ChangeRemoveService {
			continue
		}
		svc, _ := st.Service(change.Service)
		holders := slices.Concat(svc.Running, svc.Idle)
		text := fmt.Sprintf("DATA LOSS: service %s is deleted for good, with %s on %s",
			svc.Name, sizeOfService(svc.Name, reports), cmp.Or(strings.Join(st.NamesOf(holders), ", "), "all members"))
		if silent := slices.DeleteFunc(holders, func(id ring.NodeID) bool { return reports[id] != nil }); len(silent) > 0 {
			text += fmt.Sprintf(" (not counted, and deleted when they are back: the records on %s)", strings.Join(st.NamesOf(silent), ", "))
		}
		lost = append(lost, text+fmt.Sprintf(unfinishedWork, svc.Name))
	}
	return lost
}

// sizeOfService adds up the largest reported copy of each partition.
func sizeOfService(name string, reports map[ring.NodeID]nodeSizes) string {
	largest := make(map[ring.Partition]host.SlotSize)
	for _, report := range reports {
		for p, size := range report[name] {
			if size.Records > largest[p].Records {
				largest[p] = size
			}
		}
	}
	var sum host.SlotSize
	for _, size := range largest {
		sum.Records += size.Records
		sum.Bytes += size.Bytes
	}
	return fmt.Sprintf("all copies of about %d records (%d bytes)", sum.Records, sum.Bytes)
}
