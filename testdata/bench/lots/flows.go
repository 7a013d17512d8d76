package lots

import (
	"context"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// FlowsEnv, if it is set, has a node run the service of Flows.
const FlowsEnv = "LOTS_FLOWS"

// The workflows of make bench NAME=workflows.
var (
	// Count runs so many tasks, one after the other, and returns their number.
	Count = workflow.Workflow[int, int]{Service: "flows", Name: "count"}
	// Await waits for a signal that nobody sends, or for two days.
	Await = workflow.Workflow[None, None]{Service: "flows", Name: "await"}

	increment = typed.Task[int, int]{Service: "flows", Name: "increment"}
	wake      = workflow.Signal[None]{Service: "flows", Name: "wake"}
)

// Flows returns their service.
func Flows() ringcore.Service {
	onIncrement := func(_ context.Context, _ typed.Run, n int) (int, error) { return n + 1, nil }
	return workflow.Service("flows", Count.By(onCount), Await.By(onAwait), increment.By(onIncrement), wake)
}

func onCount(w *workflow.Run, steps int) (n int, err error) {
	for n < steps && err == nil {
		n, err = workflow.Do(w, increment, n).Wait()
	}
	return n, err
}

func onAwait(w *workflow.Run, _ None) (None, error) {
	_, err := w.First(wake.Next(w), w.After(48*time.Hour))
	return None{}, err
}
