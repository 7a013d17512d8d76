package view

import (
	"slices"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/metadata"
)

// Pause describes the pause of a service. atStart names the members that have paused it since their start.
func (c *Cluster) Pause(service string, atStart []string) admin.PauseView {
	return pauseView(c.Meta.State(), service, atStart)
}

func pauseView(st *metadata.State, service string, atStart []string) admin.PauseView {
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
func (c *census) addDeferred(s *admin.StatusView) {
	for _, svc := range c.services {
		var atStart []string
		var overdue time.Duration
		for id := range c.reports {
			if slices.Contains(c.reports[id].PausedAtStart, svc.Name) {
				atStart = append(atStart, c.Name(id))
			}
			overdue = max(overdue, c.reports[id].Overdue[svc.Name])
		}
		if pause := pauseView(c.state, svc.Name, atStart); pause.Paused {
			s.Paused = append(s.Paused, pause)
		} else if overdue > 0 {
			s.Overdue = append(s.Overdue, admin.OverdueView{Service: svc.Name, Seconds: int64(overdue.Seconds())})
		}
	}
}

func pauseWarnings(paused []admin.PauseView) (warnings []admin.Finding) {
	for i := range paused {
		warnings = append(warnings, warningOf("paused", paused[i].Service, paused[i].Summary()))
	}
	return warnings
}
