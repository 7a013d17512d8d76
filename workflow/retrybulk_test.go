package workflow_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// retryInBulk is what "workflow retry --state failed --afresh" sends to each run.
func retryInBulk(ctx context.Context, on typed.Caller, key string) error {
	retry := typed.Command[map[string]bool, map[string]string]{Service: "flows", Name: "workflow.retry"}
	_, err := retry.Do(ctx, on, key, map[string]bool{"bulk": true, "afresh": true})
	return err
}

const unfit = "This release does not fail and undo it"

func apologizes(w *workflow.Run, n int) (int, error) {
	if _, err := notesAndPays(w, n); err != nil {
		return 0, errors.Join(err, book(w, "apologies", 1))
	}
	return n, nil
}

func TestBulkRetryRepeatsNothingThatWasNotUndone(t *testing.T) {
	ignoresFailedUndo := func(w *workflow.Run, n int) (int, error) {
		w.Undo(func() error {
			_ = workflow.Do(w, pay, -n).Err()
			return nil
		})
		return notesAndPays(w, n)
	}
	givesUpItsUndo := func(w *workflow.Run, n int) (int, error) {
		w.Undo(func() error {
			refund := workflow.Do(w, pay, hanging)
			_, err := w.First(refund, w.After(time.Second))
			refund.Cancel()
			return err
		})
		return notesAndPays(w, n)
	}
	for name, c := range map[string]struct {
		fn, nextRelease function
		why             string
	}{
		"apology":       {apologizes, apologizes, "has not been undone"},
		"other release": {notesAndPays, readsOne, unfit},
		"failed undo":   {ignoresFailedUndo, ignoresFailedUndo, "has failed in an Undo"},
		"undo timeout":  {givesUpItsUndo, givesUpItsUndo, "has failed in an Undo"},
	} {
		t.Run(name, func(t *testing.T) {
			outage(t, c.fn, workflow.Failed, func(_ *testing.T, s story, p *provider) {
				time.Sleep(time.Second) // until cancelled steps have ended
				s.deploy(s.Nodes(), flow.By(c.nextRelease), pay.By(p.onPay))
				s.wantConflict(retryInBulk, "a", c.why)
				s.do(flow.RetryAfresh, "a")
			})
		})
	}
}

func TestBulkRetryRepeatsOnlyUndoneChildren(t *testing.T) {
	outage(t, parentOf(apologizes), workflow.Failed, func(t *testing.T, s story, p *provider) {
		p.recover()
		s.do(flow.Free, "hangs")
		s.do(retryInBulk, "a")
		s.wantResult("a", 0, ringcore.ErrService)
		if status := s.awaitState("a", workflow.Failed, ""); !status.Exhausted || !strings.Contains(status.Problem.Detail, "has not been undone") {
			t.Errorf("the status is %+v", status)
		}
		s.wantNotes("fails", 1)
		s.wantNotes("hangs", 1)
	})
	outage(t, parentOf(undoesItsNote), workflow.Failed, func(_ *testing.T, s story, p *provider) {
		p.recover()
		s.do(retryInBulk, "a")
		s.wantResult("a", hanging, nil)
	})
}

func TestRetryHeedsACancelAfterTheFailure(t *testing.T) {
	for name, stop := range map[string]repair{"cancel": flow.Cancel, "kill": flow.Kill} {
		t.Run(name, func(t *testing.T) {
			outage(t, notesAndPays, workflow.Failed, func(_ *testing.T, s story, p *provider) {
				s.do(stop, "a")
				p.recover()
				s.wantConflict(retryInBulk, "a", "cancelled or killed")
				s.wantConflict(flow.Retry, "a", "cancelled or killed")
				s.do(flow.RetryAfresh, "a")
				s.wantResult("a", 7, nil)
				s.wantNotes("a", 1)
			})
		})
	}
}

func TestRetryHeedsACancelDuringAnUndo(t *testing.T) {
	fn := func(w *workflow.Run, n int) (int, error) {
		w.Undo(func() error { return workflow.Do(w, pay, -n).Err() })
		return notesAndPays(w, n)
	}
	outage(t, fn, workflow.Held, func(_ *testing.T, s story, p *provider) {
		s.do(flow.Cancel, "a")
		p.recover()
		s.do(retryInBulk, "a")
		s.wantResult("a", 0, ringcore.ErrService)
		s.wantConflict(retryInBulk, "a", "cancelled or killed")
	})
}

func TestBulkRetryHeedsACancelBeforeTheFailure(t *testing.T) {
	fn := func(w *workflow.Run, n int) (int, error) {
		if _ = w.After(year).Err(); w.Canceled() {
			return undoesItsNote(w, n)
		}
		return 0, nil
	}
	outage(t, fn, workflow.Running, func(_ *testing.T, s story, _ *provider) {
		s.do(flow.Cancel, "a")
		s.wantResult("a", 0, ringcore.ErrService)
		s.wantConflict(retryInBulk, "a", "cancelled or killed")
	})
}

