package fakenode

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
)

// planHash is the hash of every plan.
const planHash = "5a5a"

// Join refuses the seed 127.0.0.1:1.
func (n *Node) Join(_ context.Context, req admin.JoinRequest) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.asked.Joins = append(n.asked.Joins, req)
	if req.Seed == "127.0.0.1:1" {
		return wire.Errorf(wire.Refused, "this node holds data")
	}
	return n.state.Err
}

// Change stages a change. It refuses an unknown member, and to force one out that may run.
func (n *Node) Change(_ context.Context, req admin.ChangeRequest) (string, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.asked.Changes = append(n.asked.Changes, req)
	name := cmp.Or(req.Node, req.Old)
	known := slices.ContainsFunc(n.state.Members, func(m admin.MemberView) bool { return m.Name == name })
	switch {
	case name != "" && !known:
		return "", wire.Errorf(wire.NotFound, "there is no member %s", name)
	case req.Kind == "force-remove" && (req.Stopped == nil || !*req.Stopped):
		return "", wire.Errorf(wire.Refused, "say that it is stopped")
	case !req.Commit:
		n.staged = append(n.staged, admin.PlanChange{Kind: req.Kind, Node: name, New: req.New, About: req.Kind + " " + name})
	}
	return planHash, n.state.Err
}

// Plan returns State.Plan or State.StagedPlan.
func (n *Node) Plan(context.Context) (admin.PlanView, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if len(n.staged) == 0 {
		return n.state.Plan, n.state.Err
	}
	plan := n.state.StagedPlan
	plan.Plan = planHash
	plan.Changes = slices.Clone(n.staged)
	return plan, n.state.Err
}

// CommitPlan forgets the staged changes, if the hash is theirs.
func (n *Node) CommitPlan(_ context.Context, hash string) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.asked.Commits = append(n.asked.Commits, hash)
	if hash != planHash {
		return wire.Errorf(wire.Conflict, "the plan has changed")
	}
	n.staged = nil
	return n.state.Err
}

// ClearPlan forgets the staged changes.
func (n *Node) ClearPlan(context.Context) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.asked.Cleared = true
	n.staged = nil
	return n.state.Err
}

// Drain sets State.NotReady.
func (n *Node) Drain(_ context.Context, on bool) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.state.Err == nil {
		n.state.NotReady = on
	}
	return n.state.Err
}

// Repair answers from State.Started. It refuses a partition that the ring lacks.
func (n *Node) Repair(_ context.Context, req admin.RepairRequest) (admin.RepairStarted, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.asked.Repairs = append(n.asked.Repairs, req)
	if last := n.state.Ring.Partitions - 1; req.Partition != nil && *req.Partition > last {
		return admin.RepairStarted{}, wire.Errorf(wire.BadRequest, "there is no partition %d: they are 0 to %d", *req.Partition, last)
	}
	started, ok := n.state.Started[req.Node]
	if !ok {
		started = n.state.Started[""]
	}
	return started, n.state.Err
}

// SetLimits answers as if it had set the limits. It refuses a rate below 1000 bytes.
func (n *Node) SetLimits(_ context.Context, req admin.LimitsRequest) (admin.LimitsView, error) {
	if req.BytesOut > 0 && req.BytesOut < 1000 {
		return admin.LimitsView{}, wire.Errorf(wire.BadRequest, "%d bytes in a second: give more", req.BytesOut)
	}
	s := n.current()
	v := s.Transfers.Limits
	if req.Node == "" {
		v.Limits = req.Limits
	} else {
		v.Nodes = map[string]admin.Limits{req.Node: req.Limits}
	}
	return v, s.Err
}

// AbortTransfer refuses a transfer that is not active.
func (n *Node) AbortTransfer(_ context.Context, req admin.AbortRequest) error {
	s := n.current()
	if !slices.ContainsFunc(s.Transfers.Active, func(t admin.TransferView) bool { return t.Session == req.Session }) {
		return wire.Errorf(wire.NotFound, "transfer %s is not under way", req.Session)
	}
	return s.Err
}

// Buckets lists the buckets that were set.
func (n *Node) Buckets(context.Context) ([]admin.BucketView, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	var list []admin.BucketView
	for _, name := range slices.Sorted(maps.Keys(n.buckets)) {
		list = append(list, admin.BucketView{Bucket: name, BucketProps: n.buckets[name]})
	}
	return list, n.state.Err
}

// Bucket returns the properties that were set.
func (n *Node) Bucket(_ context.Context, name string) (wire.BucketProps, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.buckets[name], n.state.Err
}

// SetBucket changes properties.
func (n *Node) SetBucket(_ context.Context, name string, change wire.BucketChange) (wire.BucketProps, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.buckets[name] = n.buckets[name].With(&change)
	return n.buckets[name], n.state.Err
}
