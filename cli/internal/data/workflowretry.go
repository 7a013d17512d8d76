package data

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/dataplane/wire"
)

// retryOptions are the arguments of workflow.retry and workflow.retry-plan.
type retryOptions struct {
	Workflow string `json:"workflow,omitempty"`
	Afresh   bool   `json:"afresh,omitzero"`
	Bulk     bool   `json:"bulk,omitzero"`
	Children bool   `json:"children,omitzero"`

	dryRun bool
}

// retryOutcome is their reply, or stands for their error.
type retryOutcome struct {
	Action  string `json:"action"` // resumed, afresh or skipped; for an error, refused or unanswered
	Reason  string `json:"reason,omitempty"`
	Repeats string `json:"repeats,omitempty"`
}

const (
	retryPage     = 1000
	retriesAtOnce = 16
	shownGroups   = 20
)

func (a *app) workflowRetry() *cobra.Command {
	var options retryOptions
	var state string
	cmd := base.Command("retry SERVICE [KEY]", "Resume failed or held (suspended) runs at the step that failed", a.withWorkflows(func(ctx context.Context, w workflows, key string) error {
		switch {
		case key != "" && state == "":
			return a.retryOne(ctx, w, key, options)
		case key == "" && slices.Contains([]string{"failed", "held"}, state):
			return a.retryAll(ctx, w, state, options)
		}
		return base.Usagef("for example: ringcore workflow retry "+w.service+" --state failed", "name either a key, or --state failed or held")
	}))
	cmd.PreRun = a.allowForListing
	cmd.Long = `Resume failed or held (suspended) runs at the step that failed.
That step keeps its idempotency key, run.ID.
No step that has succeeded is repeated, and the command is safe to repeat.

--state failed selects the runs that ran out of tries. It skips business refusals,
such as a declined card, and child runs, which are retried through their parents.
If one run cannot be resumed, the others are still retried.

A run that has been undone cannot go on. --afresh starts it from the top, with its
stored arguments: it takes all steps again, with new IDs, and needs its signals again.
So a card may be charged twice. With a key, --dry-run lists the steps that it repeats.
With --state, it refuses a run unless each step that may have taken effect was
reversed by an Undo of its own.`
	cmd.Example = "  ringcore workflow retry orders order-17\n  ringcore workflow retry orders --state failed --dry-run"
	cmd.Flags().StringVar(&state, "state", "", "all runs in this state: failed or held")
	cmd.Flags().StringVar(&options.Workflow, "workflow", "", "only runs of this workflow")
	cmd.Flags().BoolVar(&options.Afresh, "afresh", false, "if a run cannot be resumed, start it again from the beginning")
	cmd.Flags().BoolVar(&options.Children, "children", false, "with --state failed: also runs that another run has started")
	cmd.Flags().BoolVar(&options.dryRun, "dry-run", false, "show what would happen, and change nothing")
	return cmd
}

func (w workflows) retry(ctx context.Context, key string, options retryOptions) (outcome retryOutcome, err error) {
	verb := "retry"
	if options.dryRun {
		verb = "retry-plan"
	}
	r := w.request(http.MethodPost, verb, key)
	args, err := json.Marshal(options)
	if err != nil {
		return outcome, err
	}
	r.Body = w.body(args)
	_, err = w.read(ctx, r, &outcome)
	return outcome, err
}

func (a *app) retryOne(ctx context.Context, w workflows, key string, options retryOptions) error {
	if err := w.checkOverlap(ctx, key); err != nil {
		return err
	}
	outcome, err := w.retry(ctx, key, options)
	if err != nil {
		return base.Hinted(err, wire.Conflict, "ringcore workflow show prints the run's steps")
	}
	text := "the run was "
	if options.dryRun {
		text = "the run would be "
	}
	text += outcome.actionText()
	if outcome.Reason != "" {
		text += ": " + outcome.Reason
	}
	if outcome.Repeats != "" {
		text += ". That repeats these steps, under new IDs: " + outcome.Repeats
	}
	return a.Done(text, outcome)
}

func (o retryOutcome) actionText() string {
	if o.Action == "afresh" {
		return "started afresh"
	}
	return o.Action
}

func (a *app) retryAll(ctx context.Context, w workflows, state string, options retryOptions) error {
	defer w.api.KeepConnections(retriesAtOnce)()
	options.Bulk = true
	report := &retryReport{DryRun: options.dryRun, Counts: make(map[string]int), byOutcome: make(map[retryOutcome]*retryGroup)}
	stopped := a.visitRuns(ctx, w, state, options.Workflow, func(runs []listedRun) error { return w.retryTogether(ctx, runs, options, report) })
	if stopped != nil && len(report.Groups) == 0 {
		return stopped
	}
	slices.SortStableFunc(report.Groups, func(x, y *retryGroup) int { return len(y.Keys) - len(x.Keys) })
	printing := a.Print(report, func() error { return a.printRetries(report) })
	if stopped != nil {
		a.Note("not all runs were reached: run the command again")
	}
	return cmp.Or(stopped, printing, report.failure())
}

