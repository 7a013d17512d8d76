package control

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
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

var errItemUnderRelease6 = wire.Errorf(wire.NotSupported, "a member of release 6 leads the item's partition, and cannot drop it: upgrade all members, and try again")

// cannotDropItem reports whether a command of addItem has failed because its leader does not know it.
func cannotDropItem(command *wire.Call, err error) bool {
	method, _, _ := header.Method(command.Body)
	return string(method) == runcalls.DropCommand && errors.Is(err, &wire.Error{Code: wire.NotSupported})
}

// servesRun reports whether a pending call moves a run on, or ends or removes it. Dropping all calls leaves those.
func servesRun(c *view.Cluster, service string, call *host.DeferredCall) bool {
	method, _, _ := header.Method(call.Body)
	ofRun := runcalls.MovesRun(string(method)) || runcalls.EndsRun(string(method))
	return ofRun && c.Vnodes.HasWorkflows(service)
}

// runStep names a step of a run, as in the field parent of a runcalls.Child. Without a Tag it stands for the whole run.
type runStep struct{ Service, Key, Tag string }

// stepAwaiting returns the step that cannot end without a call; false if there is none.
func stepAwaiting(c *view.Cluster, service string, call *host.DeferredCall) (step runStep, found bool) {
	method, encoded, _ := header.Method(call.Body)
	if !runcalls.MovesRun(string(method)) {
		return step, false
	}
	var args struct {
		Parent runStep
		Tag    string
	}
	_ = json.Unmarshal(encoded, &args) // without a tag, the whole run needs the call
	if string(method) == runcalls.Child {
		return args.Parent, true
	}
	tag, _, _ := strings.Cut(args.Tag, "/") // an item's number follows
	return runStep{c.DescribeCall(service, call).Service, string(call.Key), tag}, true
}

// openRun has fields of the reply to a runcalls.StatusQuery.
type openRun struct {
	Ended  time.Time
	Awaits []string // nil under release 6
}

// run returns the step's run; nil if that has ended, is gone, or is too damaged to go on.
func (step runStep) run(ctx context.Context, c *view.Cluster) (run *openRun, _ error) {
	if !c.Vnodes.HasWorkflows(step.Service) {
		return nil, nil
	}
	reply, err := c.Router.Query(ctx, step.Service, wire.Call{Key: []byte(step.Key), Body: header.Header{}.Call(runcalls.StatusQuery, []byte("{}"))})
	if errors.Is(err, &wire.Error{Code: wire.NotFound}) || errors.Is(err, &wire.Error{Code: wire.Corrupt}) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("the run %q of service %s may need a call, and could not be read, so nothing was changed: %w", step.Key, step.Service, err)
	}
	run = new(openRun)
	if err := json.Unmarshal(reply, run); err != nil || !run.Ended.IsZero() {
		return nil, err
	}
	return run, nil
}

// guardedDrop is the command that drops a call which a run may need.
type guardedDrop struct {
	id      string
	step    runStep
	command wire.Call
}

// addDrop is add for a command that drops the call. spareRuns must follow.
func (w *withdrawal) addDrop(c *view.Cluster, service string, call *host.DeferredCall, command wire.Call) {
	if step, found := stepAwaiting(c, service, call); found {
		w.guarded = append(w.guarded, guardedDrop{call.ID, step, command})
	} else {
		w.add(call, command)
	}
}

// strands reports whether it is known that the run of a dropped step would have nothing left to wait for.
func (w *withdrawal) strands(step runStep, run *openRun) bool {
	remains := func(tag string) bool {
		return !slices.ContainsFunc(w.guarded, func(g guardedDrop) bool { return g.step == runStep{step.Service, step.Key, tag} })
	}
	lastAwaited := run.Awaits != nil && !slices.ContainsFunc(run.Awaits, remains)
	return step.Tag == "" || lastAwaited
}

// spareRuns decides on the guarded drops. With all, nobody has looked at the calls, so it keeps those of open runs. A call
// that the operator has named may be one that its run can do without, such as the timeout of an approval.
func (w *withdrawal) spareRuns(ctx context.Context, c *view.Cluster, all bool) error {
	for i := range w.guarded {
		g := &w.guarded[i]
		switch run, err := g.step.run(ctx, c); {
		case err != nil:
			return err
		case run != nil && all:
			w.result.Kept++
		case run != nil && w.strands(g.step, run):
			return wire.Errorf(wire.Conflict, "the run %q of service %s would wait for ever without the call %s, so nothing was changed: "+
				"drop its failing tasks instead, or first end it with ringcore workflow cancel or kill", g.step.Key, g.step.Service, g.id)
		default:
			w.commands = append(w.commands, g.command)
		}
	}
	return nil
}
