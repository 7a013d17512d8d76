package view

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
)

var _ admin.ServiceBrake = (*View)(nil)

// SetPaused pauses or resumes the deferred calls of a service. It returns when the members that are up know of it.
func (v *View) SetPaused(ctx context.Context, service string, paused bool) (admin.PauseView, error) {
	c, members, err := v.selectMembers("")
	if err != nil {
		return admin.PauseView{}, err
	}
	if _, known := c.Known().Service(service); !known {
		return admin.PauseView{}, noService(service)
	}
	if _, here := c.Vnodes.Service(wire.ServiceID(service)); here && paused && !c.Vnodes.HasHidden(service) {
		return admin.PauseView{}, wire.Errorf(wire.BadRequest, "service %s has no timers, messages or tasks to pause: only an exact service of your own has them", service)
	}
	if err := c.Meta.SetPaused(ctx, service, paused, c.Clocks.Now()); err != nil {
		return admin.PauseView{}, err
	}
	members = slices.DeleteFunc(members, func(m metadata.Member) bool { return m.Can(metadata.PauseCapability) < 1 })
	atStart, silent := askMembers[bool](ctx, v, c, members, question{What: "pause", Service: service, On: paused, Epoch: c.Meta.State().Epoch})
	maps.DeleteFunc(atStart, func(_ string, is bool) bool { return !is })
	view := c.pauseView(service, slices.Collect(maps.Keys(atStart)))
	view.Silent = silent
	return view, nil
}

// learnPause returns when this node has the State with an operator's order, and would have it after a restart. It
// reports whether the service is still paused since the node's start.
func (c *Cluster) learnPause(ctx context.Context, q *question) (atStart bool, err error) {
	if err := c.Meta.Fetch(ctx, q.Epoch, ""); err != nil {
		return false, err
	}
	if !q.On {
		c.EndStartPause(q.Service)
	}
	return slices.Contains(c.PausedAtStart(), q.Service), c.Meta.Persist()
}

// pauseView describes the pause of a service. atStart names the members that have paused it since their start.
func (c *Cluster) pauseView(service string, atStart []string) admin.PauseView {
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
				atStart = append(atStart, c.name(id))
			}
			overdue = max(overdue, nodes[id].Overdue[svc.Name])
		}
		if pause := c.pauseView(svc.Name, atStart); pause.Paused {
			s.Paused = append(s.Paused, pause)
			s.Warnings = append(s.Warnings, pause.Summary())
		} else if overdue > 0 {
			s.Overdue = append(s.Overdue, admin.OverdueView{Service: svc.Name, Seconds: int64(overdue.Seconds())})
		}
	}
}
