package workflow_test

import (
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/workflow"
)

func TestCancelUndoesChildrenFirstAndKillNothing(t *testing.T) {
	fn := func(w *workflow.Run, depth int) (int, error) {
		w.Undo(func() error { return workflow.Call(w, note, w.Key()[:1], depth).Err() })
		if depth < 3 {
			return workflow.Child(w, flow, w.Key()+"+", depth+1).Wait()
		}
		return never.Next(w).Wait()
	}
	tell(t, 1, fn, func(t *testing.T, s story) {
		s.start("a", 1)
		s.start("b", 1)
		must(t, flow.Cancel(t.Context(), s.Node(0), "a"))
		must(t, flow.Kill(t.Context(), s.Node(0), "b"))
		s.wantResult("a", 0, workflow.ErrCanceled)
		s.wantNotes("a", 3, 2, 1)
		s.wantResult("b", 0, workflow.ErrKilled)
		s.awaitState("b+", workflow.Canceled, "")
		s.wantNotes("b", 3, 2)
	})
}

func TestChildThatJoinsARunTakesNothingFromItsStarter(t *testing.T) {
	fn := func(w *workflow.Run, n int) (int, error) {
		if n == 0 {
			return readsOne(w, 0)
		}
		return workflow.Child(w, flow, "ann's", 0).Wait()
	}
	tell(t, 1, fn, func(t *testing.T, s story) {
		must(t, flow.Start(t.Context(), ringcoretest.As(s.Node(0), "ann"), "ann's", 0))
		must(t, flow.Start(t.Context(), ringcoretest.As(s.Node(0), "bob"), "bob's", 1))
		s.start("trusted", 1)
		must(t, flow.Cancel(t.Context(), s.Node(0), "trusted"))
		s.wantResult("trusted", 0, workflow.ErrCanceled)
		s.signal("ann's", 7)
		s.wantResult("ann's", 7, nil)
		s.wantResult("bob's", 0, ringcore.ErrConflict)
	})
}

func TestCallerThatJoinsAChildKeepsItFromItsParentsCancel(t *testing.T) {
	fn := func(w *workflow.Run, _ int) (int, error) {
		if w.Key() == "child" {
			return readsOne(w, 0)
		}
		return workflow.Child(w, flow, "child", 0).Wait()
	}
	tell(t, 1, fn, func(t *testing.T, s story) {
		s.start("parent", 0)
		s.awaitState("child", workflow.Running, "")
		s.start("child", 0)
		must(t, flow.Cancel(t.Context(), s.Node(0), "parent"))
		s.wantResult("parent", 0, workflow.ErrCanceled)
		s.signal("child", 7)
		s.wantResult("child", 7, nil)
	})
}

func TestParentThatRestartsWaitsForItsChildOnce(t *testing.T) {
	fn := func(w *workflow.Run, round int) (int, error) {
		if w.Key() == "child" {
			return readsOne(w, 0)
		}
		child := workflow.Child(w, flow, "child", 0)
		if round < 6 {
			return flow.Restart(round + 1)
		}
		return child.Wait()
	}
	tell(t, 1, fn, func(t *testing.T, s story) {
		s.start("parent", 0)
		s.Skip(time.Minute)
		must(t, flow.Cancel(t.Context(), s.Node(0), "parent"))
		s.wantResult("parent", 0, workflow.ErrCanceled)
		s.awaitState("child", workflow.Canceled, "")
	})
}

// After an hour, later messages pass a start that waits for a release with its workflow.
func TestCancelThatOvertakesTheStartOfAChild(t *testing.T) {
	late := workflow.Workflow[int, int]{Service: "other", Name: "late"}
	release := func(other ...workflow.Part) ringcore.Config {
		cfg := config(flow.By(func(w *workflow.Run, _ int) (int, error) { return workflow.Child(w, late, "child", 0).Wait() }))
		cfg.Services = append(cfg.Services, workflow.Service("other", other...))
		return cfg
	}
	ringcoretest.Simulate(t, 1, release(), func(t *testing.T, c *ringcoretest.Cluster) {
		s := story{c, t}
		s.start("parent", 0)
		must(t, flow.Cancel(t.Context(), s.Node(0), "parent"))
		s.Skip(65 * time.Minute)
		s.awaitState("parent", workflow.Canceled, "")

		n := s.Node(0)
		s.Stop(n)
		s.RestartWith(n, release(late.By(func(*workflow.Run, int) (int, error) { return 0, nil })))
		s.Settle()
		s.Skip(10 * time.Minute)
		_, err := late.Result(t.Context(), s.Node(0), "child")
		must(t, matches(err, ringcore.ErrNotFound))
	})
}
