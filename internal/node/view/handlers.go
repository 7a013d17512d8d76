package view

import (
	"fmt"
	"maps"
	"slices"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/services/contain"
	"github.com/ringcore/ringcore/metadata/ring"
)

// handlersShown is how many handlers of a node status names.
const handlersShown = 8

// addHandlers adds the handlers that hang, are abandoned, have ended a process or overload a partition. Those that hang
// are causes; see admin.StatusView.Assess.
func (c *census) addHandlers(s *admin.StatusView) {
	shares := make(map[ring.NodeID][]contain.Share)
	for id := range c.reports {
		shares[id] = c.reports[id].Shares
	}
	inFullGroups := contain.FullGroups(shares)
	for _, id := range slices.Sorted(maps.Keys(c.reports)) {
		shown := make(map[string]int) // by state, so that many of one hide no other
		for _, t := range slices.Concat(c.reports[id].Handlers, inFullGroups[id], c.reports[id].Overloaded) {
			shown[t.State]++
			if shown[t.State] > handlersShown {
				continue
			}
			h := admin.HandlerView{
				Node: c.Name(id), Service: t.Service, Partition: t.Partition, Bucket: t.Bucket, Key: t.Key,
				Kind: t.Kind, Method: t.Method, State: t.State, AgeS: int64(t.Age.Seconds()), PlacesTaken: t.PlacesTaken,
			}
			s.Handlers = append(s.Handlers, h)
			switch t.State {
			case contain.Hanging:
			case contain.Overloaded:
				s.Warn(warningOf(contain.Overloaded, h.Service, h.About()))
			default:
				s.Warn(warningOf("handler", h.Node, h.About()))
			}
		}
	}
}

// addFinishing adds the tasks that a drain or a leave waits for.
func addFinishing(s *admin.StatusView, nodes map[ring.NodeID]nodeStatus) {
	for i := range s.Members {
		m := &s.Members[i]
		tasks := nodes[ring.NodeID(m.ID)].Tasks
		if tasks > 0 && (m.Draining || m.Slots == 0) {
			m.FinishingTasks = tasks
			s.Warn(warningOf("tasks", m.Name, fmt.Sprintf("%s is finishing its tasks (%d): it does not leave the cluster until they end, and stopping it now interrupts them", m.Name, tasks)))
		}
	}
}

// handlerMetrics has a series for each handler in trouble. Any user may read metrics, so a node with users names no keys.
func (c *Cluster) handlerMetrics() (all []admin.Metric) {
	listed := make(map[contain.Trouble]bool)
	for _, t := range c.Handlers.Troubles() { // the oldest of a state first
		if c.Guard != nil {
			t.Key = ""
		}
		series := contain.Trouble{Name: contain.Name{Service: t.Service, Key: t.Key, Kind: t.Kind, Method: t.Method}, State: t.State}
		if listed[series] {
			continue
		}
		listed[series] = true
		m := gauge("handler_trouble_seconds", "For how long a handler has been hanging, a task running, or an abandoned one going on; how long ago one has crashed the process.", t.Age.Seconds())
		m.Labels = map[string]string{"service": t.Service, "key": t.Key, "kind": t.Kind, "method": t.Method, "state": t.State}
		all = append(all, m)
	}
	abandoned := c.Handlers.AbandonedCounts()
	for _, svc := range c.Vnodes.Services() {
		m := counter("handlers_abandoned_total", "Handlers that have not returned in time.", float64(abandoned[svc.Name]))
		m.Labels = map[string]string{"service": svc.Name}
		again := counter("tasks_interrupted_total", "Tasks that have begun again here, because the node of their last try stopped or was lost.", float64(c.Tries.Interrupted(svc.Name)))
		again.Labels = m.Labels
		all = append(all, m, again)
	}
	return all
}
