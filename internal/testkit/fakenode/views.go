package fakenode

import (
	"context"
	"slices"

	"github.com/ringcore/ringcore/admin"
)

// Name is n1.
func (n *Node) Name() string { return "n1" }

// Ring returns State.Ring.
func (n *Node) Ring(context.Context) (admin.RingView, error) {
	s := n.current()
	return s.Ring, s.Err
}

// Members returns State.Members.
func (n *Node) Members(context.Context) ([]admin.MemberView, error) {
	s := n.current()
	return slices.Clone(s.Members), s.Err
}

// Transfers returns State.Transfers.
func (n *Node) Transfers(context.Context) (admin.TransfersView, error) {
	s := n.current()
	return s.Transfers, s.Err
}

// Repairs returns State.Repairs.
func (n *Node) Repairs(context.Context) (admin.RepairsView, error) {
	s := n.current()
	return s.Repairs, s.Err
}

// Capabilities returns State.Capabilities.
func (n *Node) Capabilities(context.Context) ([]admin.CapabilityView, error) {
	s := n.current()
	return slices.Clone(s.Capabilities), s.Err
}

// Services returns State.Services.
func (n *Node) Services(context.Context) ([]admin.ServiceView, error) {
	s := n.current()
	return slices.Clone(s.Services), s.Err
}

// Status completes State.Status with the ring, the members and the transfers.
func (n *Node) Status(context.Context) (admin.StatusView, error) {
	s := n.current()
	v := s.Status
	v.ClusterID = s.Ring.ClusterID
	v.Epoch = s.Ring.Epoch
	v.Partitions = s.Ring.Partitions
	v.Replicas = s.Ring.Replicas
	v.Members = slices.Clone(s.Members)
	v.Transfers = s.Transfers
	return v, s.Err
}

// Preflist returns the first entries of State.Preflist.
func (n *Node) Preflist(_ context.Context, bucket string, key []byte, length int) ([]admin.PreflistEntry, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.asked.Preflist = PreflistQuery{bucket, string(key), length}
	list := slices.Clone(n.state.Preflist)
	if length > 0 && length < len(list) {
		list = list[:length]
	}
	return list, n.state.Err
}

// Explain returns State.Explain, with the bucket and the key.
func (n *Node) Explain(_ context.Context, bucket string, key []byte) (admin.ExplainView, error) {
	s := n.current()
	v := s.Explain
	v.Bucket = bucket
	v.Key = string(key)
	return v, s.Err
}

// Load counts the call, and asks State.Load.
func (n *Node) Load(context.Context) (admin.LoadView, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.looks++
	return n.state.Load(n.looks), n.state.Err
}

// Vnodes asks State.Vnodes, whatever q selects.
func (n *Node) Vnodes(_ context.Context, q admin.VnodesQuery) (admin.VnodesView, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.asked.Vnodes = q
	return n.state.Vnodes(n.looks), n.state.Err
}

// Ready has one check, which fails with State.NotReady.
func (n *Node) Ready() (bool, []admin.Check) {
	if n.current().NotReady {
		return false, []admin.Check{{Name: "ring", Detail: "the join has not committed"}}
	}
	return true, []admin.Check{{Name: "ring", OK: true}}
}

// Metrics returns State.Metrics.
func (n *Node) Metrics() []admin.Metric {
	return slices.Clone(n.current().Metrics)
}

// Events subscribes to what a test publishes.
func (n *Node) Events(ctx context.Context) <-chan admin.Event {
	return n.Subscribe(ctx)
}

// Logs follows Log.
func (n *Node) Logs(ctx context.Context, since uint64) ([]admin.LogEntry, <-chan admin.LogEntry) {
	return n.Log.Follow(ctx, since)
}
