package control

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node/view"
	"github.com/ringcore/ringcore/internal/services/resignation"
	"github.com/ringcore/ringcore/internal/services/unknownfields"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// InitCluster creates the cluster that the node is waiting for.
func (ctl *Control) InitCluster(ctx context.Context) (admin.InitView, error) {
	return ctl.node.InitCluster(ctx)
}

// Join joins another cluster now, or stages the join in that cluster's plan.
func (ctl *Control) Join(ctx context.Context, req admin.JoinRequest) error {
	if req.Commit {
		return ctl.node.Join(ctx, req.Seed, req.Discard)
	}
	return ctl.node.StageJoin(ctx, req.Seed, req.Discard)
}

// Change stages a change, or commits it at once.
func (ctl *Control) Change(ctx context.Context, req admin.ChangeRequest) (string, error) {
	c, err := ctl.node.Serving()
	if err != nil {
		return "", err
	}
	if req.LeaderZones != nil {
		if err := setLeaderZones(ctx, c, *req.LeaderZones, req.Commit); err != nil {
			return "", err
		}
		return c.PlanHash(c.Meta.State()), nil
	}
	change, err := changeOf(ctx, c, &req)
	if err != nil {
		return "", err
	}
	switch {
	case !req.Commit:
		err = c.Meta.Propose(ctx, metadata.Stage(change))
	case change.Kind == metadata.ChangeLeave:
		err = c.Meta.Propose(ctx, metadata.Leave(change.Node)) // idempotent
	case change.Forces():
		err = force(ctx, c, change, req.AcceptLoss)
	default:
		err = commit(ctx, c, c.Meta.State(), metadata.Make(change), req.AcceptLoss)
	}
	if err != nil {
		return "", err
	}
	if req.Commit {
		awaitSettings(ctx, c, change)
	}
	return c.PlanHash(c.Meta.State()), nil
}

// awaitSettings waits briefly until the live members know of a committed setting, so that the operator's next write
// follows it on any of them.
func awaitSettings(ctx context.Context, c *view.Cluster, changes ...metadata.Change) {
	if slices.ContainsFunc(changes, func(x metadata.Change) bool { return x.Kind == unknownfields.Name }) {
		c.AwaitEpoch(ctx)
	}
}

// force commits a forced change. Its losses are checked again if the members change meanwhile.
func force(ctx context.Context, c *view.Cluster, change metadata.Change, acceptLoss bool) error {
	if err := c.Confirm(ctx); err != nil { // a leader of an older release ignores the Basis
		return err
	}
	for {
		st := c.Meta.State()
		cmd := metadata.Make(change)
		cmd.Basis = st.Roster
		err := commit(ctx, c, st, cmd, acceptLoss)
		overtaken := errors.Is(err, &wire.Error{Code: wire.Conflict}) && c.Meta.State().Roster != st.Roster
		if !overtaken {
			return err
		}
	}
}

// commit proposes cmd, unless its change loses data in st and that is not accepted.
func commit(ctx context.Context, c *view.Cluster, st *metadata.State, cmd metadata.Command, acceptLoss bool) error {
	if !acceptLoss {
		if err := c.CheckLoss(ctx, st, cmd.Changes); err != nil {
			return err
		}
	}
	return damaging(c, "", mayLoseWrites(st, cmd.Changes, acceptLoss), func() error { return propose(ctx, c, st, cmd.Changes, cmd) })
}

// propose proposes cmd, which makes changes in st. If those depose leaders, their calls of WhileLeading resign first.
func propose(ctx context.Context, c *view.Cluster, st *metadata.State, changes []metadata.Change, cmd metadata.Command) error {
	act := func() error { return c.Meta.Propose(ctx, cmd) }
	deposed := deposedBy(st, changes)
	if len(deposed) == 0 {
		return act()
	}
	return c.Vnodes.AfterResigning(ctx, resignation.Scope{Partitions: deposed}, act)
}

// deposedBy returns the partitions whose leaders may have to step down at once when changes are committed.
func deposedBy(st *metadata.State, changes []metadata.Change) (deposed []ring.Partition) {
	for p, a := range st.Ring.Assignments {
		deposes := func(change metadata.Change) bool {
			switch {
			case change.Forces():
				return slices.ContainsFunc(a.Replicas, func(x ring.Replica) bool { return x.Node == change.Node })
			case change.Kind == metadata.ChangeReplicas: // the others add and drop replicas one by one
				return st.Ring.N == 1
			}
			return change.Kind == metadata.ChangeService
		}
		if slices.ContainsFunc(changes, deposes) {
			deposed = append(deposed, ring.Partition(p))
		}
	}
	return deposed
}

