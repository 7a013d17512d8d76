package view

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
)

// Join joins another cluster now, or stages the join in that cluster's plan.
func (v *View) Join(ctx context.Context, req admin.JoinRequest) error {
	if req.Commit {
		return v.node.Join(ctx, req.Seed, req.Discard)
	}
	return v.node.StageJoin(ctx, req.Seed, req.Discard)
}

// Change stages a change, or commits it at once.
func (v *View) Change(ctx context.Context, req admin.ChangeRequest) (string, error) {
	c, err := v.node.Serving()
	if err != nil {
		return "", err
	}
	change, err := c.changeOf(ctx, &req)
	if err != nil {
		return "", err
	}
	if req.Commit && !req.AcceptLoss {
		if err := c.refuseLoss(ctx, c.Meta.State(), []metadata.Change{change}); err != nil {
			return "", err
		}
	}
	cmd := metadata.Stage(change)
	switch {
	case req.Commit && change.Kind == metadata.ChangeLeave:
		cmd = metadata.Leave(change.Node) // idempotent
	case req.Commit:
		cmd = metadata.Make(change)
	}
	if err := c.Meta.Propose(ctx, cmd); err != nil {
		return "", err
	}
	return c.planHash(c.Meta.State()), nil
}

// changeOf converts req to a change. It checks what the metadata cannot: the reachability of
// members and the requirements of services.
func (c *Cluster) changeOf(ctx context.Context, req *admin.ChangeRequest) (metadata.Change, error) {
	if req.Kind == string(metadata.ChangeRemoveService) {
		change := metadata.Change{Kind: metadata.ChangeRemoveService, Service: req.Service}
		return change, c.checkService(ctx, change)
	}
	if req.Partitions != nil {
		change := metadata.Change{Kind: metadata.ChangePartitions, Number: *req.Partitions}
		return change, c.checkResize(ctx, change)
	}
	if req.Replicas != nil && req.Service != "" {
		return c.serviceChange(ctx, req.Service, *req.Replicas)
	}
	if req.Replicas != nil {
		if err := c.Vnodes.CheckReplicas(*req.Replicas); err != nil {
			return metadata.Change{}, wire.Errorf(wire.Refused, "%d replicas: %v", *req.Replicas, err)
		}
		return metadata.Change{Kind: metadata.ChangeReplicas, Number: *req.Replicas}, nil
	}
	m, err := c.member(cmp.Or(req.Old, req.Node))
	if err != nil {
		return metadata.Change{}, err
	}
	change := metadata.Change{Kind: metadata.ChangeKind(req.Kind), Node: m.ID}
	if req.Stopped != nil {
		change.Stopped = *req.Stopped
	} else {
		change.Stopped = change.Forces() && !c.Live.Up(m.ID) && !c.Live.Seen(m.ID)
	}
	switch {
	case req.Weight != nil:
		change.Kind, change.Number = metadata.ChangeWeight, *req.Weight
	case req.Zone != nil:
		change.Kind, change.Zone = metadata.ChangeZone, *req.Zone
	case req.New != "":
		successor, err := c.member(req.New)
		if err != nil {
			return metadata.Change{}, err
		}
		change.New = successor.ID
	}
	return c.checkReachability(ctx, change, &m)
}

// Answers probes a member. Cached liveness may be stale, especially without recent traffic.
func (c *Cluster) Answers(ctx context.Context, id ring.NodeID) bool {
	if id == c.Self.ID {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	_, err := c.Peers.Call(ctx, id, wire.Header{Op: wire.OpProgress}, nil)
	return err == nil
}

// checkReachability validates a change against whether its member m answers. Replacing a member
// that is declared stopped becomes a force-replace.
func (c *Cluster) checkReachability(ctx context.Context, change metadata.Change, m *metadata.Member) (metadata.Change, error) {
	switch change.Kind {
	case metadata.ChangeDown, metadata.ChangeForceRemove, metadata.ChangeForceReplace, metadata.ChangeReplace:
		up := c.Answers(ctx, m.ID)
		switch running, _ := c.Live.OneWay(); {
		case !up && slices.Contains(running, m.ID):
			return change, wire.Errorf(wire.Refused, "%s cannot be reached, but it runs and connects to this node: repair the network, or stop it first", m.Name)
		case up && change.Kind == metadata.ChangeDown:
			return change, wire.Errorf(wire.Refused, "%s answers, so it is not down: stop it first, or let it leave", m.Name)
		case up && change.Kind != metadata.ChangeReplace:
			return change, wire.Errorf(wire.Refused, "%s answers: let it leave, or be replaced, so that it hands over what it has; or stop it first", m.Name)
		case !up && change.Kind == metadata.ChangeReplace && !change.Stopped:
			return change, wire.Errorf(wire.Refused, "%s cannot be reached and cannot hand over: start it; or, if it is lost, say that it is stopped and stays so (--stopped): "+
				"then what it had is rebuilt from the other replicas, as by force-replace", m.Name)
		case !up && change.Kind == metadata.ChangeReplace:
			change.Kind = metadata.ChangeForceReplace
		}
	}
	change.Stopped = change.Stopped && change.Forces()
	return change, nil
}

// Drain announces that this node is about to stop, or withdraws that.
func (v *View) Drain(ctx context.Context, on bool) error {
	c, err := v.node.Serving()
	if err != nil {
		return err
	}
	if err := c.Meta.Drain(ctx, on); err != nil || !on {
		return err
	}
	return c.awaitHandOver(ctx)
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

// refuseLoss rejects changes that would lose data. It is called unless the operator has accepted
// the loss.
func (c *Cluster) refuseLoss(ctx context.Context, st *metadata.State, changes []metadata.Change) error {
	var forced []string
	for i := range changes {
		if changes[i].Kind == metadata.ChangeRemoveService {
			return wire.Errorf(wire.DataLoss, "%s", strings.Join(c.removalLosses(c.Known(), changes, c.askSizes(ctx)), "; "))
		}
		if changes[i].Forces() {
			forced = append(forced, changes[i].Words(c.name))
		}
	}
	if len(forced) == 0 {
		return nil
	}
	lost, _ := metadata.Losses(st, changes, metadata.Facts{Services: c.replicas(), Lacks: c.incompleteCopies(ctx)})
	if len(lost) == 0 {
		return nil
	}
	return wire.Errorf(wire.DataLoss, "%s: %s", strings.Join(forced, ", "), strings.Join(lost, "; "))
}
