// Package remoteflows has the workflows whose tasks run on workers, for make bench NAME=workflows. They are not in package
// lots, because benchmarks also compile that with releases that have no workers.
package remoteflows

import (
	"context"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/testkit/lots"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// Name is the service's name.
const Name = "remote"

var (
	// Count is lots.Count, with its task on a worker.
	Count = workflow.Workflow[lots.Job, lots.Job]{Service: Name, Name: "count"}
	// Begin returns when its only task began. Its argument says whether that runs on a worker.
	Begin = workflow.Workflow[bool, time.Time]{Service: Name, Name: "begin"}

	increment   = typed.Task[lots.Job, lots.Job]{Service: Name, Name: "increment"}
	nowOnNode   = typed.Task[lots.None, time.Time]{Service: Name, Name: "now-on-node"}
	nowOnWorker = typed.Task[lots.None, time.Time]{Service: Name, Name: "now-on-worker"}
)

// Service returns what the nodes run.
func Service() ringcore.Service {
	return workflow.Service(Name, Count.By(onCount), Begin.By(onBegin), increment.Remote(), nowOnWorker.Remote(), nowOnNode.By(now))
}

// Tasks returns what a worker runs.
func Tasks() []typed.Method { return []typed.Method{increment.By(onIncrement), nowOnWorker.By(now)} }

func onCount(w *workflow.Run, j lots.Job) (_ lots.Job, err error) {
	for j.Done < j.Steps && err == nil {
		j, err = workflow.Do(w, increment, j).Wait()
	}
	return j, err
}

func onIncrement(_ context.Context, _ typed.Run, j lots.Job) (lots.Job, error) {
	j.Done++
	return j, nil
}

func onBegin(w *workflow.Run, onWorker bool) (time.Time, error) {
	if onWorker {
		return workflow.Do(w, nowOnWorker, lots.None{}).Wait()
	}
	return workflow.Do(w, nowOnNode, lots.None{}).Wait()
}

func now(context.Context, typed.Run, lots.None) (time.Time, error) { return time.Now(), nil }
