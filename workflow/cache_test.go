package workflow_test

import (
	"context"
	"testing"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

func TestUnexportedFieldBesideOthersHoldsTheRun(t *testing.T) {
	type sum struct{ N, double int }
	command := typed.Command[sum, sum]{Service: "flows", Name: "sum"}
	task := typed.Task[sum, int]{Service: "flows", Name: "report"}
	fn := func(w *workflow.Run, _ int) (_ int, err error) {
		switch w.Key() {
		case "call":
			err = workflow.Call(w, command, "k", sum{1, 2}).Err()
		case "reply":
			_, err = workflow.Call(w, command, "k", sum{}).Wait()
		case "task":
			err = workflow.Do(w, task, sum{1, 2}).Err()
		case "local":
			_, err = workflow.Update(w, "set", func(*int) (sum, error) { return sum{1, 2}, nil })
		}
		return 0, err
	}
	tell(t, 1, fn, func(_ *testing.T, s story) {
		for _, key := range []string{"call", "reply", "task", "local"} {
			s.start(key, 0)
			s.awaitState(key, workflow.Held, "double is not exported")
		}
	},
		command.By(func(*ringcore.Tx, sum) (sum, error) { return sum{1, 2}, nil }),
		task.By(func(context.Context, typed.Run, sum) (int, error) { return 0, nil }))
}

func TestCacheInTheStateOnlyWarns(t *testing.T) {
	type sum struct{ N, double int }
	type hidden struct{ cents int }
	add := func(s *sum) (int, error) {
		s.N++
		s.double = 2 * s.N
		return s.double, nil
	}
	fn := func(w *workflow.Run, _ int) (int, error) {
		if w.Key() == "hidden" {
			return workflow.Update(w, "add", func(s *hidden) (int, error) {
				s.cents++
				return 0, nil
			})
		}
		_, _ = workflow.Update(w, "add", add)
		return workflow.Update(w, "add", add)
	}
	tell(t, 1, fn, func(_ *testing.T, s story) {
		s.start("cached", 0)
		s.awaitState("cached", workflow.Completed, "")
		s.wantResult("cached", 4, nil)
		s.wantWarning("double")
		s.start("hidden", 0)
		s.awaitState("hidden", workflow.Held, "cents")
	})
}