func TestChildThatReplacesItsErrorIsRetriedWithItsParent(t *testing.T) {
	for _, replacing := range []string{"fails", "hangs"} {
		child := func(w *workflow.Run, n int) (int, error) {
			paid, err := notesAndPays(w, n)
			if err != nil && w.Key() == replacing {
				return 0, errGivenUp
			}
			return paid, err
		}
		t.Run(replacing, func(t *testing.T) {
			outage(t, parentOf(child), workflow.Failed, func(_ *testing.T, s story, p *provider) {
				p.recover()
				s.do(retryInBulk, "a")
				s.wantResult("a", hanging, nil)
				s.wantNotes(replacing, 1)
				s.wantReported()
			})
		})
	}
}

func TestRetriedChildIsKeptForItsParent(t *testing.T) {
	outage(t, parentOf(notesAndPays), workflow.Failed, func(_ *testing.T, s story, p *provider) {
		p.recover()
		s.do(flow.Retry, "fails")
		s.wantResult("fails", 7, nil)
		s.Skip(48 * time.Hour)
		s.wantReported("failed")
		s.do(flow.RetryAfresh, "a")
		s.wantResult("a", hanging, nil)
		s.wantNotes("fails", 1)
	})
}

func TestKeepHoldsForExhaustedRuns(t *testing.T) {
	for keep, kept := range map[time.Duration]time.Duration{time.Hour: time.Hour, 0: 7 * 24 * time.Hour} {
		declared := workflow.Workflow[int, int]{Service: flow.Service, Name: flow.Name, Keep: keep}
		ringcoretest.Simulate(t, 1, config(declared.By(notesAndPays), pay.By(newProvider().onPay)), func(t *testing.T, c *ringcoretest.Cluster) {
			s := story{c, t}
			s.start("a", 7)
			s.wantResult("a", 0, ringcore.ErrService)
			s.Skip(kept - 10*time.Minute)
			s.wantReported("failed")
			s.Skip(10 * time.Minute)
			s.wantReported()
			s.start("a", 8)
		})
	}
}

func TestBulkRetryOfAnUndoneParentRepeatsOnlyUndoneChildren(t *testing.T) {
	undoneParentOf := func(child function) function {
		return func(w *workflow.Run, n int) (int, error) {
			if w.Key() != "a" {
				return child(w, n)
			}
			w.Undo(func() error { return book(w, "a", -1) })
			return workflow.Child(w, flow, "child", n).Wait()
		}
	}
	outage(t, undoneParentOf(notesAndPays), workflow.Failed, func(_ *testing.T, s story, p *provider) {
		p.recover()
		s.wantConflict(retryInBulk, "a", riskyChild)
		s.wantNotes("child", 1)
		s.wantResult("a", 0, ringcore.ErrService)
		s.do(flow.Retry, "child")
		s.do(flow.RetryAfresh, "a")
		s.wantResult("a", 7, nil)
		s.wantNotes("child", 1)
	})
	onlyPays := func(w *workflow.Run, n int) (int, error) { return workflow.Do(w, pay, n).Wait() }
	outage(t, undoneParentOf(onlyPays), workflow.Failed, func(_ *testing.T, s story, _ *provider) { s.wantConflict(retryInBulk, "a", riskyChild) })
	for _, c := range []struct {
		child function
		retry repair
	}{{undoesItsNote, retryInBulk}, {voidsItsPayment, retryInBulk}, {notesAndPays, flow.RetryAfresh}} {
		outage(t, undoneParentOf(c.child), workflow.Failed, func(_ *testing.T, s story, p *provider) {
			p.recover()
			s.do(c.retry, "a")
			s.wantResult("a", 7, nil)
		})
	}
}

func TestBulkRetryLeavesARefusalWhoseNoticeFailed(t *testing.T) {
	fn := func(w *workflow.Run, n int) (int, error) {
		if _, err := undoesItsNote(w, declined); err != nil {
			_ = workflow.Do(w, pay, n).Err() // stands for a mail to the customer
			return 0, errGivenUp
		}
		return n, nil
	}
	outage(t, fn, workflow.Failed, func(_ *testing.T, s story, p *provider) {
		p.recover()
		s.wantConflict(retryInBulk, "a", "business refusal")
	})
}

func TestUndoWithoutEffectUndoesNothing(t *testing.T) {
	fn := func(w *workflow.Run, n int) (int, error) {
		w.Undo(func() error {
			w.Now()
			_, err := workflow.Each(w, pay, nil, workflow.Pace{})
			return err
		})
		return notesAndPays(w, n)
	}
	outage(t, fn, workflow.Failed, func(_ *testing.T, s story, _ *provider) {
		s.wantConflict(retryInBulk, "a", "has not been undone")
	})
}

