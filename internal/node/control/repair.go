package control

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node/view"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
)

// repairRequest is the JSON body of OpRepair.
type repairRequest struct {
	ID         string           `json:"id"`
	Partitions []ring.Partition `json:"partitions"`
	Of         int              `json:"of,omitempty"` // the size of the asker's ring; older nodes do not say
}

// Repair starts a full comparison of the replicas of the requested partitions. The first live
// replica of each partition drives it.
func (ctl *Control) Repair(ctx context.Context, req admin.RepairRequest) (admin.RepairStarted, error) {
	c, err := ctl.node.Cluster()
	if err == nil {
		c, err = c.AwaitSwitch(ctx)
	}
	if err != nil {
		return admin.RepairStarted{}, err
	}
	r := c.Meta.Ring()
	asked, err := repairScope(c, r, &req)
	if err != nil {
		return admin.RepairStarted{}, err
	}
	if err := c.CheckAllRun("a repair"); err != nil {
		return admin.RepairStarted{}, err
	}
	started := admin.RepairStarted{ID: system.RequestIDs.Hex(8)}
	shares := make(map[ring.NodeID][]ring.Partition)
	for _, p := range asked {
		if node := r.FirstUp(p, c.Live.Up); node != "" {
			shares[node] = append(shares[node], p)
			continue
		}
		started.Skipped = append(started.Skipped, int(p))
	}
	for _, node := range slices.Sorted(maps.Keys(shares)) {
		if err := askRepair(ctx, c, node, repairRequest{started.ID, shares[node], r.Q()}); err != nil {
			c.Log.Warn("repair not begun", "peer", node, "err", err)
			for _, p := range shares[node] {
				started.Skipped = append(started.Skipped, int(p))
			}
			continue
		}
		started.Partitions += len(shares[node])
		started.Nodes = append(started.Nodes, c.Name(node))
	}
	if started.Partitions == 0 {
		return started, wire.Errorf(wire.Unavailable, "none of the partitions' replicas can be reached: see ringcore cluster members, and try again when they are up")
	}
	return started, nil
}

// repairScope is the partitions of r that a request is about.
func repairScope(c *view.Cluster, r *ring.Ring, req *admin.RepairRequest) ([]ring.Partition, error) {
	var node ring.NodeID
	switch {
	case req.Partition != nil && req.Node != "":
		return nil, wire.Errorf(wire.BadRequest, "a partition and a node: ask for one of them, or for neither to repair all partitions")
	case req.Partition != nil && (*req.Partition < 0 || *req.Partition >= r.Q()):
		return nil, wire.Errorf(wire.BadRequest, "there is no partition %d: they are 0 to %d", *req.Partition, r.Q()-1)
	case req.Partition != nil:
		return []ring.Partition{ring.Partition(*req.Partition)}, nil
	case req.Node != "":
		m, err := c.Member(req.Node)
		if err != nil || m.Gone() {
			return nil, c.NoMember(wire.BadRequest, req.Node)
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

func askRepair(ctx context.Context, c *view.Cluster, node ring.NodeID, ask repairRequest) error {
	if node == c.Self.ID {
		return beginRepair(ctx, c, ask)
	}
	body, err := json.Marshal(ask)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, c.Trips.Wait(2*time.Second, roundtrip.Call))
	defer cancel()
	_, err = c.Peers.Call(ctx, node, wire.Header{Op: wire.OpRepair}, body)
	return err
}

// ServeRepair answers OpRepair.
func ServeRepair(ctx context.Context, c *view.Cluster, body []byte) error {
	var ask repairRequest
	if err := json.Unmarshal(body, &ask); err != nil {
		return wire.Errorf(wire.BadRequest, "%v", err)
	}
	return beginRepair(ctx, c, ask)
}

// beginRepair starts this node's share of a repair. If the ring has been resized since, that is the partitions' children.
func beginRepair(ctx context.Context, c *view.Cluster, ask repairRequest) error {
	c, err := c.AwaitSwitch(ctx)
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
