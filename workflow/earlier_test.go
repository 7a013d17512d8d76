package workflow_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/services/schema"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
	"github.com/ringcore/ringcore/workflow/internal/replay"
)

// booksAround returns a function that books some numbers, reads a signal, and books others.
func booksAround(before []int, after ...int) function {
	return func(w *workflow.Run, _ int) (int, error) {
		for _, n := range before {
			if err := book(w, w.Key(), n); err != nil {
				return 0, err
			}
		}
		signal, err := readsOne(w, 0)
		for _, n := range after {
			err = errors.Join(err, book(w, w.Key(), n))
		}
		return signal, err
	}
}

// Three releases of one workflow. Each has inserted a step without a Change.
var (
	firstRelease  = booksAround([]int{1}, 10)
	secondRelease = booksAround([]int{1, 2}, 20)
	thirdRelease  = booksAround([]int{1, 2, 3}, 30)
)

// startWaiting starts runs, and returns when they wait for their signal.
func (s story) startWaiting(keys ...string) {
	s.t.Helper()
	for _, key := range keys {
		s.start(key, 0)
	}
	time.Sleep(time.Second)
}

func (s story) finishWith(key string, ledger ...int) {
	s.t.Helper()
	s.signal(key, 7)
	s.wantResult(key, 7, nil)
	s.wantNotes(key, ledger...)
}

func numberedKeys(prefix string, n int) (keys []string) {
	for i := range n {
		keys = append(keys, fmt.Sprint(prefix, i))
	}
	return keys
}

func TestForgottenChangeIsMendedNodeByNode(t *testing.T) {
	tell(t, 3, firstRelease, func(t *testing.T, s story) {
		first, second, mended := numberedKeys("first", 6), numberedKeys("second", 6), numberedKeys("mended", 3)
		s.startWaiting(first...)
		for _, n := range s.Nodes() {
			s.deploy([]*ringcore.Node{n}, flow.By(secondRelease))
		}
		s.startWaiting(second...)
		s.wantStatusAfterAMinute("would be held", "Earlier")
		for _, key := range first {
			s.awaitState(key, workflow.Running, "")
		}

		s.signal(first[0], 7)
		reason := s.awaitState(first[0], workflow.Held, "the journal has step 2 (signal number)").Reason
		for _, remedy := range []string{"Change", "Formerly", "Earlier"} {
			if !strings.Contains(reason, remedy) {
				t.Errorf("the reason lacks %s: %s", remedy, reason)
			}
		}

		for i, n := range s.Nodes() {
			s.deploy([]*ringcore.Node{n}, flow.Earlier(firstRelease), flow.By(secondRelease))
			s.startWaiting(mended[i])
			s.signal(first[1+i], 7) // its leader may still hold it
		}
		for _, key := range first[4:] {
			s.signal(key, 7)
		}
		for _, key := range first {
			s.wantResult(key, 7, nil)
			s.wantNotes(key, 1, 10)
		}
		for _, key := range append(second, mended...) {
			s.finishWith(key, 1, 2, 20)
		}
		s.wantStatusAfterAMinute()
	})
}

func TestRunTakesTheFirstFunctionThatItFits(t *testing.T) {
	tell(t, 1, firstRelease, func(_ *testing.T, s story) {
		s.startWaiting("first", "lost")
		s.deploy(s.Nodes(), flow.By(secondRelease))
		s.startWaiting("second")
		s.deploy(s.Nodes(), flow.By(thirdRelease), flow.Earlier(secondRelease))
		s.signal("lost", 7)
		s.awaitState("lost", workflow.Held, "under Earlier function 1, the journal has step 2 (signal number)")

		alsoFitsFirst := booksAround([]int{1}, 11)
		s.deploy(s.Nodes(), flow.By(thirdRelease), flow.Earlier(secondRelease), flow.Earlier(firstRelease), flow.Earlier(alsoFitsFirst))
		s.startWaiting("third")
		s.finishWith("first", 1, 10)
		s.finishWith("second", 1, 2, 20)
		s.finishWith("third", 1, 2, 3, 30)
		s.wantResult("lost", 7, nil)
	})
}

