package view

import (
	"maps"
	"slices"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
)

// addFailedLeads adds a handler for each service whose Lead fails on a node. They are causes; see admin.StatusView.Assess.
func (c *census) addFailedLeads(s *admin.StatusView) {
	for _, svc := range c.services {
		c.addFailedLeadsOf(svc, s)
	}
}

func (c *census) addFailedLeadsOf(svc metadata.Service, s *admin.StatusView) {
	failed := make(map[ring.NodeID][]ring.Partition)
	due := make(map[ring.NodeID][]ring.Partition)
	for id, status := range c.reports {
		for _, f := range status.FailedLeads {
			if f.Service == svc.Name {
				failed[id] = f.Partitions
				due[id] = f.Due
			}
		}
	}
	if len(failed) == 0 {
		return
	}
	lost := c.lost(svc.Name)
	someoneCanLead := func(p ring.Partition) bool {
		return slices.ContainsFunc(c.state.Ring.Voters(p, svc.Replicas), func(id ring.NodeID) bool {
			return c.up(id) && !slices.Contains(svc.Missing, id) && !lost[replica{id, p}] && !slices.Contains(failed[id], p)
		})
	}
	for _, id := range slices.Sorted(maps.Keys(failed)) {
		state, partitions := "unserved", slices.DeleteFunc(slices.Clone(failed[id]), someoneCanLead)
		if len(partitions) == 0 {
			state, partitions = "failing", due[id]
		}
		if len(partitions) > 0 {
			s.Handlers = append(s.Handlers, admin.HandlerView{
				Node: c.Name(id), Service: svc.Name, Partition: int(partitions[0]), Partitions: len(partitions),
				Kind: "hook", Method: "Lead", State: state,
			})
		}
	}
}
