package releasecheck

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"

	"github.com/ringcore/ringcore/internal/services/check"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// Program implements ringcore.Config.CheckRelease.
func Program(ctx context.Context, api Cluster, services []vnodes.Service, log *slog.Logger) error {
	if len(services) == 0 {
		return errors.New("there is nothing to check: list the services of the new release in Config.Services")
	}
	checkers, err := Checkers(ctx, api, services, func(service, why string) { log.Warn("not checked", "service", service, "why", why) })
	errs := []error{err}
	for _, c := range checkers {
		errs = append(errs, checkAndLog(ctx, api, c, log.With("service", c.Service)))
	}
	return errors.Join(errs...)
}

// Checkers returns a checker for each typed service of a release that the cluster has, and tells skip of all other services
// of either. If some services are invalid, it returns the checkers of the rest beside its error.
func Checkers(ctx context.Context, api Cluster, services []vnodes.Service, skip func(service, why string)) (all []*check.Checker, _ error) {
	cluster, err := describe(ctx, api)
	if err != nil {
		return nil, err
	}
	stored := make(map[string]bool)
	for _, s := range cluster.Services {
		stored[s.Name] = true
		kept := slices.ContainsFunc(services, func(own vnodes.Service) bool { return own.Name == s.Name })
		if !kept && s.Name != codec.Service {
			skip(s.Name, "the cluster has a service that this release lacks")
		}
	}
	var errs []error
	for _, s := range services {
		c, err := NewChecker(s)
		switch {
		case err != nil:
			errs = append(errs, err)
		case c == nil:
			skip(s.Name, "the service is not typed")
		case !stored[s.Name]:
			skip(s.Name, "the cluster does not have the service yet")
		default:
			all = append(all, c)
		}
	}
	return all, errors.Join(errs...)
}

// checkAndLog logs the warnings about one service, and returns its failures as an error.
func checkAndLog(ctx context.Context, api Cluster, c *check.Checker, log *slog.Logger) error {
	if err := Service(ctx, api, c); err != nil {
		return err
	}
	r := &c.Report
	for _, w := range r.Warnings {
		log.Warn("this release may misread stored values", "warning", w.Text, "found", w.Count, "key", w.Key)
	}
	for _, what := range slices.Sorted(maps.Keys(r.Unchecked)) {
		log.Warn("not checked: values of unknown type; list the result of Declare among the service's methods", "what", what, "found", r.Unchecked[what])
	}
	log.Info("service checked", "records", r.Records, "entries", r.Entries, "calls", r.Calls, "keys", r.Keys, "unreadable", r.Failures, "misfits", r.Misfits)
	for _, f := range r.OfWorkflowsWithEarlier() {
		log.Info("runs on a function", "workflow", f.Workflow, "earlier", f.Earlier, "name", f.Name, "open", f.Open, "failed", f.Failed)
	}
	failure, advice := Verdict(r)
	if failure == "" {
		return nil
	}
	var list strings.Builder
	for _, p := range r.Problems {
		fmt.Fprintf(&list, "\n  key %.200q, %s: %s", p.Key, p.What, p.Error)
	}
	return fmt.Errorf("this release %s (unreadable: %d, runs that would be held: %d):%s\n%s", failure, r.Unreadable(), r.Misfits, &list, advice)
}