func TestEarlierPinsNoRun(t *testing.T) {
	loops := func(w *workflow.Run, n int) (int, error) {
		if _, err := firstRelease(w, 0); n == 1 || err != nil {
			return 7, err
		}
		return flow.Restart(1)
	}
	tell(t, 1, loops, func(_ *testing.T, s story) {
		s.startWaiting("fits", "restarts")
		s.deploy(s.Nodes(), flow.By(booksAround([]int{1}, 11)), flow.Earlier(loops))
		s.finishWith("fits", 1, 11)

		s.deploy(s.Nodes(), flow.By(secondRelease), flow.Earlier(loops))
		s.signal("restarts", 7)
		s.finishWith("restarts", 1, 10, 1, 2, 20)
	})
}

func TestOnlyAMismatchLeadsToAnEarlierFunction(t *testing.T) {
	mistakes := map[string]function{
		"has panicked after 0 steps": func(*workflow.Run, int) (int, error) { panic("oops") },
		"the code takes (timer)": func(w *workflow.Run, _ int) (int, error) {
			defer w.After(time.Second)
			panic("oops")
		},
		"is not registered": func(w *workflow.Run, _ int) (int, error) {
			w.Has(workflow.Change{Name: "unlisted"})
			return firstRelease(w, 0)
		},
	}
	tell(t, 1, firstRelease, func(_ *testing.T, s story) {
		s.startWaiting("a")
		s.deploy(s.Nodes(), flow.By(secondRelease))
		s.signal("a", 7)
		for reason, mistake := range mistakes {
			s.deploy(s.Nodes(), flow.By(mistake), flow.Earlier(firstRelease))
			s.awaitState("a", workflow.Held, reason)
			s.deploy(s.Nodes(), flow.By(secondRelease), flow.Earlier(mistake), flow.Earlier(firstRelease))
			time.Sleep(10 * time.Second)
			s.awaitState("a", workflow.Held, reason)
		}
		s.wantNotes("a", 1)
	})
}

// Each old function waits for a signal. The current one differs in something other than a step's target.
func TestEachKindOfMismatchLeadsToTheEarlierFunction(t *testing.T) {
	batchOf := func(items ...int) function {
		return func(w *workflow.Run, _ int) (int, error) {
			_, _ = workflow.Each(w, double, items, workflow.Pace{})
			return readsOne(w, 0)
		}
	}
	racing := func(rival int) function {
		return func(w *workflow.Run, _ int) (int, error) {
			timers := []workflow.Step{w.After(time.Millisecond), w.After(time.Millisecond)}
			_, _ = w.First(timers[rival])
			return readsOne(w, 0)
		}
	}
	type change struct{ old, current function }
	changes := map[string]change{
		"count of items": {batchOf(1), batchOf(1, 2)},
		"item":           {batchOf(1), batchOf(2)},
		"winner":         {racing(0), racing(1)},
		"ends before":    {readsOne, func(*workflow.Run, int) (int, error) { return 0, nil }},
		"fails before":   {readsOne, func(*workflow.Run, int) (int, error) { return 0, errGivenUp }},
		"type of an outcome": {
			func(w *workflow.Run, _ int) (int, error) {
				_, _ = workflow.Local(w, "price", func() (string, error) { return "5", nil })
				return readsOne(w, 0)
			},
			func(w *workflow.Run, _ int) (int, error) {
				return workflow.Local(w, "price", func() (int, error) { return 5, nil })
			},
		},
	}
	old := func(w *workflow.Run, n int) (int, error) { return changes[w.Key()].old(w, n) }
	current := func(w *workflow.Run, n int) (int, error) { return changes[w.Key()].current(w, n) }
	tell(t, 1, old, func(_ *testing.T, s story) {
		for key := range changes {
			s.startWaiting(key)
		}
		s.deploy(s.Nodes(), flow.By(current), flow.Earlier(old))
		for key := range changes {
			s.signal(key, 7)
			s.awaitState(key, workflow.Completed, "")
			s.wantResult(key, 7, nil)
		}
	})
}