// visitRuns goes through the listing in the order of keys, so it does not come back to a run that fails again.
func (a *app) visitRuns(ctx context.Context, w workflows, state, workflow string, visit func([]listedRun) error) error {
	const progressEvery = 5 * time.Second
	told := time.Now()
	after := ""
	for done := 0; ; {
		var runs []listedRun
		err := base.Retry(ctx, func() (err error) {
			runs, _, err = w.list(ctx, runSearch{State: state, Workflow: workflow}, after, retryPage)
			return err
		})
		if err != nil || len(runs) == 0 {
			return err
		}
		for some := range slices.Chunk(runs, retriesAtOnce) {
			if err := visit(some); err != nil {
				return err
			}
			done += len(some)
			if time.Since(told) >= progressEvery {
				a.Note("%d runs so far", done)
				told = time.Now()
			}
		}
		after = runs[len(runs)-1].Next
		if after == "" {
			return nil
		}
	}
}

// retryTogether fails only with an error that all other runs would get too.
func (w workflows) retryTogether(ctx context.Context, runs []listedRun, options retryOptions, report *retryReport) error {
	outcomes, errs := make([]retryOutcome, len(runs)), make([]error, len(runs))
	var calls sync.WaitGroup
	for i := range runs {
		calls.Go(func() { outcomes[i], errs[i] = w.retryListed(ctx, runs[i].Key, options) })
	}
	calls.Wait()
	for i := range runs {
		if errs[i] == nil {
			report.add(runs[i].Key, outcomes[i])
		}
	}
	return cmp.Or(errs...)
}

// retryListed turns an error that is only about this run into its outcome.
func (w workflows) retryListed(ctx context.Context, key string, options retryOptions) (outcome retryOutcome, err error) {
	err = base.Retry(ctx, func() (err error) {
		outcome, err = w.retry(ctx, key, options)
		if base.IsProblem(err, wire.NotFound) {
			outcome = retryOutcome{Action: "skipped", Reason: "it is no longer kept"}
			return nil
		}
		return err
	})
	p, answered := errors.AsType[*base.ProblemError](err)
	switch {
	case !answered, base.IsProblem(err, wire.NotSupported):
		return outcome, err
	case base.IsProblem(err, wire.Conflict):
		reason := strings.TrimPrefix(p.Error(), fmt.Sprintf("the run %q cannot go on: ", key)) // so that equal reasons form a group
		return retryOutcome{Action: "refused", Reason: strings.TrimSuffix(reason, " (conflict)")}, nil
	case slices.Contains([]int{http.StatusUnauthorized, http.StatusForbidden, http.StatusNotFound}, p.Status):
		return outcome, err
	}
	return retryOutcome{Action: "unanswered", Reason: p.Error()}, nil
}

// retryReport is what has happened to the runs of a listing.
type retryReport struct {
	DryRun bool           `json:"dry_run,omitzero"`
	Counts map[string]int `json:"counts"` // by action
	Groups []*retryGroup  `json:"groups,omitempty"`

	byOutcome map[retryOutcome]*retryGroup
}

// retryGroup is the runs with one outcome.
type retryGroup struct {
	retryOutcome
	Keys []string `json:"keys"`
}

func (r *retryReport) add(key string, outcome retryOutcome) {
	g := r.byOutcome[outcome]
	if g == nil {
		g = &retryGroup{retryOutcome: outcome}
		r.byOutcome[outcome] = g
		r.Groups = append(r.Groups, g)
	}
	g.Keys = append(g.Keys, key)
	r.Counts[outcome.Action]++
}

func (r *retryReport) failure() error {
	switch {
	case r.Counts["unanswered"] > 0:
		return base.Failf(base.ExitFailed, "run the command again when ringcore cluster status is healthy", "runs that may not have been retried: %d", r.Counts["unanswered"])
	case r.Counts["refused"] > 0 && !r.DryRun:
		return base.Failf(base.ExitRefused, "-o json lists their keys", "runs that cannot go on: %d", r.Counts["refused"])
	}
	return nil
}

func (a *app) printRetries(r *retryReport) error {
	if len(r.Groups) == 0 {
		a.Note("there are no such runs")
		return nil
	}
	var rows base.Rows
	for _, g := range r.Groups[:min(len(r.Groups), shownGroups)] {
		rows.Add(len(g.Keys), g.actionText(), g.Keys[0], base.Dash(g.Reason))
	}
	err := base.PrintTable(a.Out, "RUNS OUTCOME EXAMPLE REASON", rows)
	if len(r.Groups) > shownGroups {
		a.Note("there are %d more reasons: -o json lists all", len(r.Groups)-shownGroups)
	}
	if r.DryRun {
		a.Note("nothing was changed: leave out --dry-run to do this")
	}
	return err
}
