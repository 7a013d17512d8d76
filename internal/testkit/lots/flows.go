package lots

import (
	"context"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// FlowsEnv is a variable that, if set, has a node run the service of Flows.
const FlowsEnv = "LOTS_FLOWS"

// Job is the argument and the result of a run and of each of its steps. Its JSON has about 150 bytes.
type Job struct {
	Order, Customer, Item string
	Cents                 int
	Placed                time.Time
	Steps, Done           int
}

// NewJob returns a job of so many steps.
func NewJob(key string, steps int) Job {
	return Job{Order: key, Customer: "customer-00421337", Item: "Stoneware mug, blue", Cents: 1299, Placed: time.Now().UTC(), Steps: steps}
}

func (j Job) next() Job {
	j.Done++
	return j
}

// The workflows of make bench NAME=workflows.
var (
	// Count runs a task for each step of the job, one after the other.
	Count = workflow.Workflow[Job, Job]{Service: "flows", Name: "count"}
	// Await waits for a signal that nobody sends, or for two days.
	Await = workflow.Workflow[None, None]{Service: "flows", Name: "await"}

	increment = typed.Task[Job, Job]{Service: "flows", Name: "increment"}
	wake      = workflow.Signal[None]{Service: "flows", Name: "wake"}
)

// Flows returns their service.
func Flows() ringcore.Service {
	onIncrement := func(_ context.Context, _ typed.Run, j Job) (Job, error) { return j.next(), nil }
	parts := append(residentFlows(), branchFlows()...)
	return workflow.Service("flows", append(parts, Count.By(onCount), Await.By(onAwait), increment.By(onIncrement), wake)...)
}

func onCount(w *workflow.Run, j Job) (_ Job, err error) {
	for j.Done < j.Steps && err == nil {
		j, err = workflow.Do(w, increment, j).Wait()
	}
	return j, err
}

func onAwait(w *workflow.Run, _ None) (None, error) {
	_, err := w.First(wake.Next(w), w.After(48*time.Hour))
	return None{}, err
}
