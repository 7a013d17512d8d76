package cluster

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/cli/base"
)

// waitSettled returns when nothing moves any more, and reports progress on stderr until then.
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
		switch {
		case err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded):
			return base.Failf(base.ExitTimeout, "see ringcore transfers", "committed, and partitions still move after %s", limit)
		case err != nil || len(view.Active)+view.Waiting == 0:
			return err
		case look < 3 || change.WaitsFor != waitedFor || look%int(every/base.WatchEvery) == 0: // a log gets an early estimate too
			line := transfersLine(&view)
			if waitedFor = change.WaitsFor; waitedFor != "" {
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
