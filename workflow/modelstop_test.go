package workflow_test

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// This file has what the random programs need for lasting cancels, Poll and Finished.

var (
	// restless takes steps for ever, and ignores their errors. It counts them in its key's state.
	restless   = workflow.Workflow[none, none]{Service: "flows", Name: "restless", Rerun: true, StopOnCancel: true}
	countSteps = typed.Command[none, int]{Service: "flows", Name: "count-steps"}
)

func stopParts(resident bool) []workflow.Part {
	restless := restless
	restless.Resident = resident
	onCountSteps := func(_ *ringcore.Tx, count *int, _ none) (int, error) { return *count, nil }
	return []workflow.Part{restless.By(onRestless), countSteps.By(typed.Update(onCountSteps))}
}

func onRestless(w *workflow.Run, _ none) (none, error) {
	w.Undo(func() error { return w.After(time.Second).Err() })
	for round := range 3 {
		var step interface{ Err() error }
		if round == 1 {
			step = w.After(time.Second)
		} else {
			step = workflow.Call(w, note, w.Key(), 0)
		}
		_, _ = workflow.Update(w, "count", func(count *int) (none, error) {
			*count++
			return none{}, nil
		})
		_ = step.Err()
	}
	return restless.Restart(none{})
}

// stubborn is fn for a workflow with StopOnCancel. After a cancel it tries to take a step, which wantNoStrandedRuns would
// find, and to complete.
func stubborn(fn interpreter) interpreter {
	return func(w *workflow.Run, p program) (verdict, error) {
		v, err := fn(w, p)
		if !w.Canceled() {
			return v, err
		}
		if len(p)%2 == 0 {
			return v, nil
		}
		return v, book(w, misreadKey, stepAfterCancel)
	}
}

const stepAfterCancel = -2

// runStopping returns op.N if all goes well.
func (op operation) runStopping(w *workflow.Run, key string) (int, error) {
	switch op.Kind {
	case opPoll:
		if _, ok := inside.Poll(w); ok {
			return 0, errors.New("a poll has found a signal that nobody has sent")
		}
		if err := workflow.Call(w, inside.Command(), w.Key(), op.stamp(op.N)).Err(); err != nil {
			return 0, err
		}
		value, _ := inside.Poll(w)
		return op.unstamp(w, value, nil)
	case opFinished:
		tasks := []*workflow.Future[int]{workflow.Do(w, double, op.stamp(op.N)), workflow.Do(w, double, 1), workflow.Do(w, double, 3)}
		var order []int
		for i, err := range workflow.Finished(w, tasks...) {
			if err != nil {
				return 0, err
			}
			order = append(order, i)
		}
		if !slices.Equal(slices.Sorted(slices.Values(order)), upTo(len(tasks))) {
			return 0, fmt.Errorf("the steps have finished as %v", order)
		}
		n, err := op.readDoubled(w, tasks[0])
		return n / 2, err
	}
	return op.N, op.cancelRestless(w, key+" restless")
}

// cancelRestless checks that a child begins no step once its cancel has been answered.
func (op operation) cancelRestless(w *workflow.Run, key string) error {
	child := workflow.Child(w, restless, key, none{})
	if err := w.After(time.Duration(op.N-1) * 251 * time.Millisecond).Err(); err != nil {
		return err
	}
	if err := workflow.Call(w, restless.CancelCommand(), key, none{}).Err(); err != nil {
		return err
	}
	before, err := workflow.Call(w, countSteps, key, none{}).Wait()
	if err := errors.Join(err, matches(child.Err(), workflow.ErrCanceled)); err != nil {
		return err
	}
	after, err := workflow.Call(w, countSteps, key, none{}).Wait()
	if err == nil && after != before {
		return book(w, misreadKey, stepAfterCancel)
	}
	return err
}