func TestBulkRetryKeepsTheEarlierWorkOfAChild(t *testing.T) {
	for name, child := range map[string]function{
		"restart": func(w *workflow.Run, page int) (int, error) {
			if page == 0 {
				_ = book(w, "child", 1)
				return flow.Restart(1)
			}
			return workflow.Do(w, pay, 1).Wait()
		},
		"update": func(w *workflow.Run, _ int) (int, error) {
			count, _ := workflow.Update(w, "count", func(state *struct{ Count int }) (int, error) {
				state.Count++
				return state.Count, nil
			})
			if err := workflow.Do(w, pay, 1).Err(); err != nil {
				return 0, err
			}
			return 1, book(w, "child", count)
		},
	} {
		fn := func(w *workflow.Run, n int) (int, error) {
			if w.Key() != "a" {
				return child(w, n)
			}
			w.Undo(func() error { return book(w, "a", -1) })
			return workflow.Child(w, flow, "b", 0).Wait()
		}
		t.Run(name, func(t *testing.T) {
			outage(t, fn, workflow.Failed, func(_ *testing.T, s story, p *provider) {
				p.recover()
				s.wantConflict(retryInBulk, "a", riskyChild)
				s.do(flow.Retry, "b")
				s.do(flow.RetryAfresh, "a")
				s.wantResult("a", 1, nil)
				s.wantNotes("child", 1)
			})
		})
	}
}

// Started afresh, the run would wait for an approval that nobody knows to send again, and its alert would be gone.
func TestBulkRetryLosesNoSignal(t *testing.T) {
	fn := func(w *workflow.Run, _ int) (int, error) {
		n, err := number.Next(w).Wait()
		if err != nil {
			return 0, err
		}
		return undoesItsNote(w, n)
	}
	outage(t, fn, workflow.Running, func(_ *testing.T, s story, _ *provider) {
		s.signal("a", 7)
		s.awaitState("a", workflow.Failed, "")
		s.wantConflict(retryInBulk, "a", "has read a signal")
		s.wantReported("failed")
	})
}

func TestRefusalHidesNoErrorThatIsJoinedToIt(t *testing.T) {
	fn := func(w *workflow.Run, n int) (int, error) {
		refused := workflow.Do(w, pay, declined)
		exhausted := workflow.Do(w, pay, n)
		return 0, errors.Join(refused.Err(), exhausted.Err())
	}
	outage(t, fn, workflow.Failed, func(t *testing.T, s story, p *provider) {
		s.wantReported("failed")
		p.recover()
		s.do(retryInBulk, "a")
		s.wantResult("a", 0, errRefused)
		p.want(t, "a 7", 3, 1)
		p.want(t, "a 0", 1, 1)
	})
}

func TestBulkRetrySkipsAChildThatWasRetriedByItsKey(t *testing.T) {
	outage(t, toleratesChild(notesAndPays), workflow.Failed, func(t *testing.T, s story, p *provider) {
		s.do(flow.Retry, "child")
		s.awaitState("child", workflow.Failed, "")
		p.recover()
		s.do(retryInBulk, "child")
		if !s.awaitState("child", workflow.Failed, "").Child {
			t.Error("its status does not say that it is a child")
		}
	})
}

func TestRunWhoseSignalMeetsAnOutageIsRetriedToo(t *testing.T) {
	fn := func(w *workflow.Run, n int) (int, error) {
		if w.Key() == "sender" {
			return n, workflow.Call(w, number.Command(), "a", n).Err()
		}
		if _, err := notesAndPays(w, n); err != nil {
			return 0, err
		}
		return number.Next(w).Wait()
	}
	outage(t, fn, workflow.Failed, func(_ *testing.T, s story, p *provider) {
		s.start("sender", 5)
		s.wantResult("sender", 0, ringcore.ErrConflict)
		p.recover()
		s.do(retryInBulk, "a")
		s.do(retryInBulk, "sender")
		s.wantResult("sender", 5, nil)
		s.wantResult("a", 5, nil)
	})
}

func TestRunThatCompletesWithExhaustedItemsWarns(t *testing.T) {
	fn := func(w *workflow.Run, n int) (int, error) {
		_, err := workflow.Each(w, pay, []int{declined, n}, workflow.Pace{})
		return n, err
	}
	outage(t, fn, workflow.Completed, func(_ *testing.T, s story, _ *provider) { s.wantWarning("repeats those items") })
}

func TestBulkRetryTakesNoSignalFromBeforeAnUndo(t *testing.T) {
	outage(t, undoesItsNote, workflow.Failed, func(_ *testing.T, s story, _ *provider) {
		s.signal("b", 1)
		s.start("b", 7)
		s.awaitState("b", workflow.Failed, "")
		s.wantConflict(retryInBulk, "b", "unread signal")
	})
}

