package view

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/platform/builtin"
	"github.com/ringcore/ringcore/internal/services/permits"
	"github.com/ringcore/ringcore/vnodes/host"
)

// groupsShown is how many of the groups that wait for a Limit a listing of pending calls names.
const groupsShown = 10

// limitWaits says what the pending tasks of a service wait for.
type limitWaits struct {
	c        *Cluster
	service  string
	limited  bool // a task of the service has a Limit
	backlogs []permits.Backlog
	complete bool // no other group waits
}

// askForWaits asks all members, since any of them may keep the permits of a task.
func (v *View) askForWaits(ctx context.Context, c *Cluster, service string, q admin.DeferredQuery) *limitWaits {
	w := &limitWaits{c: c, service: service, limited: !q.Parked && c.Vnodes.HasLimits(service)}
	if !w.limited {
		return w
	}
	_, members, err := SelectMembers(v.node, "")
	answers, silent := AskMembers[[]permits.Backlog](ctx, v.Report, c, members, Question{What: "backlogs", Service: service})
	w.backlogs = permits.Longest(slices.Concat(slices.Collect(maps.Values(answers))...), groupsShown)
	w.complete = err == nil && len(silent) == 0 && len(w.backlogs) < groupsShown
	return w
}

func (w *limitWaits) groups() (all []admin.WaitingGroup) {
	for _, b := range w.backlogs {
		g := admin.WaitingGroup{Task: b.Task, Group: b.Group, Limit: b.Limit.String(), Waiting: b.Waiting, Running: b.Running}
		if b.Pause > 0 {
			g.PausedUntil = w.c.Clocks.Now().Add(b.Pause).UTC()
		}
		all = append(all, g)
	}
	return all
}

// listedCall is a call that a listing may show.
type listedCall struct {
	admin.DeferredCall
	task     *host.DeferredCall // nil unless it may wait for a Limit
	identity uint64             // 0 unless it is a task that may be running
}

func (w *limitWaits) list(call *host.DeferredCall) listedCall {
	listed := listedCall{DeferredCall: w.c.DescribeCall(w.service, call)}
	if call.Kind != "task" {
		return listed
	}
	listed.identity = call.Identity()
	if w.limited {
		listed.task = call
	}
	return listed
}

// describe adds the limit that a task waits for. That runs an author's code, so it is only for the calls that are shown.
func (w *limitWaits) describe(ctx context.Context, call *listedCall) admin.DeferredCall {
	shown := call.DeferredCall
	if call.task == nil || ctx.Err() != nil {
		return shown
	}
	policy, group, waits := w.c.Vnodes.AwaitedLimit(w.service, call.task)
	listed := slices.ContainsFunc(w.backlogs, func(b permits.Backlog) bool { return b.Task == policy.Name && b.Group == group })
	if !waits || w.complete && !listed {
		return shown
	}
	shown.WaitsFor = "the limit of " + policy.Limit.String()
	if pause := w.c.Permits.Pause(permits.Name{Service: w.service, Task: policy.Name}, group); pause > 0 {
		shown.WaitsFor = fmt.Sprintf("the last %v of a RetryAfter", pause.Round(time.Second))
	}
	if policy.Grouped {
		shown.WaitsFor += fmt.Sprintf(" in the group %q", group)
	}
	return shown
}

// permitWarnings says why this node, if it is the keeper, grants no permits.
func (c *Cluster) permitWarnings() []host.Warning {
	why := c.Permits.Wait()
	if why == "" {
		return nil
	}
	return []host.Warning{{Service: builtin.Permits, Kind: "permits_wait", Text: why, Count: 1, Last: c.Clocks.Now()}}
}
