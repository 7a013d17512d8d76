package control

import (
	"context"
	"maps"
	"slices"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node/view"
	"github.com/ringcore/ringcore/internal/services/permits"
	"github.com/ringcore/ringcore/metadata"
)

// SetPaused pauses or resumes the deferred calls of a service. It returns when the members that are up know of it.
func (ctl *Control) SetPaused(ctx context.Context, service string, paused bool) (admin.PauseView, error) {
	c, members, err := view.SelectMembers(ctl.node, "")
	if err != nil {
		return admin.PauseView{}, err
	}
	if _, known := c.Known().Service(service); !known {
		return admin.PauseView{}, view.NoService(service)
	}
	if _, here := c.Vnodes.Service(wire.ServiceID(service)); here && paused && !c.Vnodes.HasHidden(service) {
		return admin.PauseView{}, wire.Errorf(wire.BadRequest, "service %s has no timers, messages or tasks to pause: only an exact service of your own has them", service)
	}
	if err := c.Meta.SetPaused(ctx, service, paused, c.Clocks.Now()); err != nil {
		return admin.PauseView{}, err
	}
	members = slices.DeleteFunc(members, func(m metadata.Member) bool { return m.Can(metadata.PauseCapability) < 1 })
	atStart, silent := view.AskMembers[bool](ctx, ctl.Respond, c, members, view.Question{What: "pause", Service: service, On: paused, Epoch: c.Meta.State().Epoch})
	maps.DeleteFunc(atStart, func(_ string, is bool) bool { return !is })
	pause := c.Pause(service, slices.Collect(maps.Keys(atStart)))
	pause.Silent = silent
	return pause, nil
}

// learnPause returns when this node has the State with an operator's order, and would have it after a restart. It
// reports whether the service is still paused since the node's start.
func learnPause(ctx context.Context, c *view.Cluster, q *view.Question) (atStart bool, err error) {
	if err := c.Meta.Fetch(ctx, q.Epoch, ""); err != nil {
		return false, err
	}
	if !q.On {
		c.EndStartPause(q.Service)
		c.Permits.LiftAll(permits.Name{Service: q.Service})
	}
	return slices.Contains(c.PausedAtStart(), q.Service), c.Meta.Persist()
}
