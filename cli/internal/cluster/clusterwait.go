package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/metadata"
)

// waitApplied returns when the committed changes are complete, and reports progress on stderr until then. No partition
// moves while a service's replicas change, so it waits for those first.
func (a *app) waitApplied(ctx context.Context, api *base.APIClient, changes []admin.PlanChange, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	defer base.Redraw(a.Err, "")
	for _, change := range changes {
		if change.Kind != string(metadata.ChangeService) {
			continue
		}
		if err := a.waitReplicas(ctx, api, change.Service, limit); err != nil {
			return err
		}
	}
	return a.waitSettled(ctx, api, limit)
}

// waitReplicas returns when all members have finished the change of a service's replicas. limit is the time that ctx has had.
func (a *app) waitReplicas(ctx context.Context, api *base.APIClient, service string, limit time.Duration) error {
	tell, _ := a.ProgressPrinter()
	tick := time.NewTicker(base.WatchEvery)
	defer tick.Stop()
	var waitedFor []string
	for {
		waiting, err := membersChanging(ctx, api, service)
		switch {
		case err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded):
			return base.Failf(base.ExitTimeout, "see ringcore service list", "committed, and the replicas of service %s still change after %s", service, limit)
		case err != nil || len(waiting) == 0:
			return err
		case !slices.Equal(waiting, waitedFor):
			waitedFor = waiting
			tell(fmt.Sprintf("the replicas of service %s change; waiting for %s", service, strings.Join(waiting, ", ")))
		}
		select {
		case <-tick.C:
		case <-ctx.Done(): // the next request reports it
		}
	}
}

// membersChanging names the members that have not finished a change of the service.
func membersChanging(ctx context.Context, api *base.APIClient, service string) ([]string, error) {
	var services []admin.ServiceView
	if err := api.Get(ctx, "/v1/services", nil, &services); err != nil {
		return nil, err
	}
	for _, s := range services {
		if s.Name == service && !s.Removed {
			return s.Waiting, nil
		}
	}
	return nil, nil
}

// waitSettled returns when nothing moves any more. limit is the time that ctx has had.
func (a *app) waitSettled(ctx context.Context, api *base.APIClient, limit time.Duration) error {
	tell, every := a.ProgressPrinter()
	tick := time.NewTicker(base.WatchEvery)
	defer tick.Stop()
	waitedFor := ""
	for look := 0; ; look++ {
		view, err := transfers(ctx, api)
		change := cmp.Or(view.Change, &admin.ChangeProgress{})
		switch {
		case err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded):
			return base.Failf(base.ExitTimeout, "see ringcore transfers", "committed, and partitions still move after %s", limit)
		case err == nil && view.Resize != nil:
			if waits := strings.Join(view.Resize.Waits, "; "); look < 3 || waits != waitedFor || look%int(every/base.WatchEvery) == 0 {
				waitedFor = waits
				tell(transfersLine(&view))
			}
		case err != nil || len(view.Active)+view.Waiting == 0:
			return err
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
