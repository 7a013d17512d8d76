package workflow_test

import (
	"testing"
	"time"

	"github.com/ringcore/ringcore/workflow"
)

func TestChildThatWasRetriedAloneIsRepeatedAfterALaterUndo(t *testing.T) {
	for name, undoesFirst := range map[string]bool{"parent resumes": false, "parent starts afresh": true} {
		fn := func(w *workflow.Run, n int) (int, error) {
			if w.Key() == "child" {
				return notesAndPays(w, n)
			}
			if undoesFirst {
				w.Undo(func() error { return book(w, "a", -1) })
			}
			if err := workflow.Child(w, flow, "child", n).Err(); err != nil {
				return 0, err
			}
			w.Undo(func() error { return book(w, "child", -1) })
			amount, _ := readsOne(w, n)
			return workflow.Do(w, pay, amount).Wait()
		}
		t.Run(name, func(t *testing.T) {
			outage(t, fn, workflow.Failed, func(_ *testing.T, s story, p *provider) {
				p.recover()
				s.do(flow.Retry, "child")
				s.wantResult("child", 7, nil)
				s.do(flow.RetryAfresh, "a")
				s.signal("a", declined)
				s.wantResult("a", 0, errRefused)
				s.wantNotes("child", 1, -1)
				s.do(flow.RetryAfresh, "a")
				s.signal("a", 5)
				s.wantResult("a", 5, nil)
				s.wantNotes("child", 1, -1, 1)
			})
		})
	}
}

func TestChildThatWasRetriedAloneIsCanceledWithItsParent(t *testing.T) {
	child := func(w *workflow.Run, n int) (int, error) {
		if _, err := notesAndPays(w, n); err != nil {
			return 0, err
		}
		return readsOne(w, n)
	}
	outage(t, parentOf(child), workflow.Failed, func(_ *testing.T, s story, p *provider) {
		p.recover()
		s.do(flow.Retry, "fails")
		s.do(flow.Retry, "a")
		time.Sleep(time.Second)
		s.do(flow.Cancel, "a")
		s.awaitState("fails", workflow.Canceled, "")
	})
}

func TestRetryDoubtsAChildThatCompletedAfterItsCancel(t *testing.T) {
	child := func(w *workflow.Run, n int) (int, error) {
		paid, err := notesAndPays(w, n)
		if w.Canceled() {
			return 0, nil
		}
		return paid, err
	}
	outage(t, parentOf(child), workflow.Failed, func(_ *testing.T, s story, p *provider) {
		p.recover()
		s.wantConflict(retryInBulk, "a", "may have stopped early")
		s.do(flow.Retry, "a")
		s.wantResult("a", 0, nil)
		s.wantWarning("may have stopped early")
	})
}

func TestBulkRetryOfAnUndoneParentRepeatsNoForgottenChild(t *testing.T) {
	brief := workflow.Workflow[int, int]{Service: "flows", Name: "brief", Keep: time.Hour}
	fn := func(w *workflow.Run, n int) (int, error) {
		w.Undo(func() error { return book(w, "a", -1) })
		return workflow.Child(w, brief, "child", n).Wait()
	}
	p := newProvider()
	tell(t, 1, fn, func(_ *testing.T, s story) {
		s.start("a", 7)
		s.awaitState("a", workflow.Failed, "")
		s.Skip(2 * time.Hour)
		p.recover()
		s.wantConflict(retryInBulk, "a", riskyChild)
		s.do(flow.RetryAfresh, "a")
		s.wantResult("a", 7, nil)
		s.wantNotes("child", 1, 1)
	}, brief.By(notesAndPays), pay.By(p.onPay))
}

func TestStatusTellsAChildFromItsParent(t *testing.T) {
	fn := func(w *workflow.Run, n int) (int, error) {
		if w.Key() == "child" {
			return n, nil
		}
		return workflow.Child(w, flow, "child", n).Wait()
	}
	tell(t, 1, fn, func(t *testing.T, s story) {
		s.start("parent", 1)
		parent := s.awaitState("parent", workflow.Completed, "")
		child := s.awaitState("child", workflow.Completed, "")
		if parent.Child || !child.Child {
			t.Errorf("Child is %v for the parent, and %v for the child", parent.Child, child.Child)
		}
	})
}

