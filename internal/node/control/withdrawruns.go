package control

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node/view"
	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/internal/services/runcalls"
	"github.com/ringcore/ringcore/vnodes/host"
)

// This file drops the items of batches, and keeps a drop from leaving a workflow's run to wait for ever.

func (w *withdrawal) addItem(key string, item *runcalls.Item) {
	args, _ := json.Marshal(item.Address) // strings and numbers always encode
	w.commands = append(w.commands, wire.Call{Key: []byte(key), Body: header.Header{}.Call(runcalls.DropCommand, args)})
}

// servesRun reports whether a pending call moves a run on or removes it. Dropping all calls leaves those.
func servesRun(c *view.Cluster, service string, call *host.DeferredCall) bool {
	method, _, _ := header.Method(call.Body)
	ofRun := runcalls.MovesRun(string(method)) || string(method) == runcalls.Forget
	return ofRun && c.Vnodes.HasWorkflows(service)
}

// runName names a run, as in the field parent of a runcalls.Child.
type runName struct{ Service, Key string }

// runAwaiting returns the run that cannot go on without a call; false if there is none.
func runAwaiting(c *view.Cluster, service string, call *host.DeferredCall) (run runName, found bool) {
	method, args, _ := header.Method(call.Body)
	switch {
	case string(method) == runcalls.Child:
		var start struct{ Parent runName }
		err := json.Unmarshal(args, &start)
		return start.Parent, err == nil
	case runcalls.MovesRun(string(method)):
		return runName{c.DescribeCall(service, call).Service, string(call.Key)}, true
	}
	return run, false
}

// isOpen reports whether the run exists, and has not ended.
func (run runName) isOpen(ctx context.Context, c *view.Cluster) (bool, error) {
	if !c.Vnodes.HasWorkflows(run.Service) {
		return false, nil
	}
	reply, err := c.Router.Query(ctx, run.Service, wire.Call{Key: []byte(run.Key), Body: header.Header{}.Call(runcalls.StatusQuery, []byte("{}"))})
	if errors.Is(err, &wire.Error{Code: wire.NotFound}) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("the run %q of service %s may need a call, and could not be read, so nothing was changed: %w", run.Key, run.Service, err)
	}
	var status struct{ Ended time.Time }
	err = json.Unmarshal(reply, &status)
	return status.Ended.IsZero(), err
}

// guardedDrop is the command that drops a call which a run may need.
type guardedDrop struct {
	id      string
	run     runName
	command wire.Call
}

// addDrop is add for a command that drops the call. spareRuns must follow.
func (w *withdrawal) addDrop(c *view.Cluster, service string, call *host.DeferredCall, command wire.Call) {
	if run, found := runAwaiting(c, service, call); found {
		w.guarded = append(w.guarded, guardedDrop{call.ID, run, command})
	} else {
		w.add(call, command)
	}
}

// spareRuns lets the guarded drops pass whose runs have ended. With all it keeps the other calls, and otherwise fails.
func (w *withdrawal) spareRuns(ctx context.Context, c *view.Cluster, all bool) error {
	for i := range w.guarded {
		g := &w.guarded[i]
		switch open, err := g.run.isOpen(ctx, c); {
		case err != nil:
			return err
		case !open:
			w.commands = append(w.commands, g.command)
		case all:
			w.result.Kept++
		default:
			return wire.Errorf(wire.Conflict, "the run %q of service %s would wait for ever without the call %s, so nothing was changed: "+
				"drop its failing tasks instead, or first end it with ringcore workflow cancel or kill", g.run.Key, g.run.Service, g.id)
		}
	}
	return nil
}
