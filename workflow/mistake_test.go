package workflow_test

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore/workflow"
)

func TestChildThatJoinsAnEarlierRunWarns(t *testing.T) {
	fn := func(w *workflow.Run, days int) (int, error) {
		if days == 0 {
			return 0, nil
		}
		_ = workflow.Child(w, flow, "report", 0).Err()
		return flow.Restart(days - 1)
	}
	tell(t, 1, fn, func(_ *testing.T, s story) {
		s.start("daily", 2)
		s.wantWarning(`under the key "report" was not started again for the run "daily"`)
	})
}

func TestSignalsThatNobodyReadsWarn(t *testing.T) {
	tell(t, 1, readsOne, func(_ *testing.T, s story) {
		s.signal("a", 1)
		s.signal("a", 2)
		s.Skip(25 * time.Hour)
		s.wantWarning("no run has started")
		s.start("a", 0)
		s.wantWarning("before its start")
		s.wantWarning(`has ended without reading a signal "number"`)
	})
}

func TestFailureThatNobodyWaitsForWarns(t *testing.T) {
	for _, endsFirst := range []bool{true, false} {
		fn := func(w *workflow.Run, _ int) (int, error) {
			workflow.Call(w, note, "a", 0)
			if endsFirst {
				return 0, nil
			}
			return 0, w.After(time.Second).Err()
		}
		tell(t, 1, fn, func(_ *testing.T, s story) {
			s.start("a", 0)
			s.wantWarning("zero_refused")
		})
	}
}

func TestStepInAGoroutineHoldsTheRun(t *testing.T) {
	fn := func(w *workflow.Run, _ int) (int, error) {
		timer := w.After(time.Second)
		if w.Key() == "channel" {
			result := make(chan error)
			go func() { result <- timer.Err() }()
			return 0, <-result
		}
		var wg sync.WaitGroup
		wg.Go(func() { _ = book(w, "a", 1) })
		wg.Go(func() {
			for timer.Err() != nil {
				w.Now()
			}
		})
		wg.Wait()
		return 0, nil
	}
	tell(t, 1, fn, func(_ *testing.T, s story) {
		for _, key := range []string{"group", "channel"} {
			s.start(key, 0)
			s.awaitState(key, workflow.Held, "goroutine")
		}
		s.wantNotes("a")
	})
}

func TestRecoverInALoopHoldsTheRun(t *testing.T) {
	fn := func(w *workflow.Run, _ int) (int, error) {
		try := func() (ok bool) {
			defer func() { _ = recover() }()
			return number.Next(w).Err() == nil
		}
		for {
			if try() {
				return 0, nil
			}
		}
	}
	tell(t, 1, fn, func(_ *testing.T, s story) {
		s.start("a", 0)
		s.awaitState("a", workflow.Held, "recover")
	})
}

func TestRecoverInALoopWithPausesHoldsTheRun(t *testing.T) {
	fn := func(w *workflow.Run, _ int) (int, error) {
		try := func() (ok bool) {
			defer func() { _ = recover() }()
			return number.Next(w).Err() == nil
		}
		for range 100 {
			if try() {
				break
			}
			time.Sleep(200 * time.Millisecond)
		}
		return 0, nil
	}
	tell(t, 1, fn, func(t *testing.T, s story) {
		s.start("a", 0)
		s.awaitState("a", workflow.Held, "recover")
		must(t, flow.Kill(t.Context(), s.Node(0), "a"))
	})
}

func TestUndoThatDoesNotWaitForAFailingStepWarns(t *testing.T) {
	fn := func(w *workflow.Run, _ int) (int, error) {
		w.Undo(func() error {
			workflow.Call(w, note, "", 1)
			return book(w, "stock", 1)
		})
		return 0, errGivenUp
	}
	tell(t, 1, fn, func(_ *testing.T, s story) {
		s.start("a", 0)
		s.wantResult("a", 0, errGivenUp)
		s.wantWarning("has not waited for a step that failed")
	})
}

func TestStartWithoutAKeySaysSo(t *testing.T) {
	tell(t, 1, readsOne, func(t *testing.T, s story) {
		if err := flow.Start(t.Context(), s.Node(0), "", 0); err == nil || !strings.Contains(err.Error(), "a run needs a key") {
			t.Errorf("got %v", err)
		}
	})
}
