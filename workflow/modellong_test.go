package workflow_test

import (
	"context"
	"errors"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// This file has what the random programs need for long tasks and long loops.

var (
	beating = typed.Task[int, int]{Service: "flows", Name: "beating"} // the service gives it a Heartbeat
	looping = workflow.Workflow[loopState, int]{Service: "flows", Name: "looping", Rerun: true}
	inside  = workflow.Signal[int]{Service: "flows", Name: "inside", Internal: true}
)

// onBeating doubles n, which takes longer than its Heartbeat. The first try hangs if n is odd.
func onBeating(ctx context.Context, run typed.Run, n int) (int, error) {
	if n%2 == 1 && run.Attempt == 1 {
		<-ctx.Done()
		return 0, ctx.Err()
	}
	for range 3 {
		time.Sleep(time.Second)
		typed.Beat(ctx, "working")
	}
	return 2 * n, ctx.Err()
}

type loopState struct{ Left, Restarts int }

// roundsPerJournal is how many rounds of onLooping it takes until ShouldRestart is true.
const roundsPerJournal = 4

// onLooping returns how often it has restarted.
func onLooping(w *workflow.Run, at loopState) (int, error) {
	const stepsPerRound = workflow.MaxSteps / 4 / roundsPerJournal
	for ; at.Left > 0; at.Left-- {
		if w.ShouldRestart() {
			at.Restarts++
			return looping.Restart(at)
		}
		for range stepsPerRound - 1 {
			w.Now()
		}
		if err := workflow.Do(w, double, at.Left).Err(); err != nil {
			return 0, err
		}
	}
	return at.Restarts, nil
}

// failsAfterFirstDouble is an Around that discards the result of the first try of double.
func failsAfterFirstDouble(ctx context.Context, run typed.Run, task string, next func(context.Context) error) error {
	err := next(ctx)
	if err == nil && task == double.Name && run.Attempt == 1 {
		return errors.New("the interceptor has failed")
	}
	return err
}

// drawLongParts returns the parts above, with an Around in every second seed.
func drawLongParts(seed uint64, f *fleet, resident bool) []workflow.Part {
	beating, looping := beating, looping
	beating.Heartbeat = 2 * time.Second
	looping.Resident = resident
	parts := []workflow.Part{f.place(beating, onBeating), looping.By(onLooping), inside}
	if testenv.NewRand(seed, "around").IntN(2) == 0 {
		parts = append(parts, typed.Around(failsAfterFirstDouble))
	}
	return parts
}
