package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

const riskyChild = "may not be safe to repeat"

// toleratesChild is a parent that is undone when the payment after its child fails.
func toleratesChild(child function) function {
	return func(w *workflow.Run, n int) (int, error) {
		if w.Key() != "a" {
			return child(w, n)
		}
		w.Undo(func() error { return book(w, "a", -1) })
		_ = workflow.Child(w, flow, "child", n).Err()
		return voidsItsPayment(w, n)
	}
}

func TestBulkRetryRefusesTheParentOfARiskyChild(t *testing.T) {
	testenv.Long(t)
	approve := func(ctx context.Context, on typed.Caller, key string) error { return number.Send(ctx, on, key, 1) }
	failsWith := func(err error) function {
		return func(w *workflow.Run, _ int) (int, error) { return 0, errors.Join(book(w, "child", 1), err) }
	}
	paysIfApproved := func(w *workflow.Run, n int) (int, error) {
		_ = number.Next(w).Err()
		return workflow.Do(w, pay, n).Wait()
	}
	voids := func(w *workflow.Run, n int) (int, error) {
		w.Undo(func() error { return workflow.Do(w, pay, -n).Err() })
		return workflow.Do(w, pay, n).Wait()
	}
	heedsCancel := func(w *workflow.Run, _ int) (int, error) {
		_ = number.Next(w).Err()
		w.Canceled()
		return 0, nil
	}
	nested := func(w *workflow.Run, n int) (int, error) {
		if w.Key() == "child" {
			return workflow.Child(w, flow, "grandchild", n).Wait()
		}
		return heedsCancel(w, n)
	}
	restarts := func(w *workflow.Run, n int) (int, error) {
		if n == 1 {
			return n, nil
		}
		answer, _ := number.Next(w).Wait()
		return flow.Restart(answer)
	}
	for name, c := range map[string]struct {
		child function
		act   repair
		key   string
	}{
		"own error":         {child: failsWith(errors.New("no carrier"))},
		"refusal":           {child: failsWith(errGivenUp)},
		"cancel":            {readsOne, flow.Cancel, "child"},
		"cancel, completed": {heedsCancel, flow.Cancel, "child"},
		"cancel, nested":    {nested, flow.Cancel, "grandchild"},
		"kill":              {readsOne, flow.Kill, "child"},
		"signal":            {paysIfApproved, approve, "child"},
		"signal, completed": {readsOne, approve, "child"},
		"signal, restarted": {restarts, approve, "child"},
		"skipped undo":      {voids, flow.SkipUndo, "child"},
	} {
		t.Run(name, func(t *testing.T) {
			tell(t, 1, toleratesChild(c.child), func(_ *testing.T, s story) {
				s.start("a", 7)
				s.Skip(time.Minute)
				if c.act != nil {
					s.do(c.act, c.key)
				}
				s.awaitState("a", workflow.Failed, "")
				s.wantConflict(retryInBulk, "a", riskyChild)
				s.Skip(48 * time.Hour) // most children are removed
				s.wantConflict(retryInBulk, "a", riskyChild)
			}, pay.By(newProvider().onPay))
		})
	}
}

func TestBulkRetryRepeatsSafeChildrenThatAreGone(t *testing.T) {
	completes := func(_ *workflow.Run, n int) (int, error) { return n, nil }
	outage(t, toleratesChild(completes), workflow.Failed, func(_ *testing.T, s story, p *provider) {
		s.Skip(48 * time.Hour)
		p.recover()
		s.do(retryInBulk, "a")
		s.wantResult("a", 7, nil)
	})
}

func TestRefusedChildThatIsGoneIsRepeatedOnlyByKey(t *testing.T) {
	isUndone := func(w *workflow.Run, _ int) (int, error) { return undoesItsNote(w, declined) }
	outage(t, toleratesChild(isUndone), workflow.Failed, func(_ *testing.T, s story, p *provider) {
		s.Skip(48 * time.Hour)
		p.recover()
		s.wantConflict(retryInBulk, "a", riskyChild)
		s.do(flow.RetryAfresh, "a")
		s.wantResult("a", 7, nil)
	})
}

func TestBulkRetryHeedsACancelOfAChildThatItHasYetToReach(t *testing.T) {
	slow := func(w *workflow.Run, n int) (int, error) {
		_ = w.After(time.Second).Err()
		return toleratesChild(undoesItsNote)(w, n)
	}
	outage(t, slow, workflow.Failed, func(_ *testing.T, s story, p *provider) {
		p.recover()
		s.do(retryInBulk, "a")
		s.do(flow.Cancel, "child")
		s.wantResult("a", 7, nil)
		s.wantNotes("child", 1, -1)
		s.wantWarning("was not started afresh")
	})
}

// countStarts stands for a step whose result is another after a start afresh.
func countStarts(w *workflow.Run) int {
	starts, _ := workflow.Update(w, "count", func(state *struct{ Starts int }) (int, error) {
		state.Starts++
		return state.Starts, nil
	})
	return starts
}

