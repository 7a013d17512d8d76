package view

import (
	"context"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
)

// ObserveCapability marks the members that answer OpObserve and keep the event log.
const ObserveCapability = "observe"

// Observe starts the tasks that keep c's history and event log, in dir, and that publish progress.
func (v *View) Observe(c *Cluster, dir string) {
	c.Router.NextTraffic()
	c.traffic.noteMethods(c.Router)
	c.history.open(dir)
	c.openEvents(dir)
	c.Spawn(c.keepHistory)
	c.Spawn(c.reportPressure)
	c.Spawn(func(ctx context.Context) { v.keepEvents(ctx, c) })
	c.Spawn(func(ctx context.Context) { v.publishProgress(ctx, c) })
}

// Report answers a Question that changes nothing but the event log and what is known of peers. It is a Responder.
func (v *View) Report(_ context.Context, c *Cluster, q *Question) (any, error) {
	switch q.What {
	case "history":
		return c.history.since(q.Since), nil
	case "traffic":
		return c.ownTraffic(), nil
	case "resize":
		return c.ownResize(), nil
	case "pressure":
		c.Vnodes.Valve().Hear(q.Pressure)
		return struct{}{}, nil
	case "pace":
		return c.Pace(), nil
	case "backlogs":
		return c.Permits.Backlogs(q.Service, groupsShown), nil
	case "progress":
		return c.Workers.AddProgress(c.Tries.Progress(wire.ServiceID(q.Service), q.Tasks), q.Service, q.Tasks), nil
	case "activity":
		return c.ownActivity(q.Service), nil
	case "log":
		return v.tail.Last(q.Limit), nil
	case "events":
		if log, digest := c.events.current(); digest != q.Digest {
			return log, nil
		}
		return eventLog{}, nil
	case "record":
		c.events.merge(q.Events)
		return struct{}{}, nil
	}
	return nil, wire.Errorf(wire.NotSupported, "this node is too old to report %.40q", q.What)
}

// NodeLog returns the last entries of a member's log.
func (v *View) NodeLog(ctx context.Context, node string, limit int) (admin.NodeLogView, error) {
	entries, err := AskNamed[[]admin.LogEntry](ctx, v.Report, v.node, node, 5*reportTimeout, Question{What: "log", Limit: limit})
	return admin.NodeLogView{Node: node, Entries: entries}, err
}
