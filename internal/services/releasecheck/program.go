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
	cluster, err := describe(ctx, api)
	if err != nil {
		return err
	}
	stored := make(map[string]bool)
	for _, s := range cluster.Services {
		stored[s.Name] = true
		kept := slices.ContainsFunc(services, func(own vnodes.Service) bool { return own.Name == s.Name })
		if !kept && s.Name != codec.Service {
			log.Warn("not checked: the cluster has a service that this release lacks", "service", s.Name)
		}
	}
	var errs []error
	for _, s := range services {
		c, err := NewChecker(s)
		switch {
		case err != nil:
			errs = append(errs, err)
		case c == nil:
			log.Warn("not checked: the service is not typed", "service", s.Name)
		case !stored[s.Name]:
			log.Info("not checked: the cluster does not have the service yet", "service", s.Name)
		default:
			errs = append(errs, checkAndLog(ctx, api, c, log.With("service", s.Name)))
		}
	}
	return errors.Join(errs...)
}

// checkAndLog logs the warnings about one service, and returns what is unreadable as an error.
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
	log.Info("service checked", "records", r.Records, "entries", r.Entries, "calls", r.Calls, "keys", r.Keys, "unreadable", r.Unreadable)
	if r.Unreadable == 0 {
		return nil
	}
	var list strings.Builder
	for _, p := range r.Problems {
		fmt.Fprintf(&list, "\n  key %.200q, %s: %s", p.Key, p.What, p.Error)
	}
	return fmt.Errorf("this release cannot read all that service %s has stored (unreadable: %d):%s\n%s", c.Service, r.Unreadable, &list, Advice)
}
