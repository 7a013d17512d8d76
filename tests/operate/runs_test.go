package operate

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

func TestRunsAreCountedOnceAndWarnUntilRetried(t *testing.T) {
	var down atomic.Bool
	flow := workflow.Workflow[nothing, nothing]{Service: "orders", Name: "checkout"}
	charge := typed.Task[nothing, nothing]{Service: "orders", Name: "charge", Retry: typed.Retry{Tries: 2}}
	orders := workflow.Service("orders",
		flow.By(func(w *workflow.Run, none nothing) (nothing, error) {
			if w.Key() == "undoing" {
				w.Undo(func() error { return workflow.Do(w, charge, none).Err() })
			}
			return workflow.Do(w, charge, none).Wait()
		}),
		charge.By(func(_ context.Context, run typed.Run, none nothing) (nothing, error) {
			switch {
			case run.Key == "declined":
				return none, errSoldOut
			case down.Load():
				return none, errNoWind
			}
			return none, nil
		}))
	story(t, 3, node.Config{WithoutKV: true}, func(t *testing.T, c *testcluster.Cluster) {
		ctx, n := t.Context(), c.Node(0)
		start := func(keys ...string) {
			for _, key := range keys {
				c.Must(flow.Start(ctx, n, key, nothing{}))
			}
		}
		start("paid", "paid", "declined")
		time.Sleep(countingTime)
		awaitWarnings(t, c, 0)

		down.Store(true)
		start("resumed", "undoing")
		awaitWarnings(t, c, countingTime, "checkout have failed because charge ran out of tries (1)", "checkout are held because charge ran out of tries (1)")
		down.Store(false)
		c.Must(flow.Retry(ctx, n, "resumed"))
		c.Must(flow.Retry(ctx, n, "undoing"))
		c.AwaitIdle()
		c.Must(flow.Free(ctx, n, "undoing"))
		awaitWarnings(t, c, countingTime)
		for outcome, runs := range map[string]float64{"completed": 2, "failed": 1, "exhausted": 2} {
			awaitSum(t, c, runs, "workflow_runs_total", "workflow=checkout", "outcome="+outcome)
		}
	}, testcluster.Services(orders))
}