func TestChildThatAnotherParentHasRetriedIsNotRepeated(t *testing.T) {
	fn := func(w *workflow.Run, n int) (int, error) {
		switch w.Key() {
		case "child":
			return notesAndPays(w, n)
		case "a":
			w.Undo(func() error { return book(w, "a", -1) })
		}
		return workflow.Child(w, flow, "child", n).Wait()
	}
	outage(t, fn, workflow.Failed, func(_ *testing.T, s story, p *provider) {
		s.start("b", 7)
		s.awaitState("b", workflow.Failed, "")
		p.recover()
		s.do(flow.Retry, "b")
		s.wantResult("b", 7, nil)
		s.do(flow.RetryAfresh, "a")
		s.wantResult("a", 7, nil)
		s.wantNotes("child", 1)
	})
}

func TestChildIsNotRepeatedWhileItsCompensationRuns(t *testing.T) {
	fn := func(w *workflow.Run, n int) (int, error) {
		if w.Key() == "a" {
			w.Undo(func() error { return book(w, "a", -1) })
			return workflow.Child(w, flow, "child", n).Wait()
		}
		w.Undo(func() error {
			workflow.Do(w, pay, hanging) // the author forgets to wait
			return nil
		})
		return notesAndPays(w, n)
	}
	outage(t, fn, workflow.Failed, func(_ *testing.T, s story, p *provider) {
		p.awaitTry(s.t, "child", hanging)
		p.recover()
		s.wantConflict(retryInBulk, "a", "child")
		s.do(flow.RetryAfresh, "a")
		s.awaitState("a", workflow.Failed, "")
		s.wantNotes("child", 1)
	})
}

func TestBulkRetryRefusesARunWhoseChildIsInDoubt(t *testing.T) {
	for name, useChild := range map[string]func(*workflow.Run) error{
		"a call has started it": func(w *workflow.Run) error {
			_ = workflow.Call(w, flow.Command(), "child", 0).Err()
			return workflow.Child(w, flow, "child", 0).Err()
		},
		"it has dropped the failure of a compensation": func(w *workflow.Run) error {
			w.Undo(func() error { return workflow.Child(w, flow, "child", 1).Err() })
			return nil
		},
	} {
		fn := func(w *workflow.Run, n int) (int, error) {
			if w.Key() == "child" {
				_ = workflow.Do(w, pay, n).Err()
				return 0, nil
			}
			w.Undo(func() error { return book(w, "a", -1) })
			if err := useChild(w); err != nil {
				return 0, err
			}
			return workflow.Do(w, pay, n).Wait()
		}
		t.Run(name, func(t *testing.T) {
			outage(t, fn, workflow.Failed, func(_ *testing.T, s story, _ *provider) { s.wantConflict(retryInBulk, "a", "child") })
		})
	}
}

func TestCleanUpOfACanceledChildDoesNotPassForItsWork(t *testing.T) {
	fn := func(w *workflow.Run, n int) (int, error) {
		if w.Key() == "child" {
			if w.After(time.Hour).Err() != nil && w.Canceled() {
				return workflow.Do(w, pay, -n).Wait()
			}
			return n, nil
		}
		child := workflow.Child(w, flow, "child", n)
		if err := workflow.Do(w, pay, n).Err(); err != nil {
			return 0, err
		}
		return child.Wait()
	}
	outage(t, fn, workflow.Failed, func(_ *testing.T, s story, p *provider) {
		p.recover()
		s.do(retryInBulk, "a")
		s.wantWarning("has acted on its parent's cancel")
		s.awaitState("a", workflow.Failed, "")
	})
}

func TestRestartDoesNotHideTheCancelOfAChild(t *testing.T) {
	child := func(w *workflow.Run, n int) (int, error) {
		if n < 0 {
			return workflow.Do(w, pay, n).Wait()
		}
		_ = w.After(time.Hour).Err()
		return flow.Restart(-n)
	}
	outage(t, failsBeside(child), workflow.Failed, func(_ *testing.T, s story, p *provider) {
		p.recover()
		s.do(retryInBulk, "a")
		s.wantWarning("has acted on its parent's cancel")
		s.awaitState("a", workflow.Failed, "")
	})
}
