package exact

import (
	"slices"
	"time"

	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/consensus"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
)

// GroupStatus describes this node's replica of an exact partition.
type GroupStatus struct {
	Service   string         `json:"service"`
	Partition ring.Partition `json:"partition"`
	Leader    ring.NodeID    `json:"leader,omitempty"` // empty if unknown
	Leads     bool           `json:"leads,omitempty"`
	Term      uint64         `json:"term"`
	Last      uint64         `json:"last"` // Last, Commit and Applied are indexes in the log
	Commit    uint64         `json:"commit"`
	Applied   uint64         `json:"applied"`
	Lease     time.Duration  `json:"lease,omitempty"`     // the remaining time of the lease, if this replica leads
	Lost      bool           `json:"lost,omitempty"`      // its log was lost, and it has not recovered yet
	Restoring bool           `json:"restoring,omitempty"` // it needs a snapshot
}

// GroupCounts counts the events of all the node's replicated logs since it started.
type GroupCounts struct {
	Elections   int64 `json:"elections"`    // elections that this node has won
	HandOvers   int64 `json:"hand_overs"`   // transfers of leadership that it has begun
	Snapshots   int64 `json:"snapshots"`    // snapshots that it has restored
	Scans       int64 `json:"scans"`        // snapshots that it has sent by scanning a whole partition
	Repeated    int64 `json:"repeated"`     // retried commands answered with their remembered reply
	LeaseMisses int64 `json:"lease_misses"` // reads that had no valid lease, and had to ask a majority
}

// Statuses describes the replicas of exact partitions that were used since the start.
func (gs *Groups) Statuses() (all []GroupStatus, counts GroupCounts) {
	for _, g := range gs.all() {
		if s, ok := g.status(); ok {
			all = append(all, s)
		}
	}
	c := &gs.counts
	return all, GroupCounts{c.elections.Load(), c.handOvers.Load(), c.snapshots.Load(), c.scans.Load(), c.repeated.Load(), c.leaseMisses.Load()}
}

// Unelected lists the partitions that have elected no leader since their voters were changed by force, and that have a
// voter which is down.
func (gs *Groups) Unelected() (all []ring.Partition) {
	for _, g := range gs.all() {
		g.mu.Lock()
		c := g.core.Config()
		if up, _ := g.reachable(); up < c.Voters() && g.core.Hard().Settled < c.Forced && g.core.Leader() == consensus.None {
			all = append(all, g.v.ID.Partition)
		}
		g.mu.Unlock()
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// FullDisks lists the nodes whose full disks make a leader on this node refuse writes.
func (gs *Groups) FullDisks() (all []ring.NodeID) {
	for _, g := range gs.all() {
		g.mu.Lock()
		if g.core.Leads() && g.majorityLacksRoom() != "" {
			full, _ := g.fullDisks(refusalLasts)
			all = append(all, full...)
		}
		g.mu.Unlock()
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// StatusOf returns the status of v's replica; nil if v is no member of a consensus group.
func StatusOf(v *slot.Vnode) *GroupStatus {
	if g := groupOf(v); g != nil {
		if s, member := g.status(); member {
			return &s
		}
	}
	return nil
}

func (g *group) status() (s GroupStatus, member bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	s = GroupStatus{
		Service: g.v.Service.Name, Partition: g.v.ID.Partition, Term: g.core.Hard().Term, Leads: g.core.Leads(),
		Last: g.core.Last().Index, Commit: g.view.commit, Applied: g.view.applied,
		Lost: g.core.Hard().Memory != consensus.Intact, Restoring: g.core.NeedsSnapshot(),
	}
	if i := g.core.Leader(); i != consensus.None {
		s.Leader = g.core.Config().Members[i].Node
	}
	if now := g.uptime(); g.core.Ready() && !g.Config.NoLeases {
		s.Lease = max(min(g.core.Confirmed(), now)+consensus.SafeLease-now, 0)
	}
	return s, g.core.Self() != consensus.None
}

// Followed returns the leader that this node's replica of p follows; "" if it leads or knows none.
func (gs *Groups) Followed(svc *service.Service, p ring.Partition) ring.NodeID {
	g := groupOf(gs.slots.Get(svc, p))
	if g == nil {
		return ""
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if i, members := g.view.leader, g.core.Config().Members; i >= 0 && i < len(members) && i != g.core.Self() {
		return members[i].Node
	}
	return ""
}
