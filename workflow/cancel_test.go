package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

func (s story) cancel(key string, want error) {
	s.t.Helper()
	must(s.t, matches(flow.Cancel(s.t.Context(), s.Node(0), key), want))
}

func TestEachCancelEndsAWaitOrIsRefused(t *testing.T) {
	fn := func(w *workflow.Run, _ int) (int, error) {
		w.Undo(func() error { return number.Next(w).Err() })
		_ = never.Next(w).Err()
		return never.Next(w).Wait()
	}
	tell(t, 1, fn, func(_ *testing.T, s story) {
		s.start("a", 0)
		s.cancel("a", nil)
		if status := s.awaitState("a", workflow.Running, ""); status.Cancels != 1 {
			s.t.Errorf("status shows %d cancels", status.Cancels)
		}
		s.cancel("a", nil)
		s.awaitState("a", workflow.Undoing, "")
		s.wantWarning("has gone on after a cancel")
		s.signal("a", 1)
		s.wantResult("a", 0, workflow.ErrCanceled)
		s.cancel("a", nil)
	})
}

func TestUndoWaitsForATryThatIgnoresItsContext(t *testing.T) {
	for name, timeout := range map[string]time.Duration{"cancel": 0, "timeout": time.Second} {
		t.Run(name, func(t *testing.T) {
			charge := typed.Task[none, none]{Service: "flows", Name: "charge", Timeout: timeout, Retry: typed.Retry{Tries: 1}}
			var landed atomic.Bool
			onCharge := func(context.Context, typed.Run, none) (none, error) {
				time.Sleep(15 * time.Second)
				landed.Store(true)
				return none{}, nil
			}
			fn := func(w *workflow.Run, _ int) (int, error) {
				w.Undo(func() error { return book(w, "refunds", 1) })
				_ = workflow.Do(w, charge, none{}).Err()
				return 0, errGivenUp
			}
			tell(t, 1, fn, func(t *testing.T, s story) {
				s.start("a", 0)
				time.Sleep(time.Second)
				if timeout == 0 {
					s.cancel("a", nil)
				}
				s.wantResult("a", 0, errGivenUp)
				if !landed.Load() {
					t.Error("the refund has run before the charge")
					time.Sleep(15 * time.Second)
				}
				if step := s.awaitState("a", workflow.Failed, "").Steps[0]; step.Error != "" {
					t.Errorf("the charge has succeeded, and its step is %+v", step)
				}
			}, charge.By(onCharge))
		})
	}
}

func TestManyOpenChildrenAreCancelledOverSeveralTurns(t *testing.T) {
	testenv.Slow(t)
	const children = 160
	long := strings.Repeat("k", 8000)
	keyOf := func(parent string, i int) string { return fmt.Sprint(parent, i, long) }
	fn := func(w *workflow.Run, n int) (int, error) {
		for i := range n {
			workflow.Child(w, flow, keyOf(w.Key(), i), 0)
		}
		return 0, errors.Join(number.Next(w).Err(), w.After(time.Second).Err(), errGivenUp)
	}
	waits := func(w *workflow.Run, n int) (int, error) {
		if n == 0 {
			return readsOne(w, 0)
		}
		return fn(w, n)
	}
	tell(t, 1, waits, func(t *testing.T, s story) {
		s.start("fails", children)
		s.signal("fails", 1)
		s.Skip(time.Minute)
		s.awaitState("fails", workflow.Failed, "")

		s.start("killed", 30)
		s.awaitState(keyOf("killed", 29), workflow.Running, "")
		must(t, flow.Kill(t.Context(), s.Node(0), "killed"))
		s.awaitState(keyOf("killed", 29), workflow.Canceled, "")
	})
}

func TestFunctionTellsItsOwnCancelFromItsChilds(t *testing.T) {
	fn := func(w *workflow.Run, n int) (int, error) {
		if n == 0 {
			return readsOne(w, 0)
		}
		err := matches(workflow.Child(w, flow, w.Key()+"+", 0).Err(), workflow.ErrCanceled)
		if w.Canceled() {
			return 1, err
		}
		return 2, err
	}
	tell(t, 1, fn, func(t *testing.T, s story) {
		s.start("a", 1)
		s.start("b", 1)
		s.awaitState("b+", workflow.Running, "")
		s.cancel("a", nil)
		s.cancel("b+", nil)
		s.wantResult("a", 1, nil)
		s.wantResult("b", 2, nil)
		s.cancel("a", ringcore.ErrConflict)
		if warnings := s.Warnings(); len(warnings) > 0 {
			t.Errorf("warnings: %q", warnings)
		}
	})
}

// An older Ringcore may yet lead such a run, and would replay only one cancel.
func TestRunInTheOldFormatRefusesASecondCancel(t *testing.T) {
	swallows := flow.By(func(w *workflow.Run, _ int) (int, error) {
		_ = never.Next(w).Err()
		return readsOne(w, 0)
	})
	cfg := config(swallows)
	cfg.Hold = map[string]int{"workflow-journal": 0}
	ringcoretest.Simulate(t, 1, cfg, func(t *testing.T, c *ringcoretest.Cluster) {
		s := story{c, t}
		s.start("a", 0)
		s.deploy(s.Nodes(), swallows)
		s.cancel("a", nil)
		s.cancel("a", ringcore.ErrConflict)
		s.signal("a", 7)
		s.wantResult("a", 7, nil)
	})
}

func TestCancelOfARunThatGoesNoFurtherSucceeds(t *testing.T) {
	fn := func(w *workflow.Run, _ int) (int, error) {
		w.Undo(func() error { return never.Next(w).Err() })
		return readsOne(w, 0)
	}
	tell(t, 1, fn, func(t *testing.T, s story) {
		s.start("completed", 0)
		s.signal("completed", 1)
		s.cancel("completed", nil)
		s.start("a", 0)
		s.cancel("a", nil)
		s.cancel("a", nil)
		s.awaitState("a", workflow.Undoing, "")
		must(t, flow.Kill(t.Context(), s.Node(0), "a"))
		s.cancel("a", nil)
	})
}

func TestRunInTheOldFormatCancelsLargeTasksOverSeveralTurns(t *testing.T) {
	testenv.Long(t)
	upload := typed.Task[string, none]{Service: "flows", Name: "upload"}
	onUpload := func(ctx context.Context, _ typed.Run, _ string) (none, error) {
		<-ctx.Done()
		return none{}, ctx.Err()
	}
	text := strings.Repeat("x", 200<<10)
	cfg := config(upload.By(onUpload), flow.By(func(w *workflow.Run, _ int) (int, error) {
		for range 12 {
			workflow.Do(w, upload, text)
		}
		return 0, errors.Join(w.After(time.Second).Err(), errGivenUp)
	}))
	cfg.Hold = map[string]int{"workflow-journal": 0}
	ringcoretest.Simulate(t, 1, cfg, func(t *testing.T, c *ringcoretest.Cluster) {
		s := story{c, t}
		s.start("a", 0)
		s.awaitState("a", workflow.Failed, "")
	})
}
