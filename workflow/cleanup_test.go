package workflow_test

import (
	"errors"
	"testing"
	"time"

	"github.com/ringcore/ringcore/workflow"
)

func TestCleanUpInADeferredFunctionIsNoIgnoredCancel(t *testing.T) {
	fn := func(w *workflow.Run, _ int) (_ int, err error) {
		defer func() {
			_, waited := w.First(workflow.Do(w, double, 3), w.After(time.Hour))
			err = errors.Join(err, waited, book(w, "cleaned", 1))
		}()
		return readsOne(w, 0)
	}
	tell(t, 1, fn, func(_ *testing.T, s story) {
		s.start("a", 0)
		s.cancel("a", nil)
		s.wantResult("a", 0, workflow.ErrCanceled)
		s.wantNotes("cleaned", 1)
		s.wantQuiet()
	})
}

func TestWorkAfterAnIgnoredCancelWarnsWhenTheRunGoesOn(t *testing.T) {
	for name, goOn := range map[string]function{
		"completes": func(*workflow.Run, int) (int, error) { return 0, nil },
		"sleeps":    func(w *workflow.Run, _ int) (int, error) { return 0, w.After(time.Hour).Err() },
		"restarts":  func(*workflow.Run, int) (int, error) { return flow.Restart(0) },
	} {
		t.Run(name, func(t *testing.T) {
			fn := func(w *workflow.Run, _ int) (int, error) {
				_ = never.Next(w).Err()
				_ = workflow.Do(w, double, 1).Err()
				return goOn(w, 0)
			}
			tell(t, 1, fn, func(_ *testing.T, s story) {
				s.start("a", 0)
				s.cancel("a", nil)
				s.wantWarning("has gone on after a cancel")
			})
		})
	}
}
