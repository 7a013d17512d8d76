package lots

import (
	"context"
	"reflect"
	"strings"
	"time"

	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// Plan is the arguments of a run of Pages or Listen.
type Plan struct {
	Steps   int
	Bytes   int    // of each step's result
	Padding string // makes the arguments large
}

// The workflows of make bench NAME=replay. All are resident.
var (
	// ResidentCount is Count with Resident.
	ResidentCount = resident(workflow.Workflow[Job, Job]{Service: "flows", Name: "resident-count"})
	// Pages runs a task for each step, one after the other, and returns the size of all results.
	Pages = resident(workflow.Workflow[Plan, int]{Service: "flows", Name: "pages"})
	// Listen is Pages with a Note for each step.
	Listen = resident(workflow.Workflow[Plan, int]{Service: "flows", Name: "listen"})
	// ResidentAwait is Await after enough steps to stay in memory.
	ResidentAwait = resident(workflow.Workflow[None, None]{Service: "flows", Name: "resident-await"})

	Note = workflow.Signal[string]{Service: "flows", Name: "note"}
	page = typed.Task[int, string]{Service: "flows", Name: "page"}
)

// resident sets Resident by its name, since benchmarks also build this package against releases without that field.
func resident[A, R any](f workflow.Workflow[A, R]) workflow.Workflow[A, R] {
	if field := reflect.ValueOf(&f).Elem().FieldByName("Resident"); field.IsValid() {
		field.SetBool(true)
	}
	return f
}

func residentFlows() []workflow.Part {
	onPage := func(_ context.Context, _ typed.Run, bytes int) (string, error) {
		return strings.Repeat("x", bytes), nil
	}
	fetch := func(w *workflow.Run, p Plan) *workflow.Future[string] { return workflow.Do(w, page, p.Bytes) }
	receive := func(w *workflow.Run, _ Plan) *workflow.Future[string] { return Note.Next(w) }
	return []workflow.Part{
		ResidentCount.By(onCount), Pages.By(repeats(fetch)), Listen.By(repeats(receive)), ResidentAwait.By(onResidentAwait), Note, page.By(onPage),
	}
}

// repeats returns a function that takes the same step as often as its plan says.
func repeats(step func(*workflow.Run, Plan) *workflow.Future[string]) func(*workflow.Run, Plan) (int, error) {
	return func(w *workflow.Run, p Plan) (bytes int, _ error) {
		for range p.Steps {
			text, err := step(w, p).Wait()
			if err != nil {
				return 0, err
			}
			bytes += len(text)
		}
		return bytes, nil
	}
}

func onResidentAwait(w *workflow.Run, _ None) (None, error) {
	for range 5 {
		w.Now()
	}
	if err := w.After(time.Millisecond).Err(); err != nil { // no function stays after the turn that starts its run
		return None{}, err
	}
	return onAwait(w, None{})
}
