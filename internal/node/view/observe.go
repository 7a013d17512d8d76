package view

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
)

// ObserveCapability marks the members that answer OpObserve and keep the event log.
const ObserveCapability = "observe"

const (
	reportTimeout = 2 * time.Second
	drainTimeout  = 30 * time.Second
)

// question is the JSON body of OpObserve.
type question struct {
	What    string     `json:"what"`
	Since   time.Time  `json:"since,omitzero"`    // history
	Limit   int        `json:"limit,omitempty"`   // log
	On      bool       `json:"on,omitempty"`      // drain, pause
	Digest  string     `json:"digest,omitempty"`  // events: that of the caller's log
	Service string     `json:"service,omitempty"` // activity, pause
	Events  *eventLog  `json:"events,omitempty"`  // record
	Epoch   ring.Epoch `json:"epoch,omitempty"`   // used, pause
}

// Observe starts the tasks that keep c's history and event log, in dir, and that publish progress.
func (v *View) Observe(c *Cluster, dir string) {
	c.Router.NextTraffic()
	c.traffic.noteMethods(c.Router)
	c.history.open(dir)
	c.openEvents(dir)
	c.Spawn(c.keepHistory)
	c.Spawn(func(ctx context.Context) { v.keepEvents(ctx, c) })
	c.Spawn(func(ctx context.Context) { v.publishProgress(ctx, c) })
}

// answerQuestion serves OpObserve.
func (v *View) answerQuestion(ctx context.Context, c *Cluster, body []byte) (any, error) {
	var q question
	if err := json.Unmarshal(body, &q); err != nil {
		return nil, wire.Errorf(wire.BadRequest, "%v", err)
	}
	switch q.What {
	case "history":
		return c.history.since(q.Since), nil
	case "traffic":
		return c.ownTraffic(), nil
	case "used":
		return c.ownUsed(ctx, q.Epoch)
	case "resize":
		return c.ownResize(), nil
	case "pace":
		return c.Pace(), nil
	case "activity":
		return c.ownActivity(q.Service), nil
	case "pause":
		return c.learnPause(ctx, &q)
	case "log":
		return v.tail.Last(q.Limit), nil
	case "drain":
		c.Log.Info("drain asked for", "draining", q.On)
		return struct{}{}, v.Drain(ctx, q.On)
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

// askMember puts q to a member, which may be this node.
func askMember[T any](ctx context.Context, v *View, c *Cluster, m *metadata.Member, q question) (answer T, err error) {
	body, err := json.Marshal(q)
	switch {
	case err != nil:
		return answer, err
	case m.ID == c.Self.ID:
		own, err := v.answerQuestion(ctx, c, body)
		answer, _ = own.(T) // nil after an error
		return answer, err
	case !c.Live.Up(m.ID):
		return answer, wire.Errorf(wire.Unavailable, "%s cannot be reached", m.Name)
	case m.Can(ObserveCapability) < 1:
		return answer, wire.Errorf(wire.NotSupported, "%s runs an older version: ask it directly, at %s", m.Name, m.HTTPAddr)
	}
	f, err := c.Peers.Call(ctx, m.ID, wire.Header{Op: wire.OpObserve}, body)
	if err != nil {
		if _, coded := errors.AsType[*wire.Error](err); !coded {
			err = wire.Errorf(wire.Unavailable, "%s did not answer: %v", m.Name, err)
		}
		return answer, err
	}
	err = json.Unmarshal(f.Body, &answer)
	return answer, err
}

// askMembers puts q to several members at once. It returns their answers by name, and who gave none.
func askMembers[T any](ctx context.Context, v *View, c *Cluster, members []metadata.Member, q question) (answers map[string]T, silent []string) {
	byName := make(map[string]*metadata.Member)
	for i := range members {
		byName[members[i].Name] = &members[i]
	}
	names := slices.Sorted(maps.Keys(byName))
	answers = askEach(ctx, reportTimeout, names, func(ctx context.Context, name string) (T, error) { return askMember[T](ctx, v, c, byName[name], q) })
	return answers, slices.DeleteFunc(names, func(name string) bool { _, said := answers[name]; return said })
}

// selectMembers returns the current member with that name or id, or all if node is empty.
func (v *View) selectMembers(node string) (*Cluster, []metadata.Member, error) {
	c, err := v.node.Cluster()
	if err != nil {
		return nil, nil, err
	}
	members := slices.DeleteFunc(slices.Clone(c.Meta.State().Members), func(m metadata.Member) bool {
		return m.Gone() || node != "" && m.Name != node && m.ID != ring.NodeID(node)
	})
	if len(members) == 0 {
		return nil, nil, c.noMember(wire.NotFound, node)
	}
	return c, members, nil
}

// askNamed puts q to the member with that name or id.
func askNamed[T any](ctx context.Context, v *View, node string, timeout time.Duration, q question) (answer T, err error) {
	if node == "" {
		return answer, wire.Errorf(wire.BadRequest, "which member? give its name")
	}
	c, members, err := v.selectMembers(node)
	if err != nil {
		return answer, err
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return askMember[T](ctx, v, c, &members[0], q)
}

// NodeLog returns the last entries of a member's log.
func (v *View) NodeLog(ctx context.Context, node string, limit int) (admin.NodeLogView, error) {
	entries, err := askNamed[[]admin.LogEntry](ctx, v, node, 5*reportTimeout, question{What: "log", Limit: limit})
	return admin.NodeLogView{Node: node, Entries: entries}, err
}

// DrainNode starts or ends a member's drain.
func (v *View) DrainNode(ctx context.Context, node string, on bool) error {
	_, err := askNamed[struct{}](ctx, v, node, drainTimeout, question{What: "drain", On: on})
	return err
}