// changeOf converts req to a change. It checks what the metadata cannot: the reachability of
// members and the requirements of services.
func changeOf(ctx context.Context, c *view.Cluster, req *admin.ChangeRequest) (metadata.Change, error) {
	if req.Kind == string(metadata.ChangeRemoveService) {
		change := metadata.Change{Kind: metadata.ChangeRemoveService, Service: req.Service}
		return change, checkService(ctx, c, change)
	}
	if req.UnknownFields != "" {
		return unknownFieldsChange(c, req.Service, req.UnknownFields)
	}
	if req.Partitions != nil {
		change := metadata.Change{Kind: metadata.ChangePartitions, Number: *req.Partitions}
		return change, c.CheckResize(ctx, change)
	}
	if req.Replicas != nil && req.Service != "" {
		return serviceChange(ctx, c, req.Service, *req.Replicas)
	}
	if req.Replicas != nil {
		if err := c.Vnodes.CheckReplicas(*req.Replicas); err != nil {
			return metadata.Change{}, wire.Errorf(wire.Refused, "%d replicas: %v", *req.Replicas, err)
		}
		return metadata.Change{Kind: metadata.ChangeReplicas, Number: *req.Replicas}, nil
	}
	m, err := c.Member(cmp.Or(req.Old, req.Node))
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
		change.Kind = metadata.ChangeWeight
		change.Number = *req.Weight
	case req.Zone != nil:
		change.Kind = metadata.ChangeZone
		change.Zone = *req.Zone
	case req.New != "":
		successor, err := c.Member(req.New)
		if err != nil {
			return metadata.Change{}, err
		}
		change.New = successor.ID
	}
	return checkReachability(ctx, c, change, &m)
}

// checkReachability validates a change against whether its member m answers. Replacing a member
// that is declared stopped becomes a force-replace.
func checkReachability(ctx context.Context, c *view.Cluster, change metadata.Change, m *metadata.Member) (metadata.Change, error) {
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

// serviceChange returns the change that gives a service n replicas. It registers the service first, which
// an upgraded cluster has not done.
func serviceChange(ctx context.Context, c *view.Cluster, name string, n int) (metadata.Change, error) {
	change := metadata.Change{Kind: metadata.ChangeService, Service: name, Number: n}
	svc, known := c.Known().Service(name)
	switch {
	case !known:
		return change, view.NoService(name)
	case name == codec.Service:
		return change, wire.Errorf(wire.Refused, "service %s has as many replicas as the cluster: run ringcore cluster set replicas %d", name, n)
	}
	if err := checkService(ctx, c, change); err != nil {
		return change, err
	}
	return change, c.Meta.Propose(ctx, metadata.Register(map[string]int{name: svc.Replicas}))
}

// unknownFieldsChange returns the change that gives a service a value of the setting unknown-fields.
func unknownFieldsChange(c *view.Cluster, name, value string) (metadata.Change, error) {
	change := metadata.Change{Kind: unknownfields.Name, Service: name, UnknownFields: value}
	_, known := c.Known().Service(name)
	switch {
	case !known:
		return change, view.NoService(name)
	case name == codec.Service:
		return change, wire.Errorf(wire.Refused, "the values of service %s have no fields: name a service of your own", name)
	case c.Meta.Ring().Policy.Role == ring.Standby:
		return change, wire.Errorf(wire.Refused, "a standby takes unknown-fields from its primary: set it there")
	}
	return change, nil
}

// checkService checks what the metadata cannot about a change of a service, when it is staged and when it
// is committed. It accepts all other changes.
func checkService(ctx context.Context, c *view.Cluster, change metadata.Change) error {
	switch change.Kind {
	case metadata.ChangeService:
		const action = "changing a service's replicas"
		return cmp.Or(c.CheckAllRun(action), allAnswer(ctx, c, action))
	case metadata.ChangeRemoveService:
		st := c.Known()
		svc, known := st.Service(change.Service)
		if !known {
			return view.NoService(change.Service)
		}
		if live := slices.DeleteFunc(svc.Running, func(id ring.NodeID) bool { return !c.Answers(ctx, id) }); len(live) > 0 {
			return wire.Errorf(wire.Refused, "service %s is still running on %s, and would be registered again: first restart each node with a program that does not have it",
				svc.Name, strings.Join(st.NamesOf(live), ", "))
		}
	}
	return nil
}

// allAnswer refuses an action unless every member with slots answers.
func allAnswer(ctx context.Context, c *view.Cluster, action string) error {
	for _, id := range c.Meta.Ring().Nodes() {
		if !c.Answers(ctx, id) {
			return wire.Errorf(wire.Refused, "%s needs the data of all members, and %s cannot be reached: start it, or force-remove it if it is lost", action, c.Name(id))
		}
	}
	return nil
}
