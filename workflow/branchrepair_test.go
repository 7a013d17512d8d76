package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// This file tests runs with branches through retries, deploys and restores.

func pays(w *workflow.Run, n int) func() (int, error) {
	return func() (int, error) { return workflow.Do(w, pay, n).Wait() }
}

func TestRetryRepeatsTheFailedBranchAndThoseThatItsFailureCancelled(t *testing.T) {
	fn := func(w *workflow.Run, n int) (int, error) {
		fails := workflow.Go(w, "fails", pays(w, n))
		hangs := workflow.Go(w, "hangs", pays(w, hanging))
		goesOn := workflow.Go(w, "goes on", func() (int, error) { // after the failure, of which it knows nothing
			_ = sleep(w, 30)
			return 100, book(w, "a", 1)
		})
		return awaitSum([]*workflow.Future[int]{goesOn, fails, hangs})
	}
	outage(t, fn, workflow.Failed, func(t *testing.T, s story, p *provider) {
		if status := s.awaitState("a", workflow.Failed, ""); !status.Exhausted {
			t.Errorf("the run is %+v", status)
		}
		p.recover()
		s.do(retryInBulk, "a")
		s.wantResult("a", 100+7+hanging, nil)
		s.wantNotes("a", 1)
		p.want(t, "a 7", 3, 1)
		p.want(t, "a 99", 2, 1)
		if step := s.awaitState("a", workflow.Completed, "").Steps[0]; step.Error != "" {
			t.Errorf("the branch is still shown as %+v", step)
		}
	})
}

func TestRetryResumesAPoolThatHasStoppedAtItsFailure(t *testing.T) {
	fn := func(w *workflow.Run, _ int) (int, error) {
		return poolOf(w, []int{1, 2, 3, 4, 5}, 2, func(item int) (int, error) { return pays(w, item)() })
	}
	outage(t, fn, workflow.Failed, func(_ *testing.T, s story, p *provider) {
		p.recover()
		s.do(flow.Retry, "a")
		s.wantResult("a", 15, nil)
	})
}

func TestRetryIsRefusedIfABranchHasActedOnTheFailure(t *testing.T) {
	for why, fn := range map[string]function{
		"its branches have taken further steps because one had failed": func(w *workflow.Run, n int) (int, error) {
			failed := false
			payment := workflow.Go(w, "pays", func() (int, error) {
				defer func() { failed = true }()
				return pays(w, n)()
			})
			_ = branch(w, "apologizes", func() error {
				return errors.Join(w.Until(func() bool { return failed }), book(w, "a", 1))
			}).Err()
			return payment.Wait()
		},
		`has taken further steps after the failure of step 2 (task pay, in the branch "pays")`: func(w *workflow.Run, n int) (int, error) {
			return workflow.Go(w, "pays", func() (int, error) { return voidsItsPayment(w, n) }).Wait()
		},
	} {
		t.Run(why, func(t *testing.T) {
			outage(t, fn, workflow.Failed, func(_ *testing.T, s story, p *provider) {
				p.recover()
				s.wantConflict(flow.Retry, "a", why)
				s.wantConflict(retryInBulk, "a", "It has branches")
				s.do(flow.RetryAfresh, "a")
				s.wantResult("a", 7, nil)
			})
		})
	}
}

