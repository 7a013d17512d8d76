package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/ringcore/ringcore/admin"
)

// waitSettled returns when nothing moves any more, and reports progress on stderr until then.
func (a *app) waitSettled(ctx context.Context, api *apiClient, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	tell, every := a.teller()
	defer redraw(a.err, "")
	tick := time.NewTicker(watchEvery)
	defer tick.Stop()
	waitedFor := ""
	for look := 0; ; look++ {
		view, err := transfers(ctx, api)
		change := cmp.Or(view.Change, &admin.ChangeProgress{})
		switch {
		case err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded):
			return &failure{code: exitTimeout, err: fmt.Errorf("committed, and partitions still move after %s", limit), hint: "see ringcore transfers"}
		case err != nil || len(view.Active)+view.Waiting == 0:
			return err
		case look < 3 || change.WaitsFor != waitedFor || look%int(every/watchEvery) == 0: // a log gets an early estimate too
			line := transfersLine(&view)
			if waitedFor = change.WaitsFor; waitedFor != "" {
				line += a.addressed(": see ringcore cluster status")
			} else {
				line += a.blockedBy(ctx, api, &view)
			}
			if d, ok := a.err.(*display); ok {
				if width, _ := d.size(); len(line) >= width {
					line = cmp.Or(strings.TrimPrefix(progressClauses(change), "; "), line)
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
func (a *app) blockedBy(ctx context.Context, api *apiClient, view *admin.TransfersView) string {
	var s admin.StatusView
	if len(view.Active) > 0 || api.get(ctx, "/v1/cluster/status", nil, &s) != nil {
		return ""
	}
	for _, w := range s.Waiting {
		if w.For == "" || w.Partitions > 0 {
			return a.addressed("; waiting for " + cmp.Or(w.For, "a leader") + ": see ringcore cluster status")
		}
	}
	return ""
}
