package workflow_test

import (
	"context"
	"testing"
	"time"

	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

func TestSilentStepOrItemCostsOneTry(t *testing.T) {
	hangsOnce := func(ctx context.Context, run typed.Run, _ int) (int, error) {
		if run.Attempt == 1 {
			<-ctx.Done()
			return 0, typed.RetryAfter(ctx.Err(), time.Hour)
		}
		for range 5 {
			time.Sleep(time.Second)
			typed.Beat(ctx, "")
		}
		return run.Attempt, ctx.Err()
	}
	for _, limit := range []typed.Limit{{}, {AtOnce: 1}} {
		task := insist
		task.Heartbeat = 2 * time.Second
		task.Limit = limit
		tell(t, 1, insists, func(_ *testing.T, s story) {
			s.start("step", 1)
			s.start("batch", 1)
			time.Sleep(20 * time.Second)
			s.awaitState("step", workflow.Completed, "")
			s.awaitState("batch", workflow.Completed, "")
			s.wantResult("step", 2, nil)
			s.wantResult("batch", 2, nil)
		}, task.By(hangsOnce))
	}
}

// The permits of a Limit come in a burst, so these tries have begun when they wait for the batch's Pace.
func TestWaitingForThePaceIsNoSilence(t *testing.T) {
	quick := typed.Task[int, int]{Service: "flows", Name: "quick", Heartbeat: 100 * time.Millisecond, AtOnce: 1000, Limit: typed.Limit{AtOnce: 4}}
	attempts := func(w *workflow.Run, _ int) (sum int, _ error) {
		outcomes, err := workflow.Each(w, quick, make([]int, 20), workflow.Pace{AtOnce: 20, PerSecond: 4})
		for _, o := range outcomes {
			sum += o.Value
		}
		return sum, err
	}
	var together time.Time
	tell(t, 1, attempts, func(_ *testing.T, s story) {
		together = time.Now().Add(5 * time.Second)
		s.start("a", 0)
		s.wantResult("a", 20, nil)
	}, quick.By(func(ctx context.Context, run typed.Run, _ int) (int, error) {
		for time.Now().Before(together) {
			typed.Beat(ctx, "")
			time.Sleep(10 * time.Millisecond)
		}
		return run.Attempt, ctx.Err()
	}))
}
