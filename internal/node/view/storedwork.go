package view

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/auth"
	"github.com/ringcore/ringcore/internal/platform/builtin"
	"github.com/ringcore/ringcore/internal/release"
	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/internal/services/permits"
	"github.com/ringcore/ringcore/internal/services/question"
	"github.com/ringcore/ringcore/internal/services/runcalls"
	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/internal/services/work"
	"github.com/ringcore/ringcore/vnodes/host"
)

// CountStoredWork counts the runs, calls and users that need a feature of the effect release.Stored. It fails unless it has
// read all of them. workflows names the services that answer release.StoredQuery.
func (c *Cluster) CountStoredWork(ctx context.Context, workflows []string) (admin.StoredWorkView, error) {
	counts := make(map[string]int64)
	for _, user := range c.Meta.State().Users {
		if user.Exists() && user.Rights().Role == auth.Worker { // an older release would let it see the status
			counts[work.Capability]++
		}
	}
	if _, listed := c.Meta.Ring().Policy.Services[builtin.Permits]; listed {
		counts[permits.Capability]++
	}
	for _, service := range c.Known().Services() {
		err := c.countCalls(ctx, service.Name, workflows, counts)
		if err == nil && slices.Contains(workflows, service.Name) {
			err = c.countRuns(ctx, service.Name, counts)
		}
		if err != nil {
			return admin.StoredWorkView{}, fmt.Errorf("service %s: %w", service.Name, err)
		}
	}
	return admin.StoredWorkView{Counts: counts}, nil
}

func (c *Cluster) countCalls(ctx context.Context, service string, workflows []string, counts map[string]int64) error {
	for _, parked := range []bool{false, true} {
		read, err := c.EachDeferred(ctx, service, admin.DeferredQuery{Parked: parked}, func(call *host.DeferredCall) {
			if call.Queue() != "" || call.OnWorker() || c.Vnodes.IsRemote(service, call) {
				counts[work.Capability]++
			}
			if call.HasWorkerTimeout() {
				counts[work.TimeoutCapability]++
			}
			if header.OptionsOf(call.Body) != nil {
				counts[taskcall.OptionsCapability]++
			}
			if shown := c.DescribeCall(service, call); runcalls.NeedsExecutions(shown.Method) && slices.Contains(workflows, shown.Service) {
				counts[runcalls.ExecutionsCapability]++
			}
			switch h, _ := header.Parse(call.Body, header.Task|header.Question); {
			case h.Has(header.Task):
				counts[taskcall.Capability]++
			case h.Has(header.Question):
				counts[question.Capability]++
			}
		})
		if err != nil {
			return err
		}
		if !read.Complete {
			return wire.Errorf(wire.Unavailable, "not all deferred calls could be read: see ringcore cluster status, or raise --timeout")
		}
	}
	return nil
}

func (c *Cluster) countRuns(ctx context.Context, service string, counts map[string]int64) error {
	query := header.Header{}.Call(release.StoredQuery, []byte("{}"))
	result, err := c.Router.Cover(ctx, service, query, dataplane.CoverOptions{R: 1}, func(it dataplane.CoverItem) error {
		var capability string
		err := json.Unmarshal(it.Item.Value, &capability)
		counts[capability]++
		return err
	})
	if err == nil && !result.Complete {
		return wire.Errorf(wire.Unavailable, "not all runs could be read (%s): see ringcore cluster status, or raise --timeout", result.Cause)
	}
	return err
}
