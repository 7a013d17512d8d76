package control

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node/view"
	"github.com/ringcore/ringcore/internal/platform/fact"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/services/index"
	"github.com/ringcore/ringcore/internal/services/runcalls"
	"github.com/ringcore/ringcore/vnodes/host"
)

const (
	// withdrawnAtOnce bounds the calls that one request selects with All.
	withdrawnAtOnce = 10_000
	// underWayTime is how long a request waits for messages that may have run. It outlasts a sender's doubt about a
	// batch without an answer.
	underWayTime = 20 * time.Second
)

// withdrawal is the commands that park or drop some calls.
type withdrawal struct {
	commands []wire.Call
	guarded  []guardedDrop // not yet among the commands
	result   admin.Withdrawn

	hasPosts  bool // some of the calls belong to an index
	needOrder bool // see index.NeedsOrder
}

func (w *withdrawal) add(call *host.DeferredCall, command wire.Call) {
	w.commands = append(w.commands, command)
	w.hasPosts = w.hasPosts || call.Bucket == index.Bucket
	w.needOrder = w.needOrder || index.NeedsOrder(call.Body)
}

// Withdraw parks pending calls, or drops them.
func (ctl *Control) Withdraw(ctx context.Context, service string, req admin.WithdrawRequest, drop bool) (admin.Withdrawn, error) {
	c, err := ctl.node.Serving()
	if err != nil {
		return admin.Withdrawn{}, err
	}
	var w withdrawal
	if req.All {
		err = w.selectAll(ctx, c, service, &req, drop)
	} else {
		err = (&idSearch{w: &w, c: c, service: service, drop: drop}).find(ctx, req.IDs)
	}
	if err == nil {
		err = w.spareRuns(ctx, c, req.All)
	}
	if err != nil {
		return admin.Withdrawn{}, err
	}
	total := w.result.Calls + len(w.commands)
	err = damaging(c, service, drop && w.hasPosts, func() error { return w.run(ctx, c, service, req.All) })
	if err != nil {
		return w.result, fmt.Errorf("%w; %d of %d calls are done", err, w.result.Calls, total)
	}
	return w.result, nil
}

func errUnread(service string) error {
	return wire.Errorf(wire.Unavailable, "some partitions of service %s could not be read, so nothing was changed", service)
}

func (w *withdrawal) selectAll(ctx context.Context, c *view.Cluster, service string, req *admin.WithdrawRequest, drop bool) error {
	read, err := c.EachDeferred(ctx, service, admin.DeferredQuery{Key: req.Key}, func(call *host.DeferredCall) {
		switch {
		case req.Method != "" && c.DescribeCall(service, call).Method != req.Method:
		case drop && servesRun(c, service, call):
			w.result.Kept++
		case len(w.commands) == withdrawnAtOnce:
			w.result.Left++
		default:
			w.add(call, call.Withdraw(drop, c.Meta.Ring()))
		}
	})
	complete := read.Complete
	if err == nil && complete && drop {
		complete, err = w.selectAllItems(ctx, c, service, req)
	}
	if err == nil && !complete {
		return errUnread(service)
	}
	return err
}

func (w *withdrawal) selectAllItems(ctx context.Context, c *view.Cluster, service string, req *admin.WithdrawRequest) (complete bool, _ error) {
	filter := runcalls.Filter{Key: req.Key, Task: req.Method, Limit: withdrawnAtOnce, Retrying: true}
	more, complete, err := c.EachItem(ctx, service, filter, func(key string, item *runcalls.Item) {
		if len(w.commands) == withdrawnAtOnce {
			w.result.Left++
		} else {
			w.addItem(key, item)
		}
	})
	w.result.Left += more
	return complete, err
}

// run sends the commands, and again those for messages that are under way. With all, a call may have run meanwhile.
func (w *withdrawal) run(ctx context.Context, c *view.Cluster, service string, all bool) (failed error) {
	giveUp := time.Now().Add(underWayTime)
	wait := system.Backoff{First: 20 * time.Millisecond, Limit: time.Second}
	for {
		var again []wire.Call
		c.Router.Commands(ctx, service, w.commands, func(i int, _ []byte, err error) {
			switch {
			case err == nil:
				w.result.Calls++
			case fact.UnderWay.In(err):
				again = append(again, w.commands[i])
			case all && cannotDropItem(&w.commands[i], err):
				w.result.Kept++
			case cannotDropItem(&w.commands[i], err):
				failed = cmp.Or(failed, error(errItemUnderRelease6))
			case errors.Is(err, &wire.Error{Code: wire.NotSupported}):
				failed = cmp.Or(failed, fmt.Errorf("%w: a member of an older version may lead its partition", err))
			case !all || !errors.Is(err, &wire.Error{Code: wire.NotFound}):
				failed = cmp.Or(failed, err)
			}
		})
		if len(again) == 0 {
			return failed
		}
		if time.Now().After(giveUp) || !wait.Sleep(ctx) {
			return cmp.Or(failed, fmt.Errorf("%w: pause the service that it is for, and try again when its partition there answers", host.ErrUnderWay))
		}
		w.commands = again
	}
}

// Unpark has parked calls tried again from the start, or drops them.
func (ctl *Control) Unpark(ctx context.Context, service string, req admin.UnparkRequest, drop bool) (done admin.Unparked, err error) {
	c, err := ctl.node.Serving()
	if err != nil {
		return done, err
	}
	missing := make(map[string]bool)
	for _, id := range req.IDs {
		missing[id] = true
	}
	var w withdrawal
	read, err := c.EachDeferred(ctx, service, admin.DeferredQuery{Parked: true}, func(call *host.DeferredCall) {
		switch {
		case !req.All && !missing[call.ID]:
		case drop:
			w.addDrop(c, service, call, call.Unpark(drop))
		default:
			w.add(call, call.Unpark(drop))
		}
		delete(missing, call.ID)
	})
	switch {
	case err != nil:
		return done, err
	case !read.Complete && (req.All || len(missing) > 0):
		return done, errUnread(service)
	case len(missing) > 0:
		return done, wire.Errorf(wire.NotFound, "service %s has no parked call %.40q, so nothing was changed: ringcore service parked %[1]s lists them",
			service, slices.Sorted(maps.Keys(missing))[0])
	}
	if err := w.spareRuns(ctx, c, req.All); err != nil {
		return done, err
	}
	done.Kept = w.result.Kept
	dropsPosts := drop && w.hasPosts
	err = damaging(c, service, dropsPosts || w.needOrder, func() (err error) {
		c.Router.Commands(ctx, service, w.commands, func(_ int, _ []byte, failed error) {
			err = cmp.Or(err, failed)
			if failed == nil {
				done.Calls++
			}
		})
		return err
	})
	if err != nil {
		return done, fmt.Errorf("%w; %d of %d calls are done", err, done.Calls, len(w.commands))
	}
	return done, nil
}
