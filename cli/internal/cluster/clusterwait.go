package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/cli/internal/base"
)

// waitSettled returns when no change is under way any more, and reports progress on stderr until then.
func (a *app) waitSettled(ctx context.Context, api *base.APIClient, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	tell, every := a.ProgressPrinter()
	defer base.Redraw(a.Err, "")
	tick := time.NewTicker(base.WatchEvery)
	defer tick.Stop()
	waitedFor := ""
	for look := 0; ; look++ {
		view, err := transfers(ctx, api)
		change := cmp.Or(view.Change, &admin.ChangeProgress{})
		moving := len(view.Active)+view.Waiting > 0
		switch {
		case err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded):
			return base.Failf(base.ExitTimeout, "see ringcore transfers and ringcore service list", "committed, and the change is not complete after %s", limit)
		case err == nil && view.Resize != nil:
			if waits := strings.Join(view.Resize.Waits, "; "); look < 3 || waits != waitedFor || look%int(every/base.WatchEvery) == 0 {
				waitedFor = waits
				tell(transfersLine(&view))
			}
		case err != nil || !moving && view.Change == nil:
			return err
		case !moving: // a service's replicas change, or the leader has yet to end the change
			if line := replicasLine(ctx, api); line != waitedFor {
				waitedFor = line
				tell(line)
			}
		case look < 3 || change.WaitsFor != waitedFor || look%int(every/base.WatchEvery) == 0: // a log gets an early estimate too
			line := transfersLine(&view)
			waitedFor = change.WaitsFor
			if waitedFor != "" {
				line += a.Addressed(": see ringcore cluster status")
			} else {
				line += a.blockedBy(ctx, api, &view)
			}
			if d, ok := a.Err.(*base.Display); ok {
				if width, _ := d.Size(); len(line) >= width {
					line = cmp.Or(strings.TrimPrefix(base.ProgressClauses(change), "; "), line)
				}
			}
			tell(line)
		}
		select {
		case <-tick.C:
		case <-ctx.Done(): // the next request reports it
		}
	}
}

// replicasLine names the members that a change of services' replicas waits for.
func replicasLine(ctx context.Context, api *base.APIClient) string {
	var services []admin.ServiceView
	_ = api.Get(ctx, "/v1/services", nil, &services) // without an answer, the line names no member
	line := "no partition moves"
	for _, s := range services {
		if len(s.Waiting) > 0 {
			line += fmt.Sprintf("; service %s waits for %s", s.Name, strings.Join(s.Waiting, ", "))
		}
	}
	return line
}

// blockedBy names the node that the transfers wait for, if none of them is active. Older nodes
// say that only in their status.
func (a *app) blockedBy(ctx context.Context, api *base.APIClient, view *admin.TransfersView) string {
	var s admin.StatusView
	if len(view.Active) > 0 || api.Get(ctx, "/v1/cluster/status", nil, &s) != nil {
		return ""
	}
	for _, w := range s.Waiting {
		if w.For == "" || w.Partitions > 0 {
			return a.Addressed("; waiting for " + cmp.Or(w.For, "a leader") + ": see ringcore cluster status")
		}
	}
	return ""
}
