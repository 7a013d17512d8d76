package cluster

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/backup/backupclient"
	"github.com/ringcore/ringcore/internal/services/check"
	"github.com/ringcore/ringcore/internal/services/releasecheck"
)

func (a *app) serviceCheck() *cobra.Command {
	return &cobra.Command{
		Use:   "check SERVICE",
		Short: "Find the stored values and pending calls that this binary could not read",
		Long: `Run it with the new binary, against the running cluster, before you deploy. It reads the whole service as a backup
does, needs the admin role, and writes nothing. It exits with 1 if anything is unreadable, and names the first 100.
A value counts as unreadable if a write would be refused for a field that this binary lacks.
It warns of other stored fields that this binary no longer reads, as after a rename.`,
		Example: "  ringcore service check auction",
		RunE: a.Connected(func(ctx context.Context, api *base.APIClient, args []string) error {
			c, err := a.newChecker(args[0])
			if err != nil {
				return err
			}
			if err := releasecheck.Service(ctx, checkedCluster{api}, c); err != nil {
				return err
			}
			if err := a.Print(c.Report, func() error { return a.printCheck(&c.Report) }); err != nil {
				return err
			}
			if c.Report.Unreadable > 0 {
				return base.Failf(base.ExitFailed, releasecheck.Advice, "this binary cannot read all that service %s has stored", c.Service)
			}
			return nil
		}),
	}
}

func (a *app) newChecker(service string) (*check.Checker, error) {
	for _, s := range a.Program.Config.Services {
		if s.Name != service {
			continue
		}
		c, err := releasecheck.NewChecker(s)
		if c != nil || err != nil {
			return c, err
		}
	}
	return nil, base.Usagef("run the command with a binary of the program that has the service", "this binary has no typed service %q", service)
}

// checkedCluster implements releasecheck.Cluster.
type checkedCluster struct{ api *base.APIClient }

func (c checkedCluster) Get(ctx context.Context, path string, v any) error {
	return c.api.Get(ctx, path, nil, v)
}

func (c checkedCluster) Fold(ctx context.Context, service string, p, of int, read func(io.Reader) error) error {
	return base.Retry(ctx, func() error {
		return c.api.Follow(ctx, base.Request(backupclient.FoldRequest(service, p, of, nil)), read)
	})
}

func (a *app) printCheck(r *check.Report) error {
	var rows base.Rows
	for _, p := range r.Problems {
		rows.Add(base.Printable(p.Key, ""), p.What, strings.ReplaceAll(p.Error, "\n", "; "))
	}
	if len(rows) > 0 {
		if err := base.PrintTable(a.Out, "KEY WHAT ERROR", rows); err != nil {
			return err
		}
	}
	for _, w := range r.Warnings {
		if w.Count == 0 {
			a.Note("warning: %s", w.Text)
		} else {
			a.Note("warning: %s (found: %d, first at the key %.200q)", w.Text, w.Count, w.Key)
		}
	}
	for _, what := range slices.Sorted(maps.Keys(r.Unchecked)) {
		a.Note("not checked: %s (%d), of unknown type: list the result of Declare among the service's methods", what, r.Unchecked[what])
	}
	_, err := fmt.Fprintf(a.Out, "records: %d, entries of maps: %d, calls: %d, keys with own checks: %d, unreadable: %d\n",
		r.Records, r.Entries, r.Calls, r.Keys, r.Unreadable)
	return err
}
