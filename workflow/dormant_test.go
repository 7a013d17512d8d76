package workflow_test

import (
	"testing"
	"time"

	"github.com/ringcore/ringcore/workflow"
)

func TestRetryLeavesAStepWhoseWaitWasCanceled(t *testing.T) {
	fn := func(w *workflow.Run, n int) (int, error) {
		charge := workflow.Do(w, pay, hanging)
		w.Undo(func() error {
			_ = charge.Err()
			return nil
		})
		canceled := charge.Err()
		if err := workflow.Do(w, pay, n).Err(); err != nil {
			return 0, err
		}
		return 0, canceled
	}
	outage(t, fn, workflow.Running, func(t *testing.T, s story, p *provider) {
		time.Sleep(time.Second)
		s.do(flow.Cancel, "a")
		s.awaitState("a", workflow.Failed, "")
		p.recover()
		s.do(retryInBulk, "a")
		s.wantResult("a", 0, workflow.ErrCanceled)
		p.want(t, "a 99", 1, 1)
	})
}

func TestRetryRepeatsTheLoserOfARaceOnlyForAWait(t *testing.T) {
	type charge = *workflow.Future[int]
	for name, c := range map[string]struct {
		then    func(*workflow.Run, charge) error
		err     error
		tries   int
		warning string
	}{
		"gives up":  {then: func(*workflow.Run, charge) error { return errGivenUp }, err: errGivenUp, tries: 1},
		"completes": {then: func(*workflow.Run, charge) error { return nil }, tries: 1, warning: "has not repeated step 1"},
		"waits":     {then: func(_ *workflow.Run, f charge) error { return f.Err() }, tries: 2},
		"races": {tries: 2, then: func(w *workflow.Run, f charge) error {
			_, err := w.First(f, w.After(year))
			return err
		}},
		"cancels": {err: workflow.ErrCanceled, tries: 1, then: func(_ *workflow.Run, f charge) error {
			f.Cancel()
			return f.Err()
		}},
	} {
		fn := func(w *workflow.Run, n int) (int, error) {
			slow := workflow.Do(w, pay, hanging)
			_, _ = w.First(slow, w.After(time.Second))
			if err := workflow.Do(w, pay, n).Err(); err != nil {
				return 0, err
			}
			return 0, c.then(w, slow)
		}
		t.Run(name, func(t *testing.T) {
			outage(t, fn, workflow.Failed, func(t *testing.T, s story, p *provider) {
				s.do(flow.Retry, "a") // too early
				s.awaitState("a", workflow.Failed, "")
				p.recover()
				s.do(retryInBulk, "a")
				s.wantResult("a", 0, c.err)
				p.want(t, "a 99", c.tries, 1)
				s.wantWarning(c.warning)
			})
		})
	}
}

func TestCancelOfAWinnerHidesNoOutage(t *testing.T) {
	fn := func(w *workflow.Run, n int) (int, error) {
		charge := workflow.Do(w, pay, n)
		_, _ = w.First(charge, w.After(time.Hour))
		charge.Cancel()
		return charge.Wait()
	}
	outage(t, fn, workflow.Failed, func(t *testing.T, s story, p *provider) {
		s.wantReported("failed")
		p.recover()
		s.do(retryInBulk, "a")
		s.wantResult("a", 7, nil)
		p.want(t, "a 7", 3, 1)
	})
}

func TestRetryLeavesAStepThatTimedOut(t *testing.T) {
	for name, fn := range map[string]function{
		"deferred cancel": func(w *workflow.Run, n int) (int, error) {
			slow := workflow.Do(w, pay, hanging)
			defer slow.Cancel()
			_, _ = w.First(slow, w.After(time.Second))
			return workflow.Do(w, pay, n).Wait()
		},
		"no step since": func(w *workflow.Run, n int) (int, error) {
			slow, other := workflow.Do(w, pay, hanging), workflow.Do(w, pay, n)
			_, _ = w.First(slow, w.After(time.Second))
			return other.Wait()
		},
	} {
		t.Run(name, func(t *testing.T) {
			outage(t, fn, workflow.Failed, func(t *testing.T, s story, p *provider) {
				p.recover()
				s.do(retryInBulk, "a")
				s.wantResult("a", 7, nil)
				time.Sleep(time.Second)
				p.want(t, "a 99", 1, 1)
			})
		})
	}
}
