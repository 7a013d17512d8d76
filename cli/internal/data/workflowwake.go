package data

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/dataplane/wire"
)

// wakeReport counts the steps and items that were woken, and their runs.
type wakeReport struct {
	Woken int `json:"woken"`
	Runs  int `json:"runs"`
}

func (a *app) workflowWake() *cobra.Command {
	cmd := base.Command("wake SERVICE [KEY]", "Try waiting steps and items of batches now, after an outage", a.withWorkflows(func(ctx context.Context, w workflows, key string) (err error) {
		var report wakeReport
		if key == "" {
			report, err = a.wakeAll(ctx, w)
		} else {
			report, err = w.wake(ctx, key)
		}
		switch {
		case err != nil:
			return err
		case report.Woken == 0:
			return a.Done("no step or item was waiting for its next try", report)
		}
		return a.Done(fmt.Sprintf("woken steps and items: %d, in runs: %d", report.Woken, report.Runs), report)
	}))
	cmd.PreRun = a.allowForListing
	cmd.Long = `Try the steps and the items of batches now that wait for their next try, and lift
the pauses of typed.RetryAfter. Without a key, this wakes all runs that have not ended.
With a key, it wakes that run, but not its children.

The tries keep their run.ID, and obey AtOnce and a batch's Pace. One that fails counts
like any other, so wait until the other system is back.`
	cmd.Example = "  ringcore workflow wake orders\n  ringcore workflow wake orders order-17"
	return cmd
}

func (w workflows) wake(ctx context.Context, key string) (report wakeReport, err error) {
	err = base.Retry(ctx, func() error {
		_, err := w.read(ctx, w.request(http.MethodPost, "wake", key), &report)
		return err
	})
	report.Runs = min(report.Woken, 1)
	return report, base.Hinted(err, wire.NotSupported, "upgrade all members; meanwhile, waiting steps go on at their next try")
}

// wakeAll goes on after the error of one run, and returns the first such error.
func (a *app) wakeAll(ctx context.Context, w workflows) (total wakeReport, failure error) {
	defer w.api.KeepConnections(retriesAtOnce)()
	wakeTogether := func(runs []listedRun) error {
		reports, errs := make([]wakeReport, len(runs)), make([]error, len(runs))
		var calls sync.WaitGroup
		for i := range runs {
			calls.Go(func() { reports[i], errs[i] = w.wake(ctx, runs[i].Key) })
		}
		calls.Wait()
		for i, report := range reports {
			total.Woken += report.Woken
			total.Runs += report.Runs
			if !base.IsProblem(errs[i], wire.NotFound) {
				failure = cmp.Or(failure, errs[i])
			}
		}
		if slices.Contains(errs, nil) {
			return nil
		}
		return failure // most likely all further runs would get it too
	}
	for _, state := range []string{"held", "undoing", "running"} {
		if err := a.visitRuns(ctx, w, state, "", wakeTogether); err != nil {
			failure = cmp.Or(failure, err)
		}
	}
	if failure != nil {
		a.Note("%d runs were woken, but not all were reached", total.Runs)
	}
	return total, failure
}
