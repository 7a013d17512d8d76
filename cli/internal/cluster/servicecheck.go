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
		Use:   "check [SERVICE...]",
		Args:  cobra.ArbitraryArgs,
		Short: "Find the stored values, pending calls and workflow runs that this binary could not read or replay",
		Long: `Run it with the new binary, against the running cluster, before you deploy. Without a name it checks all typed
services of the binary. It reads each service as a backup does, needs the admin role, and writes nothing.
It exits with 1 if anything is unreadable or a run would be held, and names the first 100 of each service.
A value counts as unreadable if a write would be refused for a field that this binary lacks.
It warns of other stored fields that this binary no longer reads, as after a rename.
For a workflow with Earlier functions, it counts the runs on each: delete a function when it has none.
The JSON is one report if you name exactly one service, and otherwise a list of reports.`,
		Example: "  ringcore service check\n  ringcore service check auction",
		RunE:    a.Connected(a.checkServices),
	}
}

func (a *app) checkServices(ctx context.Context, api *base.APIClient, names []string) error {
	cluster := checkedCluster{api}
	checkers, err := a.newCheckers(ctx, cluster, names)
	if err != nil {
		return err
	}
	reports := make([]*check.Report, len(checkers))
	for i, c := range checkers {
		if err := releasecheck.Service(ctx, cluster, c); err != nil {
			return err
		}
		reports[i] = &c.Report
	}
	if len(names) == 1 {
		err = a.Print(reports[0], func() error { return a.printCheck(reports[0]) })
	} else {
		err = a.Print(reports, func() error { return a.printChecks(reports) })
	}
	if err != nil {
		return err
	}
	if failure, advice := releasecheck.Verdict(reports...); failure != "" {
		return base.Failf(base.ExitFailed, advice, "this binary %s", failure)
	}
	return nil
}

const checkAdvice = "run the command with a binary of the program that has the service"

// newCheckers returns those of the named services, or of all if there is no name.
func (a *app) newCheckers(ctx context.Context, cluster releasecheck.Cluster, names []string) (all []*check.Checker, err error) {
	for _, name := range names {
		c, err := a.newChecker(name)
		if err != nil {
			return nil, err
		}
		all = append(all, c)
	}
	if len(names) > 0 {
		return all, nil
	}
	skip := func(service, why string) { a.Note("not checked: %s: %s", service, why) }
	all, err = releasecheck.Checkers(ctx, cluster, a.Program.Config.Services, skip)
	if err == nil && len(all) == 0 { // a check of nothing must not pass
		err = base.Usagef(checkAdvice, "this binary has none of the cluster's typed services")
	}
	return all, err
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
	return nil, base.Usagef(checkAdvice, "this binary has no typed service %q", service)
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

func (a *app) printChecks(reports []*check.Report) error {
	for i, r := range reports {
		if i > 0 {
			fmt.Fprintln(a.Out)
		}
		fmt.Fprintf(a.Out, "service %s\n", r.Service)
		if err := a.printCheck(r); err != nil {
			return err
		}
	}
	return nil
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
	if err := a.printFunctions(r.OfWorkflowsWithEarlier()); err != nil {
		return err
	}
	counts := fmt.Sprintf("records: %d, entries of maps: %d, calls: %d, keys with own checks: %d, unreadable: %d",
		r.Records, r.Entries, r.Calls, r.Keys, r.Unreadable())
	if len(r.Functions) > 0 || r.Misfits > 0 {
		counts += fmt.Sprintf(", runs that would be held: %d", r.Misfits)
	}
	_, err := fmt.Fprintln(a.Out, counts)
	return err
}

func (a *app) printFunctions(functions []check.FunctionUse) error {
	if len(functions) == 0 {
		return nil
	}
	var rows base.Rows
	for _, f := range functions {
		name := "current"
		if f.Earlier > 0 {
			name = fmt.Sprintf("Earlier %d (%s)", f.Earlier, f.Name)
		}
		rows.Add(f.Workflow, name, f.Open, f.Failed)
	}
	return base.PrintTable(a.Out, "WORKFLOW FUNCTION OPEN FAILED", rows)
}