func TestStartAfreshPairsEachStepWithAnUndoOfItsBranch(t *testing.T) {
	fn := func(w *workflow.Run, n int) (int, error) {
		undone := branch(w, "undone", func() error {
			w.Undo(func() error { return book(w, "a", -1) })
			return errors.Join(sleep(w, 2), book(w, "a", 1))
		})
		stands := branch(w, "stands", func() error { return errors.Join(sleep(w, 1), book(w, "a", 2)) })
		_, _ = undone.Err(), stands.Err()
		return workflow.Go(w, "pays", func() (int, error) { return voidsItsPayment(w, n) }).Wait()
	}
	outage(t, fn, workflow.Failed, func(t *testing.T, s story, _ *provider) {
		plan := typed.Query[map[string]bool, map[string]string]{Service: "flows", Name: "workflow.retry-plan"}
		got, err := plan.Do(t.Context(), s.Node(0), "a", map[string]bool{"afresh": true})
		const want = `step 5 (call ledger/note, in the branch "stands"), NOT undone by an Undo of its own; ` +
			`step 6 (call ledger/note, in the branch "undone"), undone; step 8 (task pay, in the branch "pays"), undone`
		if got["repeats"] != want {
			t.Errorf("it would repeat %q, %v", got["repeats"], err)
		}
	})
}

// The parent's cancel has ended the child's tasks. The child begins each again only when its branch waits for it.
func TestRetryOfAParentResumesTheBranchesOfItsCancelledChild(t *testing.T) {
	child := job.By(func(w *workflow.Run, _ int) (int, error) {
		first := workflow.Go(w, "first", pays(w, hanging))
		second := workflow.Go(w, "second", func() (int, error) {
			_ = book(w, "job", 1)
			return pays(w, hanging)()
		})
		return awaitSum([]*workflow.Future[int]{first, second})
	})
	fn := func(w *workflow.Run, n int) (int, error) {
		child := workflow.Child(w, job, "job", 0)
		return awaitSum([]*workflow.Future[int]{workflow.Do(w, pay, n), child})
	}
	p := newProvider()
	tell(t, 1, fn, func(_ *testing.T, s story) {
		s.start("a", 7)
		s.awaitState("a", workflow.Failed, "")
		s.wantJobIs(workflow.Canceled)
		p.recover()
		s.do(flow.Retry, "a")
		s.wantResult("a", 7+2*hanging, nil)
		s.wantNotes("job", 1)
	}, pay.By(p.onPay), child)
}

func TestBranchThatIsOutOfTriesIsReported(t *testing.T) {
	fn := func(w *workflow.Run, n int) (int, error) {
		branch(w, "outer", func() error {
			return workflow.Go(w, "inner", func() (int, error) { return voidsItsPayment(w, n) }).Err()
		})
		if n, _ = readsOne(w, 0); n == 0 {
			return 0, errGivenUp
		}
		return n, nil
	}
	for _, signal := range []int{0, 1} {
		t.Run(fmt.Sprint(signal), func(t *testing.T) {
			outage(t, fn, workflow.Running, func(t *testing.T, s story, _ *provider) {
				s.wantWarning(`has not noticed that step 3 (task pay, in the branch "outer > inner") has run out of tries`)
				s.signal("a", signal)
				s.wantWarning("has not waited for step 1 (branch outer), which failed")
				if status, _ := flow.Status().Do(t.Context(), s.Node(0), "a", none{}); status.Exhausted {
					t.Errorf("the function has not read the branch's error, and the run is %+v", status)
				}
			})
		})
	}
}

// undoesWith fails in a branch with the given Undo function, beside a branch that takes steps.
func undoesWith(undo func(w *workflow.Run) error) function {
	return func(w *workflow.Run, _ int) (int, error) {
		begun := false
		other := branch(w, "other", func() error {
			return errors.Join(w.Until(func() bool { return begun }), book(w, "other", 1))
		})
		err := branch(w, "fails", func() error {
			_ = books(w, 1)
			w.Undo(func() error {
				begun = true
				return undo(w)
			})
			return errGivenUp
		}).Err()
		return 7, errors.Join(matches(err, errGivenUp), other.Err(), sleep(w, 1))
	}
}

func paysSeven(w *workflow.Run) error { return workflow.Do(w, pay, 7).Err() }

