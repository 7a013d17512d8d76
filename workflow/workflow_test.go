package workflow_test

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

var flow = workflow.Workflow[int, int]{Service: "flows", Name: "flow", Public: true, Keep: time.Hour, KeepExhausted: 7 * 24 * time.Hour, Overdue: 2 * time.Hour}

type function = func(*workflow.Run, int) (int, error)

// story is a cluster that runs flow.
type story struct {
	*ringcoretest.Cluster
	t *testing.T
}

func tell(t *testing.T, nodes int, fn function, test func(*testing.T, story), parts ...workflow.Part) {
	ringcoretest.Simulate(t, nodes, config(append(parts, flow.By(fn))...), func(t *testing.T, c *ringcoretest.Cluster) { test(t, story{c, t}) })
}

func (s story) start(key string, n int) {
	s.t.Helper()
	must(s.t, flow.Start(s.t.Context(), s.Node(0), key, n))
}

func (s story) signal(key string, n int) {
	s.t.Helper()
	must(s.t, number.Send(s.t.Context(), s.Node(0), key, n))
}

func (s story) wantResult(key string, want int, wantErr error) {
	s.t.Helper()
	if got, err := flow.Result(s.t.Context(), s.Node(0), key); got != want || !errors.Is(err, wantErr) {
		s.t.Fatalf("%s has ended with %d, %v; want %d, %v", key, got, err, want, wantErr)
	}
}

func (s story) wantNotes(key string, want ...int) {
	s.t.Helper()
	if got, _ := notes.Do(s.t.Context(), s.Node(0), key, none{}); !slices.Equal(got, want) {
		s.t.Fatalf("the ledger of %s is %v, want %v", key, got, want)
	}
}

func (s story) awaitState(key string, want workflow.State, reason string) (status workflow.Status) {
	s.t.Helper()
	ringcoretest.Eventually(s.t, key+" is "+string(want), func() (err error) {
		status, err = flow.Status().Do(s.t.Context(), s.Node(0), key, none{})
		if err == nil && (status.State != want || !strings.Contains(status.Reason, reason)) {
			err = fmt.Errorf("it is %s: %s", status.State, status.Reason)
		}
		return err
	})
	return status
}

func (s story) wantWarning(text string) {
	s.t.Helper()
	ringcoretest.Eventually(s.t, "status warns", func() error {
		if all := strings.Join(s.Warnings(), "\n"); !strings.Contains(all, text) {
			return fmt.Errorf("%q lacks %q", all, text)
		}
		return nil
	})
}

func (s story) deploy(nodes []*ringcore.Node, parts ...workflow.Part) {
	for _, n := range nodes {
		s.Stop(n)
		s.RestartWith(n, config(parts...))
	}
	s.Settle()
}

func (s story) awaitChange(c workflow.Change) {
	s.t.Helper()
	ringcoretest.Eventually(s.t, "all have the change", func() error {
		if slices.ContainsFunc(s.Nodes(), func(n *ringcore.Node) bool { return n.Capability("flows."+c.Name) == 0 }) {
			return errors.New("not yet")
		}
		return nil
	})
}

func readsOne(w *workflow.Run, _ int) (int, error) { return number.Next(w).Wait() }

func TestKeyHasOneRunUntilThatIsForgotten(t *testing.T) {
	tell(t, 1, readsOne, func(t *testing.T, s story) {
		s.wantResult("a", 0, ringcore.ErrNotFound)
		s.signal("a", 7)
		s.signal("a", 8)
		s.start("a", 1)
		s.start("a", 1)
		must(t, matches(flow.Start(t.Context(), s.Node(0), "a", 2), ringcore.ErrConflict))
		s.wantResult("a", 7, nil)
		must(t, matches(number.Send(t.Context(), s.Node(0), "a", 9), ringcore.ErrConflict))

		s.Skip(61 * time.Minute)
		s.wantResult("a", 0, ringcore.ErrNotFound)
		s.start("a", 2)
		s.Skip(121 * time.Minute)
		s.wantWarning("has not ended after 2h")
		s.signal("a", 10)
		s.wantResult("a", 10, nil)
	})
}

