package workflow_test

import (
	"errors"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/workflow"
)

func refundsOnCancel(w *workflow.Run, n int) (int, error) {
	if err := w.After(time.Hour).Err(); w.Canceled() {
		return 0, errors.Join(err, workflow.Do(w, pay, -n).Err())
	}
	return n, nil
}

func TestCleanUpAfterACancelCanRunOutOfTries(t *testing.T) {
	outage(t, refundsOnCancel, workflow.Running, func(t *testing.T, s story, p *provider) {
		s.do(flow.Cancel, "a")
		s.wantReported("failed")
		p.recover()
		s.do(retryInBulk, "a")
		s.awaitState("a", workflow.Canceled, "")
		p.want(t, "a -7", 3, 1)
	})
}

func TestParentIsRetriedOnlyAfterTheCleanUpOfItsChild(t *testing.T) {
	outage(t, failsBeside(refundsOnCancel), workflow.Failed, func(t *testing.T, s story, p *provider) {
		p.recover()
		s.do(flow.RetryAfresh, "a")
		s.wantWarning("Retry it by its own key")
		s.wantResult("a", 0, ringcore.ErrService)
		s.do(flow.Retry, "child")
		s.awaitState("child", workflow.Canceled, "")
		s.do(flow.RetryAfresh, "a")
		s.Skip(90 * time.Minute)
		s.wantResult("a", 7, nil)
		p.want(t, "child -7", 3, 1)
		s.wantReported()
	})
}

func TestRetryRepeatsNoStepFromBeforeAUsersCancel(t *testing.T) {
	fn := func(w *workflow.Run, n int) (int, error) {
		paid := workflow.Do(w, pay, n)
		if errors.Join(w.After(year).Err(), paid.Err()) != nil {
			return 0, errGivenUp
		}
		return n, nil
	}
	outage(t, fn, workflow.Running, func(_ *testing.T, s story, _ *provider) {
		s.do(flow.Cancel, "a")
		s.wantResult("a", 0, errGivenUp)
		for _, retry := range retries {
			s.wantConflict(retry, "a", "was cancelled")
		}
	})
}

func TestParentDoesNotInterruptTheCleanUpOfItsChild(t *testing.T) {
	child := func(w *workflow.Run, _ int) (int, error) { return refundsOnCancel(w, -hanging) }
	outage(t, failsBeside(child), workflow.Running, func(t *testing.T, s story, _ *provider) {
		s.awaitState("child", workflow.Running, "")
		s.do(flow.Cancel, "child")
		s.wantWarning("its parent waits")
		if status := s.awaitState("child", workflow.Running, ""); status.Cancels != 1 {
			t.Errorf("the child has had %d cancels", status.Cancels)
		}
		s.do(flow.Cancel, "child")
		s.wantWarning("may be part of a clean-up")
		s.awaitState("a", workflow.Failed, "")
	})
}

func TestRetryDoesNotTurnAChildsRefusalIntoAnOutage(t *testing.T) {
	fn := func(w *workflow.Run, n int) (int, error) {
		if w.Key() == "child" {
			return 0, errRefused
		}
		return workflow.Child(w, flow, "child", n).Wait()
	}
	outage(t, fn, workflow.Failed, func(_ *testing.T, s story, _ *provider) {
		s.do(flow.Retry, "a")
		s.wantResult("a", 0, errRefused)
		s.wantWarning("an error of its own")
	})
}

func TestDeadlineThatPassedBeforeTheRetryIsSeen(t *testing.T) {
	child := func(w *workflow.Run, n int) (int, error) {
		deadline := w.After(time.Hour)
		winner, err := w.First(number.Next(w), deadline)
		if winner == deadline {
			return 0, errGivenUp
		}
		return n, err
	}
	for _, stopped := range []time.Duration{time.Hour - 30*time.Second, 2 * time.Hour} {
		outage(t, failsBeside(child), workflow.Failed, func(_ *testing.T, s story, p *provider) {
			s.Skip(stopped)
			p.recover()
			s.do(retryInBulk, "a")
			s.wantWarning("passed before its retry")
			s.Skip(3 * oneDay)
			s.wantResult("a", 0, errGivenUp)
		})
	}
}