func TestRetryRepeatsTheFailedUndoOfABranch(t *testing.T) {
	outage(t, undoesWith(paysSeven), workflow.Held, func(t *testing.T, s story, p *provider) {
		s.awaitState("a", workflow.Held, `in the branch "fails", Undo function 2 has failed`)
		p.recover()
		s.do(retryInBulk, "a")
		s.wantResult("a", 7, nil)
		s.wantNotes("a", 1, -1)
		p.want(t, "a 7", 3, 1)
	})
}

func TestSkipUndoPassesOverTheUndoOfABranch(t *testing.T) {
	for name, undo := range map[string]func(*workflow.Run) error{
		"fails":        paysSeven,
		"panics":       func(w *workflow.Run) error { panic(sleep(w, 1)) },
		"cannot begin": func(w *workflow.Run) error { return errors.Join(sleep(w, 1), ticket.Next(w).Err()) },
		"hangs":        func(w *workflow.Run) error { return errors.Join(workflow.Do(w, pay, hanging).Err(), book(w, "a", 99)) },
		"hangs in a branch": func(w *workflow.Run) error {
			return branch(w, "inner", func() error { return errors.Join(never.Next(w).Err(), book(w, "a", 99)) }).Err()
		},
	} {
		t.Run(name, func(t *testing.T) {
			eachWay(t, flow, undoesWith(undo), func(t *testing.T, s story) {
				s.start("a", 0)
				time.Sleep(time.Minute)
				s.wantNotes("other", 1)
				s.do(flow.SkipUndo, "a")
				s.wantResult("a", 7, nil)
				s.wantNotes("a", 1, -1)
				for _, step := range s.awaitState("a", workflow.Completed, "").Steps {
					if step.Ended.IsZero() {
						t.Errorf("%+v is open", step)
					}
				}
			}, pay.By(newProvider().onPay))
		})
	}
}

func TestSkipUndoIsRefusedWhileNoBranchUndoes(t *testing.T) {
	tell(t, 1, listensBesideItsWork, func(_ *testing.T, s story) {
		s.start("a", 0)
		time.Sleep(time.Second)
		s.wantConflict(flow.SkipUndo, "a", "is not in an Undo function")
	})
}

// twoBranches runs first and then a branch that books 2 after a second. It ends at a signal.
func twoBranches(first func(w *workflow.Run) error) function {
	return func(w *workflow.Run, _ int) (int, error) {
		a := branch(w, "first", func() error { return first(w) })
		b := branch(w, "second", func() error { return errors.Join(sleep(w, 1), book(w, w.Key(), 2)) })
		n, err := readsOne(w, 0)
		return n, errors.Join(err, a.Err(), b.Err())
	}
}

func booksOne(w *workflow.Run) error { return book(w, w.Key(), 1) }

func TestBranchMayGainAStepAfterItsLast(t *testing.T) {
	tell(t, 1, twoBranches(booksOne), func(_ *testing.T, s story) {
		s.start("a", 0)
		time.Sleep(time.Minute)
		s.deploy(s.Nodes(), flow.By(twoBranches(func(w *workflow.Run) error { return errors.Join(booksOne(w), book(w, "a", 3), sleep(w, 1)) })))
		s.signal("a", 7)
		s.wantResult("a", 7, nil)
		s.wantNotes("a", 1, 2, 3)
	})
}

func TestChangedBranchHoldsTheRunUntilEarlierHasItsFunction(t *testing.T) {
	changed := twoBranches(func(w *workflow.Run) error { return errors.Join(sleep(w, 1), booksOne(w)) })
	tell(t, 1, twoBranches(booksOne), func(_ *testing.T, s story) {
		s.start("a", 0)
		time.Sleep(time.Minute)
		s.deploy(s.Nodes(), flow.By(changed))
		s.signal("a", 7)
		s.awaitState("a", workflow.Held, `the journal has step 2 (call ledger/note, in the branch "first"), and the code takes (timer)`)
		s.deploy(s.Nodes(), flow.By(changed), flow.Earlier(twoBranches(booksOne)))
		s.wantResult("a", 7, nil)
		s.wantNotes("a", 1, 2)
	})
}