func TestEndUserSeesOnlyOwnRuns(t *testing.T) {
	tell(t, 1, readsOne, func(t *testing.T, s story) {
		ann, bob := ringcoretest.As(s.Node(0), "ann"), ringcoretest.As(s.Node(0), "bob")
		must(t, flow.Start(t.Context(), ann, "a", 1))
		must(t, matches(flow.Start(t.Context(), bob, "a", 1), ringcore.ErrConflict))
		must(t, matches(flow.Cancel(t.Context(), bob, "a"), ringcore.ErrNotFound))
		_, err := flow.Result(t.Context(), bob, "a")
		must(t, matches(err, ringcore.ErrNotFound))
		if flow.Kill(t.Context(), ann, "a") == nil || number.Send(t.Context(), ann, "a", 1) == nil {
			t.Error("an end user has called a method that is not public")
		}
		if status, err := flow.Status().Do(t.Context(), ann, "a", none{}); status.State != workflow.Running || status.Steps != nil {
			t.Errorf("ann sees %+v, %v", status, err)
		}
		must(t, flow.Cancel(t.Context(), ann, "a"))
		s.awaitState("a", workflow.Canceled, "")
	})
}

func TestSignalThatLosesStaysUnread(t *testing.T) {
	fn := func(w *workflow.Run, _ int) (int, error) {
		timer, signal := w.After(time.Second), number.Next(w)
		_ = w.After(time.Minute).Err()
		if _, err := wins(w, timer, signal); err != nil {
			return 0, err
		}
		return number.Next(w).Wait()
	}
	tell(t, 1, fn, func(_ *testing.T, s story) {
		s.start("a", 0)
		s.Skip(10 * time.Second)
		s.signal("a", 7)
		s.Skip(time.Minute)
		s.wantResult("a", 7, nil)
	})
}

func TestMistakesHoldTheirRunUntilTheCodeIsRight(t *testing.T) {
	mistakes := []struct {
		reason string
		make   func(w *workflow.Run) error
	}{
		{"has panicked after 1 steps: oops", func(*workflow.Run) error { panic("oops") }},
		{"nil pointer", func(*workflow.Run) error { return (*typed.Problem)(nil) }},
		{"a deferred function takes another", func(w *workflow.Run) error {
			defer workflow.Call(w, note, w.Key(), 2)
			panic("oops")
		}},
		{"cannot be stored as JSON", func(w *workflow.Run) error {
			func() {
				defer func() { _ = recover() }()
				_, _ = workflow.Local(w, "ratio", func() (float64, error) { return math.NaN(), nil })
			}()
			return w.After(0).Err()
		}},
		{"Undo function 1 has failed", func(w *workflow.Run) error {
			w.Undo(func() error { return errRefused })
			return errGivenUp
		}},
		{"local step 2 uses its Run", func(w *workflow.Run) error {
			_, err := workflow.Local(w, "nested", func() (none, error) { return w.After(0).Wait() })
			return err
		}},
		{"step 2 (local long): the value has", func(w *workflow.Run) error {
			_, err := workflow.Local(w, "long", func() ([]byte, error) { return make([]byte, 3<<20), nil })
			return err
		}},
		{"pass the task to", func(w *workflow.Run) error {
			return workflow.Do(w, typed.Task[int, int]{Service: "flows", Name: "other"}, 1).Err()
		}},
		{"pass the workflow to", func(w *workflow.Run) error { return workflow.Child(w, interpret, "child", nil).Err() }},
		{"(call absent/note) cannot begin", func(w *workflow.Run) error {
			return workflow.Call(w, typed.Command[int, int]{Service: "absent", Name: "note"}, "a", 1).Err()
		}},
		{"(child absent/flow) cannot begin", func(w *workflow.Run) error {
			return workflow.Child(w, workflow.Workflow[int, int]{Service: "absent", Name: "flow"}, "a", 1).Err()
		}},
		{"pass the signal to", func(w *workflow.Run) error {
			return workflow.Signal[int]{Service: "flows", Name: "other"}.Next(w).Err()
		}},
	}
	right := func(w *workflow.Run, _ int) (int, error) {
		_ = workflow.Call(w, note, w.Key(), 1).Err()
		return number.Next(w).Wait()
	}
	wrong := func(w *workflow.Run, i int) (int, error) {
		_ = workflow.Call(w, note, w.Key(), 1).Err()
		return 0, mistakes[i].make(w)
	}
	tell(t, 1, wrong, func(t *testing.T, s story) {
		for i, m := range mistakes {
			s.start(fmt.Sprint(i), i)
			s.awaitState(fmt.Sprint(i), workflow.Held, m.reason)
			s.signal(fmt.Sprint(i), 7)
		}
		s.wantWarning("is held")
		held, err := workflow.List("flows").All(t.Context(), s.Node(0), workflow.Filter{State: workflow.Held})
		if len(held) != len(mistakes) {
			t.Errorf("listed %v, %v", held, err)
		}
		s.deploy(s.Nodes(), flow.By(readsOne))
		s.awaitState("0", workflow.Held, "the journal has step 1 (call ledger/note), and the code takes (signal number)")
		s.deploy(s.Nodes(), flow.By(func(*workflow.Run, int) (int, error) { return 0, nil }))
		s.awaitState("0", workflow.Held, "the code ends before that")
		s.deploy(s.Nodes(), flow.By(right))
		for i := range mistakes {
			s.wantResult(fmt.Sprint(i), 7, nil)
			s.wantNotes(fmt.Sprint(i), 1)
		}
	})
}