func TestCancelUndoesByTheEarlierFunctionOfParentAndChild(t *testing.T) {
	old := func(w *workflow.Run, depth int) (int, error) {
		w.Undo(func() error { return book(w, "all", -1-depth) })
		if err := book(w, "all", 1+depth); err != nil || depth == 1 {
			return readsOne(w, 0)
		}
		return workflow.Child(w, flow, "child", 1).Wait()
	}
	tell(t, 1, old, func(_ *testing.T, s story) {
		s.startWaiting("parent")
		s.deploy(s.Nodes(), flow.By(secondRelease), flow.Earlier(old))
		s.cancel("parent", nil)
		s.awaitState("parent", workflow.Canceled, "")
		s.wantNotes("all", 1, 2, -2, -1)
	})
}

func TestUndoGoesOnWhereTheCurrentFunctionWouldNot(t *testing.T) {
	undoing := func(strict bool, failure error) function {
		return func(w *workflow.Run, _ int) (int, error) {
			w.Undo(func() error {
				if err := book(w, w.Key(), 0); err != nil && strict {
					return err
				}
				_, err := booksAround(nil, -1)(w, 0)
				return err
			})
			return 0, failure
		}
	}
	old := undoing(false, errGivenUp)
	tell(t, 1, old, func(_ *testing.T, s story) {
		releases := map[string]function{"does not fail": undoing(false, nil), "fails in its Undo": undoing(true, errGivenUp)}
		s.startWaiting("does not fail", "fails in its Undo")
		for key, current := range releases {
			s.deploy(s.Nodes(), flow.By(current), flow.Earlier(old))
			s.signal(key, 7)
			s.awaitState(key, workflow.Failed, "")
			s.wantNotes(key, -1)
		}
	})
}

// The current function fits the first step, which the retry begins again, and differs only after it.
func TestRetryBeginsStepsByTheFunctionThatItHasPlannedWith(t *testing.T) {
	paysBeside := func(amount int, other func(w *workflow.Run) error) function {
		return func(w *workflow.Run, _ int) (int, error) {
			paid := workflow.Do(w, pay, amount)
			if err := other(w); err != nil {
				return 0, err
			}
			return paid.Wait()
		}
	}
	old := paysBeside(7, func(w *workflow.Run) error { return book(w, w.Key(), 1) })
	current := paysBeside(8, func(w *workflow.Run) error { return w.After(time.Second).Err() })
	outage(t, old, workflow.Failed, func(t *testing.T, s story, p *provider) {
		s.deploy(s.Nodes(), flow.By(current), pay.By(p.onPay))
		s.wantConflict(flow.Retry, "a", "Earlier")
		p.recover()
		s.deploy(s.Nodes(), flow.By(current), flow.Earlier(old), pay.By(p.onPay))
		s.do(flow.Retry, "a")
		s.wantResult("a", 7, nil)
		s.wantNotes("a", 1)
		p.want(t, "a 7", 3, 1)
	})
}

// A release that no longer fails where the run has failed fits it. The earlier function would only fail again.
func TestRetryPrefersTheCurrentFunction(t *testing.T) {
	failing := func(failure error) function {
		return func(w *workflow.Run, _ int) (int, error) { return 7, errors.Join(book(w, w.Key(), 1), failure) }
	}
	outage(t, failing(errGivenUp), workflow.Failed, func(_ *testing.T, s story, _ *provider) {
		s.deploy(s.Nodes(), flow.By(failing(nil)), flow.Earlier(failing(errGivenUp)))
		s.do(flow.Retry, "a")
		s.wantResult("a", 7, nil)
	})
}

func TestRunThatIsHeldInAnEarlierUndoIsRetried(t *testing.T) {
	old := func(w *workflow.Run, n int) (int, error) {
		w.Undo(func() error { return workflow.Do(w, pay, n).Err() })
		return 0, errGivenUp
	}
	outage(t, old, workflow.Held, func(t *testing.T, s story, p *provider) {
		p.recover()
		s.deploy(s.Nodes(), flow.By(secondRelease), flow.Earlier(old), pay.By(p.onPay))
		s.do(flow.Retry, "a")
		s.awaitState("a", workflow.Failed, "")
		p.want(t, "a 7", 3, 1)
	})
}