func TestChangeHasOneAnswerForAllBranches(t *testing.T) {
	audited := workflow.Change{Name: "audited"}
	release := func(asks bool) function {
		return func(w *workflow.Run, _ int) (int, error) {
			return poolOf(w, []int{1, 2}, 2, func(item int) (int, error) {
				n, _ := readsOne(w, 0)
				if asks && w.Has(audited) {
					_ = book(w, w.Key(), 10*item)
				}
				return n, book(w, w.Key(), item)
			})
		}
	}
	tell(t, 1, release(false), func(_ *testing.T, s story) {
		s.start("passed", 0)
		s.start("before", 0)
		s.signal("passed", 1)
		s.deploy(s.Nodes(), flow.By(release(true)), audited)
		s.awaitChange(audited)
		for _, key := range []string{"passed", "before", "before"} {
			s.signal(key, 1)
			time.Sleep(time.Second)
		}
		s.wantNotes("passed", 1, 2)
		s.wantNotes("before", 10, 1, 20, 2)
	})
}

func TestBranchWaitsForItsCapability(t *testing.T) {
	cfg := config(flow.By(runsAGraph))
	cfg.Hold = map[string]int{"workflow-branches": 0}
	ringcoretest.Simulate(t, 1, cfg, func(t *testing.T, c *ringcoretest.Cluster) {
		s := story{c, t}
		s.start("a", 0)
		s.awaitState("a", workflow.Held, "a branch needs the capability workflow-branches")
		s.deploy(s.Nodes(), flow.By(runsAGraph))
		s.wantResult("a", 26, nil)
	})
}

// Each call takes another time, so the branches come to their steps in another order after the restore.
func TestTasksOfBranchesKeepTheirIDsThroughARestore(t *testing.T) {
	call := typed.Task[string, none]{Service: "flows", Name: "call", AtOnce: 100}
	random := testenv.Rand(t)
	var mu sync.Mutex
	byID, byWork := make(map[string]string), make(map[string]string)
	var order []string
	onCall := func(_ context.Context, run typed.Run, work string) (none, error) {
		mu.Lock()
		if id, known := byWork[work]; known && id != run.ID || !known && byID[run.ID] != "" {
			t.Errorf("%s has the ID %s, which was that of %q", work, run.ID, byID[run.ID])
		}
		byID[run.ID], byWork[work] = work, run.ID
		order = append(order, work)
		takes := time.Duration(random.IntN(1000)) * time.Millisecond
		mu.Unlock()
		time.Sleep(takes)
		return none{}, nil
	}
	fn := func(w *workflow.Run, _ int) (int, error) {
		_, _ = readsOne(w, 0)
		return poolOf(w, upTo(8), 3, func(item int) (int, error) {
			do := func(what string) error { return workflow.Do(w, call, fmt.Sprint(what, item)).Err() }
			w.Undo(func() error { return do("undo") })
			first, second := branch(w, "twin", func() error { return do("first twin") }), branch(w, "twin", func() error { return do("second twin") })
			_, err := workflow.Each(w, call, []string{fmt.Sprint("batch", item)}, workflow.Pace{})
			_ = branch(w, "undone", func() error {
				w.Undo(func() error { return do("undo") })
				return errGivenUp
			}).Err()
			return 1, errors.Join(err, first.Err(), second.Err(), do("last"))
		})
	}
	tell(t, 1, fn, func(t *testing.T, s story) {
		s.start("a", 0)
		backup := s.Backup()
		var orders []string
		for range 2 {
			s.signal("a", 0)
			s.wantResult("a", 8, nil)
			mu.Lock()
			orders, order = append(orders, strings.Join(order, ",")), nil
			mu.Unlock()
			s.Restore(backup)
		}
		if orders[0] == orders[1] || len(byID) != 8*5 {
			t.Errorf("%d IDs, in the orders %q", len(byID), orders)
		}
	}, call.By(onCall))
}