func TestWarningEndsWithTheHold(t *testing.T) {
	tell(t, 1, func(*workflow.Run, int) (int, error) { panic("oops") }, func(t *testing.T, s story) {
		s.start("a", 0)
		s.start("b", 0)
		warningsAfterKilling := func(key string) string {
			must(t, flow.Kill(t.Context(), s.Node(0), key))
			time.Sleep(time.Minute)
			status, err := s.Node(0).Admin().Status(t.Context())
			must(t, err)
			return strings.Join(status.Warnings, "\n")
		}
		if all := warningsAfterKilling("a"); !strings.Contains(all, `key "b": a run of flow is held`) {
			t.Errorf("status says %s", all)
		}
		if all := warningsAfterKilling("b"); strings.Contains(all, "is held") {
			t.Errorf("status still says %s", all)
		}
	})
}

func TestInterruptedFunctionTakesNoSteps(t *testing.T) {
	fn := func(w *workflow.Run, _ int) (int, error) {
		defer func() { _ = recover() }()
		defer func() { _ = workflow.Call(w, note, "a", 1).Err() }()
		return number.Next(w).Wait()
	}
	tell(t, 1, fn, func(t *testing.T, s story) {
		s.start("a", 0)
		if status := s.awaitState("a", workflow.Running, ""); len(status.Steps) != 1 || !status.Steps[0].Awaited {
			t.Errorf("the steps are %+v", status.Steps)
		}
		s.signal("a", 7)
		s.wantResult("a", 7, nil)
		s.wantNotes("a", 1)
	})
}

func TestFullJournalIsUndone(t *testing.T) {
	fn := func(w *workflow.Run, size int) (int, error) {
		w.Undo(func() error { return workflow.Call(w, note, w.Key(), 1).Err() })
		for {
			_, _ = workflow.Local(w, "text", func() (string, error) { return strings.Repeat("x", size), nil })
		}
	}
	tell(t, 1, fn, func(_ *testing.T, s story) {
		for key, size := range map[string]int{"steps": 1, "bytes": 250 << 10} {
			s.start(key, size)
			s.wantResult(key, 0, workflow.ErrTooLong)
			s.wantNotes(key, 1)
		}
		s.wantWarning("over half of its journal")
	})
}

