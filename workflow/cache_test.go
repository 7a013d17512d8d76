package workflow_test

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

func TestCacheInAResultHoldsTheRun(t *testing.T) {
	type sum struct{ N, double int }
	command := typed.Command[none, sum]{Service: "flows", Name: "sum"}
	fn := func(w *workflow.Run, _ int) (_ int, err error) {
		if w.Key() == "reply" {
			_, err = workflow.Call(w, command, "k", none{}).Wait()
		} else {
			_, err = workflow.Update(w, "set", func(*int) (sum, error) { return sum{1, 2}, nil })
		}
		return 0, err
	}
	tell(t, 1, fn, func(_ *testing.T, s story) {
		for _, key := range []string{"reply", "local"} {
			s.start(key, 0)
			s.awaitState(key, workflow.Held, "double is not exported")
		}
	}, command.By(func(*ringcore.Tx, none) (sum, error) { return sum{1, 2}, nil }))
}

type cachedSum struct{ N, double int }

// passEachWay runs a story for each kind of step with arguments. The run gives args() to that step, which returns what it
// reads of them.
func passEachWay[A any](t *testing.T, args func() A, read func(A) int, test func(story)) {
	testenv.Long(t)
	command := typed.Command[A, int]{Service: "flows", Name: "command"}
	task := typed.Task[A, int]{Service: "flows", Name: "task"}
	child := workflow.Workflow[A, int]{Service: "flows", Name: "child"}
	parts := []workflow.Part{
		command.By(func(_ *ringcore.Tx, a A) (int, error) { return read(a), nil }),
		task.By(func(_ context.Context, _ typed.Run, a A) (int, error) { return read(a), nil }),
		child.By(func(_ *workflow.Run, a A) (int, error) { return read(a), nil }),
	}
	for name, fn := range map[string]function{
		"call":  func(w *workflow.Run, _ int) (int, error) { return workflow.Call(w, command, "k", args()).Wait() },
		"task":  func(w *workflow.Run, _ int) (int, error) { return workflow.Do(w, task, args()).Wait() },
		"child": func(w *workflow.Run, _ int) (int, error) { return workflow.Child(w, child, "k", args()).Wait() },
	} {
		t.Run(name, func(t *testing.T) {
			tell(t, 1, fn, func(_ *testing.T, s story) {
				s.start("a", 0)
				test(s)
			}, parts...)
		})
	}
}

func TestCacheInTheArgumentsOfAStepOnlyWarns(t *testing.T) {
	args := func() cachedSum { return cachedSum{1, 2} }
	passEachWay(t, args, func(c cachedSum) int { return c.N }, func(s story) {
		s.awaitState("a", workflow.Completed, "")
		s.wantResult("a", 1, nil)
		s.wantWarning("in a stored workflow_test.cachedSum, double")
	})
}

func TestArgumentsWithACacheAreCompared(t *testing.T) {
	var calls atomic.Int32
	alternating := func() cachedSum { return cachedSum{int(calls.Add(1) % 2), 2} }
	passEachWay(t, alternating, func(c cachedSum) int { return c.N }, func(s story) {
		s.wantWarning("other arguments from one replay to the next")
	})
}

func TestArgumentsThatKeepNothingHoldTheRun(t *testing.T) {
	args := func() money { return money{5} }
	passEachWay(t, args, func(m money) int { return m.cents }, func(s story) {
		s.awaitState("a", workflow.Held, "cents")
	})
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
