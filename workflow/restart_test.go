package workflow_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// fetchPage returns a text of so many bytes.
var fetchPage = typed.Task[int, string]{Service: "flows", Name: "fetch-page"}

func onFetchPage(_ context.Context, _ typed.Run, size int) (string, error) {
	return strings.Repeat("x", size), nil
}

func TestLoopThatObeysShouldRestartGetsNoWarning(t *testing.T) {
	const largestResult = 1<<20 - 1<<10
	fetch := func(w *workflow.Run) error { return workflow.Do(w, fetchPage, largestResult).Err() }
	for name, c := range map[string]struct {
		rounds int
		round  func(*workflow.Run) error
	}{
		"steps":         {workflow.MaxSteps + 100, func(w *workflow.Run) error { w.Now(); return nil }},
		"large results": {9, fetch},
		"large batches": {3, func(w *workflow.Run) error {
			_, err := workflow.Each(w, fetchPage, slices.Repeat([]int{largestResult}, 11), workflow.Pace{})
			return err
		}},
	} {
		t.Run(name, func(t *testing.T) {
			fn := func(w *workflow.Run, done int) (int, error) {
				for ; done < c.rounds; done++ {
					if w.ShouldRestart() {
						return flow.Restart(done)
					}
					if err := c.round(w); err != nil {
						return 0, err
					}
				}
				return done, nil
			}
			tell(t, 1, fn, func(t *testing.T, s story) {
				s.start("a", 0)
				s.wantResult("a", c.rounds, nil)
				if warnings := s.Warnings(); len(warnings) > 0 {
					t.Errorf("warnings: %q", warnings)
				}
			}, fetchPage.By(onFetchPage))
		})
	}
}

func TestShouldRestartIsAddedToALoopWhoseRunIsLong(t *testing.T) {
	release := func(asks bool) function {
		return func(w *workflow.Run, restarts int) (int, error) {
			for restarts == 0 {
				if asks && w.ShouldRestart() {
					_ = workflow.Call(w, note, "a", 1).Err() // the replay after it must get the same answers
					return flow.Restart(1)
				}
				for range workflow.MaxSteps/4 + 1 {
					w.Now()
				}
				_ = number.Next(w).Err()
			}
			if w.ShouldRestart() {
				return 0, errGivenUp
			}
			return number.Next(w).Wait()
		}
	}
	tell(t, 1, release(false), func(t *testing.T, s story) {
		s.start("a", 0)
		s.signal("a", 1)
		s.wantWarning("w.ShouldRestart()")
		s.wantWarning("Workflow.Resident")
		s.deploy(s.Nodes(), flow.By(release(true)))
		s.signal("a", 2)
		s.signal("a", 3)
		s.wantResult("a", 3, nil)
		s.wantNotes("a", 1)
	})
}

func TestShouldRestartReturnsAfterARollback(t *testing.T) {
	release := func(restart func() (int, error)) function {
		return func(w *workflow.Run, restarts int) (int, error) {
			for restarts == 0 {
				if restart != nil && w.ShouldRestart() {
					return restart()
				}
				for range workflow.MaxSteps/8 + 1 {
					w.Now()
				}
				_ = number.Next(w).Err()
			}
			return 7, nil
		}
	}
	tell(t, 1, release(func() (int, error) { panic("oops") }), func(_ *testing.T, s story) {
		s.startWaiting("a")
		s.signal("a", 1)
		s.signal("a", 1)
		s.awaitState("a", workflow.Held, "oops")
		s.deploy(s.Nodes(), flow.By(release(nil)))
		s.awaitState("a", workflow.Running, "")
		time.Sleep(time.Second)
		s.deploy(s.Nodes(), flow.By(release(func() (int, error) { return flow.Restart(1) })))
		s.signal("a", 1)
		s.awaitState("a", workflow.Completed, "")
		s.wantResult("a", 7, nil)
	})
}

func TestShouldRestartKeepsItsAnswersAroundAWait(t *testing.T) {
	release := func(readsFirstPages bool) function {
		return func(w *workflow.Run, _ int) (int, error) {
			for range 3 {
				if page := workflow.Do(w, fetchPage, 800_000); readsFirstPages {
					_ = page.Err()
				}
			}
			_ = workflow.Do(w, fetchPage, 800_000).Err()
			_ = workflow.Do(w, fetchPage, 800_000).Err()
			last := workflow.Do(w, fetchPage, 800_000)
			before := w.ShouldRestart()
			_ = last.Err()
			after := w.ShouldRestart()
			_ = workflow.Call(w, note, "a", 1).Err()
			n, err := number.Next(w).Wait()
			if before || !after || !w.ShouldRestart() {
				return 0, errGivenUp
			}
			return n, err
		}
	}
	tell(t, 1, release(false), func(t *testing.T, s story) {
		s.start("a", 0)
		time.Sleep(time.Second)
		s.wantNotes("a", 1)
		s.deploy(s.Nodes(), flow.By(release(true)), fetchPage.By(onFetchPage))
		s.signal("a", 7)
		s.wantResult("a", 7, nil)
	}, fetchPage.By(onFetchPage))
}

func TestLoopGoesOnAlthoughTheStepsBeforeItAreLong(t *testing.T) {
	const rounds = 3
	fn := func(w *workflow.Run, done int) (int, error) {
		if journals, _ := workflow.Call(w, note, "journals", 1).Wait(); journals > rounds {
			return 0, errGivenUp
		}
		for range 3 {
			_ = workflow.Do(w, fetchPage, 800_000).Err()
		}
		w.Logger().Debug("the loop begins", "long", w.ShouldRestart()) // asking twice is no round
		for ; done < rounds; done++ {
			if w.ShouldRestart() {
				return flow.Restart(done)
			}
			w.Now()
		}
		return done, nil
	}
	tell(t, 1, fn, func(_ *testing.T, s story) {
		s.start("a", 0)
		s.wantResult("a", rounds, nil)
		s.wantNotes("journals", 1, 1, 1)
		s.wantQuiet()
	}, fetchPage.By(onFetchPage))
}
