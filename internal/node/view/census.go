package view

import (
	"cmp"
	"maps"
	"slices"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host"
)

// census is what a status is made from: the metadata, who is up, and what each node has reported. It holds no part of a
// running node and asks nobody, so its judgements, such as which nodes must not be stopped, can be tested from plain values.
type census struct {
	self     ring.NodeID
	state    *metadata.State
	services []metadata.Service
	up       func(ring.NodeID) bool
	reports  map[ring.NodeID]nodeStatus // of the nodes that have answered, including self
}

// Name returns the name of a member.
func (c *census) Name(id ring.NodeID) string { return c.state.NameOf(id) }

// silent names the live members that have not reported, sorted.
func (c *census) silent() []string { return unanswered(c.state, c.self, c.up, c.reports) }

// replica is a node's copy of a partition.
type replica struct {
	node      ring.NodeID
	partition ring.Partition
}

// unreadable are the replicas that answer no reads of a fully replicated service, though their node is up.
func (c *census) unreadable() map[replica]bool {
	all := make(map[replica]bool)
	replicas := replicaCounts(c.services)
	for id, status := range c.reports {
		for _, x := range status.Slots {
			if x.Added || x.State == host.Behind || cmp.Or(replicas[x.Service], c.state.Ring.N) < c.state.Ring.N {
				continue
			}
			for _, p := range x.Partitions {
				all[replica{id, p}] = true
			}
		}
	}
	return all
}

// availability counts the partitions that lack live replicas.
func (c *census) availability(waits []metadata.Wait) admin.LiveView {
	unreadable := c.unreadable()
	unserved := c.unserved()
	stay := 0
	for i := range c.state.Members {
		if c.state.Members[i].Stays() {
			stay++
		}
	}
	stuck := make(map[ring.Partition]bool)
	for _, w := range waits {
		for _, p := range w.Partitions {
			stuck[p] = true
		}
	}
	due := c.state.Planned != c.state.Roster // a new target is about to be computed
	var all admin.LiveView
	for i := range c.state.Ring.Assignments {
		p := ring.Partition(i)
		a := admin.Alive{Wanted: min(c.state.Wanted(), stay), List: len(c.state.Ring.Assignments[i].Replicas), Moving: (due || c.state.Moves(p)) && !stuck[p]}
		for _, x := range c.state.Ring.Assignments[i].Replicas {
			up := c.up(x.Node)
			if up {
				a.Up++
			}
			if !x.CatchingUp {
				a.Readable++
				if up && !unreadable[replica{x.Node, p}] {
					a.Live++
				}
			}
		}
		all.Count(i, a)
		if unserved[p] && !slices.Contains(all.Minority, i) {
			all.Minority = append(all.Minority, i)
		}
		if all.Short > len(all.ShortPartitions) {
			all.ShortPartitions = append(all.ShortPartitions, i)
		}
		if a.Moving && a.Readable < a.Wanted && a.Live <= ring.Majority(a.Readable) {
			all.Filling++
		}
	}
	return all
}

// addNodes adds the nodes' reports to s, replacing IDs with names.
func (c *census) addNodes(s *admin.StatusView) {
	hints := make(map[ring.NodeID]*admin.HintsView)
	names := namer(c.state) // vnodes know ids only
	for _, node := range slices.Sorted(maps.Keys(c.reports)) {
		name := c.Name(node)
		status := c.reports[node]
		if l := status.Leads; l.Elections > 0 {
			l.Node = name
			s.Leaders = append(s.Leaders, l)
		}
		for _, h := range status.Hints {
			x := hints[h.For]
			if x == nil {
				x = &admin.HintsView{For: c.Name(h.For)}
				hints[h.For] = x
			}
			x.Holders = append(x.Holders, name)
			x.Slots += h.Slots
			x.Records += h.Records
		}
		for _, x := range status.Slots {
			sv := admin.SlotsView{Node: name, Service: x.Service, State: x.State, Reason: names.Replace(x.Reason), Added: x.Added}
			for _, p := range x.Partitions {
				sv.Partitions = append(sv.Partitions, int(p))
			}
			s.Slots = append(s.Slots, sv)
		}
		for _, check := range status.Checks {
			s.Checks = append(s.Checks, admin.NodeCheck{Node: name, Check: check})
		}
	}
	for _, x := range hints {
		slices.Sort(x.Holders)
		s.Hints = append(s.Hints, *x)
	}
	slices.SortFunc(s.Leaders, func(a, b admin.LeaderView) int { return cmp.Compare(a.Node, b.Node) })
	slices.SortFunc(s.Hints, func(a, b admin.HintsView) int { return cmp.Compare(a.For, b.For) })
	slices.SortStableFunc(s.Slots, func(a, b admin.SlotsView) int { return cmp.Compare(a.Node, b.Node) })
	slices.SortStableFunc(s.Checks, func(a, b admin.NodeCheck) int { return cmp.Compare(a.Node, b.Node) })
	s.Silent = c.silent()
	s.Losses = c.lostRecords().Losses
}

// nodeWarnings returns what the nodes report about themselves.
func (c *census) nodeWarnings() (warnings []admin.Finding) {
	for _, node := range slices.Sorted(maps.Keys(c.reports)) {
		status := c.reports[node]
		warnings = append(warnings, status.findings(c.Name(node))...)
	}
	return warnings
}
