package view

import (
	"cmp"
	"maps"
	"slices"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// needed lists, by name, the nodes whose stop would end a majority.
func (c *census) needed() []admin.NeededView {
	views := make(map[ring.NodeID]*admin.NeededView)
	of := func(id ring.NodeID) *admin.NeededView {
		if views[id] == nil {
			views[id] = &admin.NeededView{Node: c.Name(id)}
		}
		return views[id]
	}
	var silent []ring.NodeID // they may have died a moment ago
	for _, id := range c.state.Others(c.self) {
		if _, reported := c.reports[id]; !reported {
			silent = append(silent, id)
		}
	}
	counted := make(map[replica]bool)
	for _, svc := range c.services {
		unfit := incomplete(c.reports, svc.Name)
		for p := range ring.Partition(c.state.Ring.Q()) {
			for _, id := range c.decisive(c.state.Ring.Voters(p, svc.Replicas), svc.Missing, slices.Concat(unfit[p], silent)) {
				v := of(id)
				if !slices.Contains(v.Services, svc.Name) {
					v.Services = append(v.Services, svc.Name)
				}
				if !counted[replica{id, p}] {
					counted[replica{id, p}] = true
					v.Partitions++
				}
			}
		}
	}
	var raft []ring.NodeID
	for _, m := range c.state.Members {
		if m.Voter {
			raft = append(raft, m.ID)
		}
	}
	for _, id := range c.decisive(raft, c.withoutRaftLog(), silent) {
		of(id).Voter = true
	}
	var all []admin.NeededView
	for _, v := range views {
		all = append(all, *v)
	}
	slices.SortFunc(all, func(a, b admin.NeededView) int { return cmp.Compare(a.Node, b.Node) })
	return all
}

// withoutRaftLog returns the nodes that run, but cannot vote in raft.
func (c *census) withoutRaftLog() (ids []ring.NodeID) {
	for id, status := range c.reports {
		if slices.ContainsFunc(status.Checks, func(x admin.Check) bool { return x.Name == raftCheck }) {
			ids = append(ids, id)
		}
	}
	return ids
}

// incomplete returns, by partition, the nodes whose replica of a service lacks records or log entries.
func incomplete(nodes map[ring.NodeID]nodeStatus, service string) map[ring.Partition][]ring.NodeID {
	all := make(map[ring.Partition][]ring.NodeID)
	for id, status := range nodes {
		for _, x := range status.Slots {
			if x.Service == service && (x.Lacks() || x.State == host.Behind) {
				for _, p := range x.Partitions {
					all[p] = append(all[p], id)
				}
			}
		}
	}
	return all
}

// decisive returns those of the voters without which their live majority would end. Those in missing do
// not run the service, and count as down. Those in unfit lack data or are silent, and cannot stand in for another.
func (c *census) decisive(voters, missing, unfit []ring.NodeID) []ring.NodeID {
	need := ring.Majority(len(voters))
	live := slices.DeleteFunc(voters, func(id ring.NodeID) bool { return !c.up(id) || slices.Contains(missing, id) })
	if len(live) < need {
		return nil
	}
	staying := slices.DeleteFunc(slices.Clone(live), func(id ring.NodeID) bool { return c.state.Draining(id) || slices.Contains(unfit, id) })
	return slices.DeleteFunc(live, func(id ring.NodeID) bool {
		return len(staying) > need || len(staying) == need && !slices.Contains(staying, id)
	})
}

// unserved returns the partitions in which some service has no majority although the replica list may have one:
// the service has fewer replicas, whose nodes are down or have lost their records, or its election after a forced change
// waits for a node that is down, or it waits for an operator to accept a loss.
func (c *census) unserved() map[ring.Partition]bool {
	all := make(map[ring.Partition]bool)
	for _, status := range c.reports {
		for _, p := range status.Unelected {
			all[p] = true
		}
		for _, x := range status.Losses {
			all[x.Partition] = true
		}
	}
	for service, n := range replicaCounts(c.services) {
		lost := c.lost(service)
		for p := range ring.Partition(c.state.Ring.Q()) {
			voters := c.state.Ring.Voters(p, n)
			need := ring.Majority(len(voters))
			if len(slices.DeleteFunc(voters, func(id ring.NodeID) bool { return !c.up(id) || lost[replica{id, p}] })) < need {
				all[p] = true
			}
		}
	}
	return all
}

// lost returns the replicas of a service whose records are damaged or missing.
func (c *census) lost(service string) map[replica]bool {
	all := make(map[replica]bool)
	for id, status := range c.reports {
		for _, x := range status.Slots {
			if x.Service == service && x.IsLost() {
				for _, p := range x.Partitions {
					all[replica{id, p}] = true
				}
			}
		}
	}
	return all
}

// pairWarning is shown for a cluster that may be whole, and still cannot spare a node.
const pairWarning = "with two replicas, a majority needs both: stopping any node ends it, and requests then fail; that is avoided with three replicas on three nodes"

// oneWayLinks lists the links that either end reports as one-way.
func (c *census) oneWayLinks() (all []admin.CutView) {
	for id, status := range c.reports {
		for _, other := range status.OnlyFrom {
			all = append(all, admin.CutView{From: c.Name(id), To: c.Name(other)})
		}
		for _, other := range status.OnlyTo {
			all = append(all, admin.CutView{From: c.Name(other), To: c.Name(id)})
		}
	}
	slices.SortFunc(all, func(a, b admin.CutView) int { return cmp.Or(cmp.Compare(a.From, b.From), cmp.Compare(a.To, b.To)) })
	return slices.Compact(all)
}

// ownLeads sums up the groups that this node leads.
func (c *Cluster) ownLeads(groups []host.GroupStatus, counts host.GroupCounts) admin.LeaderView {
	l := admin.LeaderView{Elections: counts.Elections, HandOvers: counts.HandOvers}
	st, replicas := c.Meta.State(), replicaCounts(c.Known().Services())
	for _, g := range groups {
		if !g.Leads {
			continue
		}
		l.Partitions++
		l.Term = max(l.Term, g.Term)
		if g.Lease > 0 {
			l.Leased++
		}
		if !c.isPreferredLeader(st, g.Partition, cmp.Or(replicas[g.Service], st.Ring.N)) {
			l.FailedOver++
		}
	}
	return l
}

// idlePartitions counts, for each service, the exact partitions that have a majority and that nobody leads.
// It is 0 if a node has not said what it leads.
func (c *Cluster) idlePartitions(s *admin.StatusView) (idle int) {
	if len(s.Silent) > 0 {
		return 0
	}
	policy := &c.Meta.Ring().Policy
	exactBuckets := policy.Default.Exact || slices.ContainsFunc(slices.Collect(maps.Values(policy.Buckets)), func(m ring.Mode) bool { return m.Exact })
	for _, svc := range c.Vnodes.Services() {
		if svc.Exact != nil && svc.N > 1 && (svc.Name != codec.Service || exactBuckets) {
			idle += s.Partitions - len(s.Live.Minority)
		}
	}
	for _, l := range s.Leaders {
		idle -= l.Partitions
	}
	return max(idle, 0)
}

func consensusView(g *host.GroupStatus) *admin.ConsensusView {
	if g == nil {
		return nil
	}
	v := &admin.ConsensusView{Role: "follower", Term: g.Term, Last: g.Last, Commit: g.Commit, Applied: g.Applied, LeaseMS: g.Lease.Milliseconds()}
	switch {
	case g.Leads:
		v.Role = "leader"
	case g.Restoring:
		v.Role = "restoring"
	case g.Lost:
		v.Role = "recovering"
	}
	return v
}

// leaderOf names the node that leads in the latest term; a deposed one may not know yet.
func leaderOf(copies []admin.CopyView) (node string) {
	var term uint64
	for _, x := range copies {
		if g := x.Consensus; g != nil && g.Role == "leader" && g.Term > term {
			node = x.Node
			term = g.Term
		}
	}
	return node
}

// exactMetrics describe this node's replicas of exact partitions.
func (c *Cluster) exactMetrics() []admin.Metric {
	groups, counts := c.Vnodes.Groups()
	leads := c.ownLeads(groups, counts)
	var term, uncommitted uint64
	var behind float64
	for _, g := range groups {
		term = max(term, g.Term)
		uncommitted += g.Last - min(g.Commit, g.Last)
		behind += oneIf(g.Lost || g.Restoring)
	}
	return []admin.Metric{
		gauge("exact_replicas", "Replicas of exact partitions that are in use on this node.", float64(len(groups))),
		gauge("exact_replicas_behind", "Replicas that have lost their log or need a snapshot.", behind),
		gauge("exact_leaders", "Partitions that this node leads.", float64(leads.Partitions)),
		gauge("exact_leaders_failed_over", "Partitions that this node leads in place of their first replica.", float64(leads.FailedOver)),
		gauge("exact_leases", "Leases that this node holds. Idle partitions have none.", float64(leads.Leased)),
		gauge("exact_term_max", "Highest term of this node's replicas.", float64(term)),
		gauge("exact_uncommitted_entries", "Log entries that are not known to be committed.", float64(uncommitted)),
		counter("exact_elections_total", "Elections that this node has won.", float64(counts.Elections)),
		counter("exact_hand_overs_total", "Leadership transfers that this node has begun.", float64(counts.HandOvers)),
		counter("exact_lease_misses_total", "Reads that had to ask a majority.", float64(counts.LeaseMisses)),
		counter("exact_repeated_replies_total", "Retried commands that got their first reply again.", float64(counts.Repeated)),
		counter("exact_snapshot_scans_total", "Snapshots for which this node has read a whole partition.", float64(counts.Scans)),
		counter("exact_snapshots_total", "Snapshots that this node has restored.", float64(counts.Snapshots)),
	}
}
