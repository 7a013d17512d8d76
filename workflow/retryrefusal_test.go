package workflow_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/workflow"
)

var retries = map[string]repair{"by key": flow.Retry, "in bulk": retryInBulk}

// failsBeside returns a parent whose own step fails while its child runs.
func failsBeside(child function) function {
	return func(w *workflow.Run, n int) (int, error) {
		if w.Key() == "child" {
			return child(w, n)
		}
		running := workflow.Child(w, flow, "child", n)
		_ = w.After(10 * time.Second).Err()
		if err := workflow.Do(w, pay, n).Err(); err != nil {
			return 0, err
		}
		return running.Wait()
	}
}

func TestRefusalStandsInARunThatABugHolds(t *testing.T) {
	fn := func(w *workflow.Run, _ int) (int, error) { panic(workflow.Do(w, pay, declined).Err()) }
	outage(t, fn, workflow.Held, func(_ *testing.T, s story, _ *provider) {
		for _, retry := range retries {
			s.wantConflict(retry, "a", "release")
		}
	})
}

func TestRefusalStandsBesideAnExhaustedStepOfAnUndo(t *testing.T) {
	fn := func(w *workflow.Run, n int) (int, error) {
		w.Undo(func() error {
			refused := workflow.Do(w, pay, declined)
			exhausted := workflow.Do(w, pay, n)
			_ = refused.Err()
			return exhausted.Err()
		})
		return 0, errGivenUp
	}
	for name, retry := range retries {
		t.Run(name, func(t *testing.T) {
			outage(t, fn, workflow.Held, func(t *testing.T, s story, p *provider) {
				p.recover()
				s.do(retry, "a")
				s.wantResult("a", 0, errGivenUp)
				p.want(t, "a 0", 1, 1)
			})
		})
	}
}

func TestRefusedUndoIsRetriedOnlyByKey(t *testing.T) {
	fn := func(w *workflow.Run, _ int) (int, error) {
		w.Undo(func() error { return workflow.Do(w, pay, declined).Err() })
		return 0, errGivenUp
	}
	outage(t, fn, workflow.Held, func(t *testing.T, s story, p *provider) {
		s.wantConflict(retryInBulk, "a", "by its key")
		s.do(flow.Retry, "a")
		s.awaitState("a", workflow.Held, "")
		p.want(t, "a 0", 2, 1)
	})
}

func TestRefusalStandsInAChildThatItsParentCanceled(t *testing.T) {
	child := func(w *workflow.Run, _ int) (int, error) {
		refused := workflow.Do(w, pay, declined)
		if err := workflow.Do(w, pay, hanging).Err(); err != nil {
			return 0, err
		}
		return refused.Wait()
	}
	for name, retry := range retries {
		t.Run(name, func(t *testing.T) {
			outage(t, failsBeside(child), workflow.Failed, func(t *testing.T, s story, p *provider) {
				p.recover()
				s.do(retry, "a")
				s.wantResult("a", 0, errRefused)
				p.want(t, "child 0", 1, 1)
			})
		})
	}
}

func TestRetryOfAParentLeavesAChildThatAUserStopped(t *testing.T) {
	fn := func(w *workflow.Run, n int) (int, error) {
		if w.Key() == "child" {
			return readsOne(w, n)
		}
		child := workflow.Child(w, flow, "child", n)
		paid := workflow.Do(w, pay, n)
		if err := child.Err(); !errors.Is(err, workflow.ErrCanceled) && !errors.Is(err, workflow.ErrKilled) {
			return 0, err
		}
		return paid.Wait()
	}
	for state, stop := range map[workflow.State]repair{workflow.Canceled: flow.Cancel, workflow.Killed: flow.Kill} {
		t.Run(string(state), func(t *testing.T) {
			outage(t, fn, workflow.Running, func(_ *testing.T, s story, p *provider) {
				s.awaitState("child", workflow.Running, "")
				s.do(stop, "child")
				s.wantResult("a", 0, ringcore.ErrService)
				s.awaitState("child", state, "")
				s.Skip(3 * oneDay) // the child is no longer kept
				p.recover()
				s.do(retryInBulk, "a")
				s.wantResult("a", 7, nil)
			})
		})
	}
}

func TestReturnedRefusalHidesNoLaterStepThatRanOutOfTries(t *testing.T) {
	fn := func(w *workflow.Run, n int) (int, error) {
		refusal := workflow.Do(w, pay, declined).Err()
		_ = workflow.Do(w, pay, -n).Err()
		return 0, refusal
	}
	outage(t, fn, workflow.Failed, func(t *testing.T, s story, p *provider) {
		s.wantReported("failed")
		p.recover()
		s.do(retryInBulk, "a")
		s.wantResult("a", 0, errRefused)
		s.wantReported()
		p.want(t, "a -7", 3, 1)
		p.want(t, "a 0", 1, 1)
	})
}

func TestCleanUpThatIgnoresAnOutageIsSeen(t *testing.T) {
	inUndo := func(w *workflow.Run, n int) (int, error) {
		w.Undo(func() error {
			_ = workflow.Do(w, pay, -n).Err()
			return nil
		})
		return readsOne(w, n)
	}
	inline := func(w *workflow.Run, n int) (int, error) {
		_, err := readsOne(w, n)
		_ = workflow.Do(w, pay, -n).Err()
		return 0, err
	}
	for _, fn := range []function{inUndo, inline} {
		outage(t, fn, workflow.Running, func(_ *testing.T, s story, _ *provider) {
			s.do(flow.Cancel, "a")
			s.wantWarning("has ignored that step 2 (task pay) ran out of tries")
		})
	}
}

func TestBulkRetryRepeatsNoRefusalThatAChildHasDisguised(t *testing.T) {
	fn := func(w *workflow.Run, n int) (int, error) {
		if w.Key() == "child" {
			return 0, errors.New(workflow.Do(w, pay, declined).Err().Error())
		}
		w.Undo(func() error { return book(w, "a", -1) })
		return workflow.Child(w, flow, "child", n).Wait()
	}
	outage(t, fn, workflow.Failed, func(_ *testing.T, s story, _ *provider) { s.wantConflict(retryInBulk, "a", riskyChild) })
}

func TestRefusalThatWrapsAnOutageRaisesTheAlert(t *testing.T) {
	fn := func(w *workflow.Run, n int) (int, error) {
		_, err := apologizes(w, n)
		return 0, fmt.Errorf("%w: %w", errGivenUp, err)
	}
	outage(t, fn, workflow.Failed, func(_ *testing.T, s story, _ *provider) { s.wantReported("failed") })
}