func TestParentThatCannotJoinItsRetriedChildSaysSo(t *testing.T) {
	retryBoth := func(start function, check func(story)) {
		fn := func(w *workflow.Run, n int) (int, error) {
			if w.Key() != "a" {
				return notesAndPays(w, n)
			}
			w.Undo(func() error { return book(w, "a", -1) })
			return start(w, countStarts(w))
		}
		outage(t, fn, workflow.Failed, func(_ *testing.T, s story, p *provider) {
			p.recover()
			s.do(flow.Retry, "child 1")
			s.do(flow.RetryAfresh, "a")
			check(s)
		})
	}
	otherArguments := func(w *workflow.Run, n int) (int, error) { return workflow.Child(w, flow, "child 1", n).Wait() }
	retryBoth(otherArguments, func(s story) { s.wantReported("failed") })
	otherKey := func(w *workflow.Run, n int) (int, error) {
		return workflow.Child(w, flow, fmt.Sprint("child ", n), 7).Wait()
	}
	retryBoth(otherKey, func(s story) { s.wantWarning("has not come back to its child") })
}

func TestChildTellsItsParentWhatHappensAfterItsEnd(t *testing.T) {
	for name, act := range map[string]repair{"cancel": flow.Cancel, "retry": flow.RetryAfresh} {
		t.Run(name, func(t *testing.T) {
			outage(t, toleratesChild(undoesItsNote), workflow.Failed, func(_ *testing.T, s story, p *provider) {
				p.recover()
				s.do(act, "child")
				s.Skip(time.Minute)
				s.wantConflict(retryInBulk, "a", riskyChild)
			})
		})
	}
}

func TestRiskReachesEveryRunAboveAFailedChild(t *testing.T) {
	undoesItsChild := func(w *workflow.Run, n int) (int, error) {
		if w.Key() == "grandchild" {
			return undoesItsNote(w, n)
		}
		w.Undo(func() error { return book(w, "child", -1) })
		return workflow.Child(w, flow, "grandchild", n).Wait()
	}
	for name, act := range map[string]func(story){
		"free":       func(s story) { s.do(flow.Free, "child") },
		"grandchild": func(s story) { s.do(flow.Cancel, "grandchild") },
		"later parent": func(s story) {
			s.do(flow.Free, "a")
			s.start("a", 7)
		},
	} {
		t.Run(name, func(t *testing.T) {
			outage(t, toleratesChild(undoesItsChild), workflow.Failed, func(_ *testing.T, s story, _ *provider) {
				act(s)
				s.Skip(time.Minute)
				s.wantConflict(retryInBulk, "a", riskyChild)
			})
		})
	}
}

func TestParentsCancelHidesNoEarlierOne(t *testing.T) {
	fn := func(w *workflow.Run, n int) (int, error) {
		if w.Key() == "child" {
			_ = w.After(year).Err()
			return 0, w.After(year).Err() // stands for cleaning up
		}
		workflow.Child(w, flow, "child", n)
		_ = w.After(time.Hour).Err()
		return undoesItsNote(w, n)
	}
	outage(t, fn, workflow.Running, func(_ *testing.T, s story, _ *provider) {
		s.Skip(time.Minute)
		s.do(flow.Cancel, "child")
		s.Skip(2 * time.Hour)
		s.wantConflict(retryInBulk, "a", riskyChild)
	})
}

// The parent's second start fails before it reaches the child.
func TestFailedChildCountsAfterItsParentHasFailedAgain(t *testing.T) {
	for name, undone := range map[string]bool{"resumed": false, "undone": true} {
		fn := func(w *workflow.Run, n int) (int, error) {
			if w.Key() == "a" && countStarts(w) == 2 {
				if undone {
					return undoesItsNote(w, n)
				}
				if err := workflow.Do(w, pay, n).Err(); err != nil {
					return 0, err
				}
			}
			return toleratesChild(undoesItsNote)(w, n)
		}
		t.Run(name, func(t *testing.T) {
			outage(t, fn, workflow.Failed, func(_ *testing.T, s story, p *provider) {
				s.do(flow.RetryAfresh, "a")
				s.Skip(time.Minute)
				p.recover()
				s.wantConflict(retryInBulk, "a", "has not come back to its child")
				if undone {
					return
				}
				s.do(flow.Cancel, "child")
				s.do(flow.Retry, "a")
				s.wantResult("a", 7, nil)
				s.wantNotes("child", 1, -1)
			})
		})
	}
}

func TestChildThatWasCanceledWhileItReportedARefusalIsRisky(t *testing.T) {
	fn := func(w *workflow.Run, n int) (int, error) {
		if w.Key() == "child" {
			_, err := undoesItsNote(w, declined)
			_ = w.After(year).Err() // stands for a mail to the customer
			return 0, err
		}
		workflow.Child(w, flow, "child", n)
		return undoesItsNote(w, n)
	}
	outage(t, fn, workflow.Failed, func(_ *testing.T, s story, _ *provider) { s.wantConflict(retryInBulk, "a", riskyChild) })
}

func TestParentThatHasLeftItsFailedChildBehindWarns(t *testing.T) {
	for warning, secondStart := range map[string]function{
		"has not come back to its child": func(*workflow.Run, int) (int, error) { return 0, errGivenUp },
		"a child of its earlier start":   readsOne,
	} {
		fn := func(w *workflow.Run, n int) (int, error) {
			w.Undo(func() error { return book(w, "starts", -1) })
			if w.Key() == "a" && countStarts(w) == 2 {
				return secondStart(w, n)
			}
			return toleratesChild(undoesItsNote)(w, n)
		}
		t.Run(warning, func(t *testing.T) {
			outage(t, fn, workflow.Failed, func(_ *testing.T, s story, _ *provider) {
				s.do(retryInBulk, "a")
				s.do(flow.RetryAfresh, "child")
				s.wantWarning(warning)
			})
		})
	}
}