func TestRunThatSignalsACanceledChildRunsOutOfTries(t *testing.T) {
	fn := func(w *workflow.Run, n int) (int, error) {
		switch w.Key() {
		case "sender":
			return n, workflow.Call(w, number.Command(), "child", n).Err()
		case "child":
			return number.Next(w).Wait()
		}
		child := workflow.Child(w, flow, "child", n)
		if _, err := notesAndPays(w, n); err != nil {
			return 0, err
		}
		return child.Wait()
	}
	outage(t, fn, workflow.Failed, func(_ *testing.T, s story, p *provider) {
		s.start("sender", 5)
		s.wantResult("sender", 0, ringcore.ErrConflict)
		p.recover()
		s.do(retryInBulk, "a")
		s.awaitState("child", workflow.Running, "")
		s.do(retryInBulk, "sender")
		s.wantResult("sender", 5, nil)
		s.wantResult("a", 5, nil)
	})
}

func TestUndoThatIgnoresExhaustedItemsWarns(t *testing.T) {
	fn := func(w *workflow.Run, n int) (int, error) {
		w.Undo(func() error {
			_, err := workflow.Each(w, pay, []int{-n}, workflow.Pace{})
			return err
		})
		return 0, errGivenUp
	}
	outage(t, fn, workflow.Failed, func(_ *testing.T, s story, _ *provider) { s.wantWarning("cannot be retried") })
}

func TestRefusedCompensationUndoesNothing(t *testing.T) {
	fn := func(w *workflow.Run, n int) (int, error) {
		w.Undo(func() error {
			_ = workflow.Do(w, pay, declined).Err()
			return nil
		})
		return notesAndPays(w, n)
	}
	outage(t, fn, workflow.Failed, func(_ *testing.T, s story, _ *provider) {
		s.wantConflict(retryInBulk, "a", "Its step 1 ")
	})
}

func TestRunThatWasCanceledWhileHeldIsNotResumed(t *testing.T) {
	buggy := func(w *workflow.Run, n int) (int, error) {
		_, err := notesAndPays(w, n)
		panic(err)
	}
	outage(t, buggy, workflow.Held, func(_ *testing.T, s story, p *provider) {
		s.do(flow.Cancel, "a")
		s.wantConflict(flow.Retry, "a", "release")
		s.deploy(s.Nodes(), flow.By(notesAndPays), pay.By(p.onPay))
		s.Skip(10 * time.Minute)
		s.awaitState("a", workflow.Failed, "")
		p.recover()
		s.wantConflict(retryInBulk, "a", "cancelled")
		s.do(flow.RetryAfresh, "a")
		s.wantResult("a", 7, nil)
	})
}

func TestRateLimitThatOutlastsTheTriesIsNoRefusal(t *testing.T) {
	errLimited := typed.NewError("rate_limited", 429)
	limited := typed.Task[int, int]{Service: "flows", Name: "limited", Retry: typed.Retry{For: 3 * time.Second}}
	busy := func(context.Context, typed.Run, int) (int, error) {
		return 0, typed.RetryAfter(errLimited, time.Second)
	}
	fn := func(w *workflow.Run, n int) (int, error) {
		if w.Key() == "do" {
			return workflow.Do(w, limited, n).Wait()
		}
		outcomes, _ := workflow.Each(w, limited, []int{n}, workflow.Pace{})
		return 0, outcomes[0].Err
	}
	tell(t, 1, fn, func(t *testing.T, s story) {
		for _, key := range []string{"do", "each"} {
			s.start(key, 0)
			s.wantResult(key, 0, errLimited)
			if status, err := flow.Status().Do(t.Context(), s.Node(0), key, none{}); !status.Exhausted {
				t.Errorf("%s has not run out of tries: %v", key, err)
			}
		}
	}, limited.By(busy))
}

func TestBulkRetryDoubtsAnUndoOfWorkThatItWouldNotRepeat(t *testing.T) {
	prepaid := func(w *workflow.Run, n int) (int, error) {
		w.Undo(func() error { return book(w, "a", -1) })
		return workflow.Do(w, pay, n).Wait()
	}
	restarts := func(w *workflow.Run, n int) (int, error) {
		if n > 0 {
			return flow.Restart(-n)
		}
		return undoesItsNote(w, n)
	}
	outage(t, restarts, workflow.Failed, func(_ *testing.T, s story, _ *provider) {
		s.wantConflict(retryInBulk, "a", "before its last Restart")
	})
	outage(t, prepaid, workflow.Failed, func(_ *testing.T, s story, _ *provider) {
		s.do(retryInBulk, "a")
		s.wantWarning("none of its steps had succeeded")
	})
}
