package view

import (
	"slices"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
)

// Pause describes the pause of a service. atStart names the members that have paused it since their start.
func (c *Cluster) Pause(service string, atStart []string) admin.PauseView {
	st := c.Meta.State()
	since, everywhere := st.Paused()[service]
	slices.Sort(atStart)
	view := admin.PauseView{Service: service, Paused: everywhere || len(atStart) > 0, Since: since, AtStart: atStart}
	for i := range st.Members {
		m := &st.Members[i]
		if everywhere && !m.Gone() && m.Can(metadata.PauseCapability) < 1 {
			view.TooOld = append(view.TooOld, m.Name)
		}
	}
	slices.Sort(view.TooOld)
	return view
}

// addDeferred adds to s the services that are paused, and the others whose timers are overdue.
func (c *Cluster) addDeferred(s *admin.StatusView, nodes map[ring.NodeID]nodeStatus) {
	for _, svc := range c.Known().Services() {
		var atStart []string
		var overdue time.Duration
		for id := range nodes {
			if slices.Contains(nodes[id].PausedAtStart, svc.Name) {
				atStart = append(atStart, c.Name(id))
			}
			overdue = max(overdue, nodes[id].Overdue[svc.Name])
		}
		if pause := c.Pause(svc.Name, atStart); pause.Paused {
			s.Paused = append(s.Paused, pause)
			s.Warn(warningOf("paused", svc.Name, pause.Summary()))
		} else if overdue > 0 {
			s.Overdue = append(s.Overdue, admin.OverdueView{Service: svc.Name, Seconds: int64(overdue.Seconds())})
		}
	}
}