func TestEarlierFunctionMayUseARenamedTask(t *testing.T) {
	renamed := typed.Task[int, int]{Service: "flows", Name: "charge"}
	paysBy := func(task typed.Task[int, int]) function {
		return func(w *workflow.Run, _ int) (int, error) {
			_ = workflow.Do(w, task, 1).Err()
			return readsOne(w, 0)
		}
	}
	p := newProvider()
	p.recover()
	tell(t, 1, paysBy(pay), func(t *testing.T, s story) {
		s.startWaiting("a")
		s.deploy(s.Nodes(), flow.By(secondRelease), flow.Earlier(paysBy(renamed)), renamed.By(p.onPay).Formerly("pay"))
		s.finishWith("a")
		p.want(t, "a 1", 1, 1)
	}, pay.By(p.onPay))
}

// CrashAtEachStep holds a run whose arguments differ in a replay. That must not hide the mismatch after such a step.
func TestChecksForDeterminismFollowTheChoice(t *testing.T) {
	tell(t, 1, firstRelease, func(t *testing.T, s story) {
		s.startWaiting("a")
		s.deploy(s.Nodes(), flow.By(booksAround([]int{5, 2})), flow.Earlier(firstRelease), typed.Capability(replay.ChecksCapability))
		time.Sleep(5 * time.Second)
		if s.Node(0).Capability(replay.ChecksCapability) == 0 {
			t.Fatal("the checks are off")
		}
		s.finishWith("a", 1, 10)
	})
}

func TestEarlierWithoutItsWorkflowIsRefused(t *testing.T) {
	otherArguments := workflow.Workflow[string, int]{Service: "flows", Name: "flow"}
	otherService := workflow.Workflow[int, int]{Service: "mails", Name: "flow"}
	for want, parts := range map[string][]workflow.Part{
		"no current function": {flow.Earlier(readsOne)},
		"another type":        {flow.By(readsOne), otherArguments.Earlier(func(*workflow.Run, string) (int, error) { return 0, nil })},
		`service "mails"`:     {flow.By(readsOne), otherService.Earlier(readsOne)},
	} {
		declared, _ := schema.Of(workflow.Service("flows", parts...))
		if !strings.Contains(fmt.Sprint(declared.Invalid), want) {
			t.Errorf("got %v, want %q", declared.Invalid, want)
		}
	}
}

// Both functions take steps of one command, so only the arguments tell them apart.
func TestEarlierFunctionWithTheRecordedArgumentsIsPreferred(t *testing.T) {
	posts := func(amounts ...int) function {
		return func(w *workflow.Run, _ int) (_ int, err error) {
			for _, n := range amounts {
				err = errors.Join(err, book(w, w.Key(), n))
			}
			return 7, err
		}
	}
	const fee, debit, credit = 1, -100, 100
	old, current := posts(debit, credit), posts(fee, debit, credit)
	tell(t, 1, old, func(_ *testing.T, s story) {
		s.pause(true)
		s.start("old", 0)
		s.deploy(s.Nodes(), flow.By(current), flow.Earlier(old))
		s.start("new", 0)
		s.pause(false)
		s.wantResult("old", 7, nil)
		s.wantNotes("old", debit, credit)
		s.wantResult("new", 7, nil)
		s.wantNotes("new", fee, debit, credit)
	})
}

// The current function does not fit while the first timer is open, since it waits for that before its second step.
func TestResidentRunChoosesItsFunctionAsAReplayDoes(t *testing.T) {
	old := func(w *workflow.Run, _ int) (int, error) {
		timer, signal := w.After(time.Minute), number.Next(w)
		return 1, errors.Join(timer.Err(), signal.Err())
	}
	current := func(w *workflow.Run, _ int) (int, error) {
		return 2, errors.Join(w.After(time.Minute).Err(), number.Next(w).Err())
	}
	for _, resident := range []bool{false, true} {
		declared, v := flow, new(visits)
		declared.Resident = resident
		tell(t, 1, v.counted(old), func(_ *testing.T, s story) {
			s.start("a", 0)
			s.deploy(s.Nodes(), declared.By(v.counted(current)), declared.Earlier(v.counted(old)))
			s.signal("a", 7)
			s.Skip(time.Minute)
			s.wantResult("a", 2, nil)
		})
	}
}
