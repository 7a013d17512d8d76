package view

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host"
)

// repairRequest is the JSON body of OpRepair.
type repairRequest struct {
	ID         string           `json:"id"`
	Partitions []ring.Partition `json:"partitions"`
	Of         int              `json:"of,omitempty"` // the size of the asker's ring; older nodes do not say
}

// Repair starts a full comparison of the replicas of the requested partitions. The first live
// replica of each partition drives it.
func (v *View) Repair(ctx context.Context, req admin.RepairRequest) (admin.RepairStarted, error) {
	c, err := v.node.Cluster()
	if err == nil {
		c, err = c.awaitSwitch(ctx)
	}
	if err != nil {
		return admin.RepairStarted{}, err
	}
	r := c.Meta.Ring()
	asked, err := c.repairScope(r, &req)
	if err != nil {
		return admin.RepairStarted{}, err
	}
	if err := c.allRun("a repair"); err != nil {
		return admin.RepairStarted{}, err
	}
	started := admin.RepairStarted{ID: fmt.Sprintf("%016x", rand.Uint64())}
	shares := make(map[ring.NodeID][]ring.Partition)
	for _, p := range asked {
		if node := r.FirstUp(p, c.Live.Up); node != "" {
			shares[node] = append(shares[node], p)
			continue
		}
		started.Skipped = append(started.Skipped, int(p))
	}
	for _, node := range slices.Sorted(maps.Keys(shares)) {
		if err := c.askRepair(ctx, node, repairRequest{started.ID, shares[node], r.Q()}); err != nil {
			c.Log.Warn("repair not begun", "peer", node, "err", err)
			for _, p := range shares[node] {
				started.Skipped = append(started.Skipped, int(p))
			}
			continue
		}
		started.Partitions += len(shares[node])
		started.Nodes = append(started.Nodes, c.name(node))
	}
	if started.Partitions == 0 {
		return started, wire.Errorf(wire.Unavailable, "none of the partitions' replicas can be reached: see ringcore cluster members, and try again when they are up")
	}
	return started, nil
}

// repairScope is the partitions of r that a request is about.
func (c *Cluster) repairScope(r *ring.Ring, req *admin.RepairRequest) ([]ring.Partition, error) {
	var node ring.NodeID
	switch {
	case req.Partition != nil && req.Node != "":
		return nil, wire.Errorf(wire.BadRequest, "a partition and a node: ask for one of them, or for neither to repair all partitions")
	case req.Partition != nil && (*req.Partition < 0 || *req.Partition >= r.Q()):
		return nil, wire.Errorf(wire.BadRequest, "there is no partition %d: they are 0 to %d", *req.Partition, r.Q()-1)
	case req.Partition != nil:
		return []ring.Partition{ring.Partition(*req.Partition)}, nil
	case req.Node != "":
		m, err := c.member(req.Node)
		if err != nil || m.Gone() {
			return nil, c.noMember(wire.BadRequest, req.Node)
		}
		node = m.ID
	}
	var all []ring.Partition
	for p := range r.Assignments {
		if p := ring.Partition(p); node == "" || r.Place(p, node) >= 0 {
			all = append(all, p)
		}
	}
	if len(all) == 0 {
		return nil, wire.Errorf(wire.Refused, "%s has no partitions", req.Node)
	}
	return all, nil
}

func (c *Cluster) askRepair(ctx context.Context, node ring.NodeID, ask repairRequest) error {
	if node == c.Self.ID {
		return c.beginRepair(ctx, ask)
	}
	body, err := json.Marshal(ask)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	_, err = c.Peers.Call(ctx, node, wire.Header{Op: wire.OpRepair}, body)
	return err
}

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
			all.Repairs = append(all.Repairs, c.repairView(&run))
		}
		for _, x := range report.Compared {
			cv := admin.ComparedView{Partition: int(x.Partition), Node: c.name(x.Node), At: x.At}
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

func (c *Cluster) repairView(run *host.RepairRun) admin.RepairView {
	rv := admin.RepairView{
		ID: run.ID, Node: c.name(run.Node), Partitions: len(run.Partitions), Done: run.Done, Failed: run.Failed, Started: run.Started,
		Compared: run.Compared, Sent: run.Sent, Received: run.Received, Errors: run.Errors,
	}
	if !run.Ended.IsZero() {
		rv.Ended = &run.Ended
	}
	for _, node := range run.Unreached {
		rv.Unreached = append(rv.Unreached, c.name(node))
	}
	return rv
}

// serveRepair answers OpRepair.
func (c *Cluster) serveRepair(ctx context.Context, body []byte) error {
	var ask repairRequest
	if err := json.Unmarshal(body, &ask); err != nil {
		return wire.Errorf(wire.BadRequest, "%v", err)
	}
	return c.beginRepair(ctx, ask)
}

// beginRepair starts this node's share of a repair. If the ring has been resized since, that is the partitions' children.
func (c *Cluster) beginRepair(ctx context.Context, ask repairRequest) error {
	c, err := c.awaitSwitch(ctx)
	if err != nil {
		return err
	}
	var share []ring.Partition
	q := c.Vnodes.Ring().Q()
	of := cmp.Or(ask.Of, q)
	for _, p := range ask.Partitions {
		if int(p) >= of || of > q {
			return wire.Errorf(wire.BadRequest, "there is no partition %d of %d", p, of)
		}
		share = append(share, p.Children(of, q)...)
	}
	c.Vnodes.Repair(ask.ID, share)
	return nil
}
