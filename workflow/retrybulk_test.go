package workflow_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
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
		"other release": {notesAndPays, readsOne, "has not been undone"},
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
		s.do(retryInBulk, "a")
		time.Sleep(5 * time.Second)
		s.wantNotes("child", 1)
		s.wantResult("a", 0, ringcore.ErrService)
		s.do(flow.Retry, "child")
		s.do(retryInBulk, "a")
		s.wantResult("a", 7, nil)
		s.wantNotes("child", 1)
	})
	onlyPays := func(w *workflow.Run, n int) (int, error) { return workflow.Do(w, pay, n).Wait() }
	for _, c := range []struct {
		child function
		retry repair
	}{{undoesItsNote, retryInBulk}, {onlyPays, retryInBulk}, {notesAndPays, flow.RetryAfresh}} {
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
		s.wantConflict(retryInBulk, "a", "have changed nothing")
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
				s.do(retryInBulk, "a")
				time.Sleep(5 * time.Second)
				s.do(flow.Retry, "b")
				s.do(retryInBulk, "a")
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

// Once a failed child is gone, nothing tells whether it was undone.
func TestBulkRetryRepeatsNoChildThatIsGone(t *testing.T) {
	testenv.Long(t)
	const day = 24 * time.Hour
	failsWith := func(err error) function {
		return func(w *workflow.Run, _ int) (int, error) { return 0, errors.Join(book(w, "child", 1), err) }
	}
	for name, c := range map[string]struct {
		child         function
		keep, newKeep time.Duration   // the child's, before and after a release
		delay         time.Duration   // of the parent, before it starts the child
		pauses        []time.Duration // before each retry
	}{
		"own error":     {child: failsWith(errors.New("no carrier")), pauses: []time.Duration{2 * day}},
		"refusal":       {child: failsWith(errGivenUp), pauses: []time.Duration{2 * day}},
		"longer keep":   {child: notesAndPays, keep: time.Hour, newKeep: 30 * day, pauses: []time.Duration{day}},
		"second retry":  {child: notesAndPays, pauses: []time.Duration{6 * day, 2 * day}},
		"gone too soon": {child: notesAndPays, delay: 2 * day, pauses: []time.Duration{6 * day}},
	} {
		p := newProvider()
		release := func(keep time.Duration) []workflow.Part {
			child := workflow.Workflow[int, int]{Service: flow.Service, Name: "child", Keep: keep}
			return []workflow.Part{child.By(c.child), pay.By(p.onPay), flow.By(func(w *workflow.Run, n int) (int, error) {
				w.Undo(func() error { return book(w, "a", -1) })
				_ = w.After(c.delay).Err()
				if err := workflow.Child(w, child, "child", n).Err(); !errors.Is(err, errGivenUp) {
					return 0, err
				}
				return workflow.Do(w, pay, n).Wait()
			})}
		}
		t.Run(name, func(t *testing.T) {
			ringcoretest.Simulate(t, 1, config(release(c.keep)...), func(t *testing.T, cluster *ringcoretest.Cluster) {
				s := story{cluster, t}
				s.start("a", 7)
				s.Skip(c.delay + time.Minute)
				s.awaitState("a", workflow.Failed, "")
				p.recover()
				s.deploy(s.Nodes(), release(c.newKeep)...)
				for _, pause := range c.pauses {
					s.Skip(pause)
					if err := retryInBulk(t.Context(), s.Node(0), "a"); !errors.Is(err, ringcore.ErrConflict) {
						must(t, err)
					}
					s.Skip(c.delay + time.Minute)
					s.wantNotes("child", 1)
				}
			})
		})
	}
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

func TestFailedChildIsRememberedThroughARetryThatDoesNotReachIt(t *testing.T) {
	brief := workflow.Workflow[int, int]{Service: flow.Service, Name: "brief", Keep: time.Hour}
	fn := func(w *workflow.Run, n int) (int, error) {
		w.Undo(func() error { return book(w, "a", -1) })
		starts, _ := workflow.Update(w, "count", func(state *struct{ Starts int }) (int, error) {
			state.Starts++
			return state.Starts, nil
		})
		if starts == 2 {
			return workflow.Do(w, pay, n).Wait()
		}
		return workflow.Child(w, brief, "child", n).Wait()
	}
	tell(t, 1, fn, func(_ *testing.T, s story) {
		s.start("a", 7)
		s.awaitState("a", workflow.Failed, "")
		s.do(retryInBulk, "a")
		s.Skip(2 * time.Hour)
		s.wantConflict(retryInBulk, "a", "no longer kept")
	}, brief.By(notesAndPays), pay.By(newProvider().onPay))
}

func approve(ctx context.Context, on typed.Caller, key string) error {
	return number.Send(ctx, on, key, 1)
}

// toleratesChild is a parent that is undone when the payment after its child fails.
func toleratesChild(child function) function {
	return func(w *workflow.Run, n int) (int, error) {
		if w.Key() != "a" {
			return child(w, n)
		}
		w.Undo(func() error { return book(w, "a", -1) })
		_ = workflow.Child(w, flow, "child", n).Err()
		return workflow.Do(w, pay, n).Wait()
	}
}

func TestBulkRetryHeedsWhatPeopleHaveDoneToAChild(t *testing.T) {
	paysIfApproved := func(w *workflow.Run, n int) (int, error) {
		_ = number.Next(w).Err()
		return workflow.Do(w, pay, n).Wait()
	}
	voids := func(w *workflow.Run, n int) (int, error) {
		w.Undo(func() error { return workflow.Do(w, pay, -n).Err() })
		return workflow.Do(w, pay, n).Wait()
	}
	for name, c := range map[string]struct {
		child         function
		act           repair
		before, after workflow.State
	}{
		"cancel":            {readsOne, flow.Cancel, workflow.Running, workflow.Canceled},
		"kill":              {readsOne, flow.Kill, workflow.Running, workflow.Killed},
		"signal":            {paysIfApproved, approve, workflow.Running, workflow.Failed},
		"signal, completed": {readsOne, approve, workflow.Running, workflow.Completed},
		"skipped undo":      {voids, flow.SkipUndo, workflow.Held, workflow.Failed},
	} {
		t.Run(name, func(t *testing.T) {
			outage(t, toleratesChild(c.child), workflow.Running, func(_ *testing.T, s story, p *provider) {
				s.Skip(time.Minute)
				s.awaitState("child", c.before, "")
				s.do(c.act, "child")
				s.awaitState("a", workflow.Failed, "")
				p.recover()
				s.do(retryInBulk, "a")
				s.awaitState("a", workflow.Completed, "")
				s.awaitState("child", c.after, "")
				s.wantWarning("was not started afresh")
			})
		})
	}
}

func TestBulkRetryRepeatsNoCompletedChildThatPeopleHaveSteered(t *testing.T) {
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
	for name, c := range map[string]struct {
		child function
		act   repair
		key   string
	}{
		"signal": {readsOne, approve, "child"},
		"cancel": {heedsCancel, flow.Cancel, "child"},
		"nested": {nested, flow.Cancel, "grandchild"},
	} {
		t.Run(name, func(t *testing.T) {
			outage(t, toleratesChild(c.child), workflow.Running, func(_ *testing.T, s story, _ *provider) {
				s.Skip(time.Minute)
				s.do(c.act, c.key)
				s.Skip(48 * time.Hour) // the child completes, and is removed
				s.wantConflict(retryInBulk, "a", "no longer kept")
			})
		})
	}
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
	outage(t, fn, workflow.Completed, func(_ *testing.T, s story, _ *provider) { s.wantWarning("cannot be retried") })
}