func TestRestartKeepsUnreadSignals(t *testing.T) {
	fn := func(w *workflow.Run, sum int) (int, error) {
		workflow.Do(w, double, 3) // its answer comes too late, and is for no other journal
		n, err := number.Next(w).Wait()
		if n == 0 {
			return sum, err
		}
		return flow.Restart(10*sum + n)
	}
	tell(t, 1, fn, func(_ *testing.T, s story) {
		for _, n := range []int{1, 2, 3} {
			s.signal("a", n)
		}
		s.start("a", 0)
		s.Skip(time.Minute)
		s.start("a", 0)
		s.signal("a", 0)
		s.wantResult("a", 123, nil)
	})
}

func TestTimeAndRandomNumbersStay(t *testing.T) {
	fn := func(w *workflow.Run, _ int) (int, error) {
		drawn := w.Now().UnixMicro() + w.Rand().Int64N(1<<40)
		first, _ := workflow.Local(w, "keep", func() (int64, error) { return drawn, nil })
		return int(drawn - first), w.After(time.Second).Err()
	}
	tell(t, 1, fn, func(_ *testing.T, s story) {
		s.start("a", 0)
		s.wantResult("a", 0, nil)
	})
}

func TestCancelOfAHeldRunComesBeforeLaterOutcomes(t *testing.T) {
	wrong := func(w *workflow.Run, _ int) (int, error) {
		w.After(time.Second)
		panic("oops")
	}
	tell(t, 1, wrong, func(t *testing.T, s story) {
		s.start("a", 0)
		must(t, flow.Cancel(t.Context(), s.Node(0), "a"))
		s.Skip(2 * time.Second)
		s.deploy(s.Nodes(), flow.By(func(w *workflow.Run, _ int) (int, error) { return 0, w.After(time.Second).Err() }))
		s.wantResult("a", 0, workflow.ErrCanceled)
	})
}

func TestKeyThatIsNoTextIsRefused(t *testing.T) {
	fn := func(w *workflow.Run, _ int) (int, error) { return workflow.Child(w, flow, "\xff", 0).Wait() }
	tell(t, 1, fn, func(t *testing.T, s story) {
		must(t, matches(flow.Start(t.Context(), s.Node(0), "\xff", 0), ringcore.ErrBadRequest))
		s.start("a", 0)
		s.wantResult("a", 0, ringcore.ErrBadRequest)
	})
}

func TestKillRemovesSignalsThatWaitForAStart(t *testing.T) {
	tell(t, 1, readsOne, func(t *testing.T, s story) {
		s.signal("a", 1)
		must(t, flow.Kill(t.Context(), s.Node(0), "a"))
		must(t, matches(flow.Kill(t.Context(), s.Node(0), "a"), ringcore.ErrNotFound))
		s.start("a", 0)
		s.signal("a", 7)
		s.wantResult("a", 7, nil)
	})
}

func TestEndUserIsNotShownAStepsPanic(t *testing.T) {
	peek := typed.Command[none, int]{Service: "flows", Name: "peek"}
	fn := func(w *workflow.Run, _ int) (int, error) { return workflow.Call(w, peek, "bob", none{}).Wait() }
	tell(t, 1, fn, func(t *testing.T, s story) {
		ann := ringcoretest.As(s.Node(0), "ann")
		must(t, flow.Start(t.Context(), ann, "a", 0))
		s.Skip(20 * time.Minute)
		whole := s.awaitState("a", workflow.Failed, "").Problem
		_, err := flow.Result(t.Context(), ann, "a")
		must(t, matches(err, ringcore.ErrInternal))
		status, _ := flow.Status().Do(t.Context(), ann, "a", none{})
		if shown := fmt.Sprint(err, status.Problem); strings.Contains(shown, "81234") || !strings.Contains(whole.Detail, "81234") {
			t.Errorf("ann sees %s, and the operator %v", shown, whole)
		}
	}, peek.By(func(*ringcore.Tx, none) (int, error) { panic("salary 81234") }))
}
