package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// This file tests how branches run, end, and meet cancels, signals, races and restarts.

// ends tells the story of a run "a" that needs no help, and leaves no warning.
func ends(t *testing.T, fn function, result int, err error, notes ...int) {
	t.Helper()
	eachWay(t, flow, fn, func(_ *testing.T, s story) {
		s.start("a", 0)
		s.wantResult("a", result, err)
		s.wantNotes("a", notes...)
		s.wantQuiet()
	}, nap.By(onNap))
}

// booksAndWaits is the function of a branch that ends only by a cancel.
func booksAndWaits(w *workflow.Run, n int) func() error {
	return func() error {
		if err := books(w, n); err != nil {
			return err
		}
		_ = workflow.Do(w, endless, none{}).Err()
		return book(w, w.Key(), 99) // a cancelled branch does not come here
	}
}

// Each replay finds more outcomes than the one before. The steps' names show the order that it has taken.
func TestBranchesGoOnInTheOrderOfTheirEvents(t *testing.T) {
	ends(t, func(w *workflow.Run, _ int) (order int, _ error) {
		var all []*workflow.Future[int]
		for i, naps := range [][]int{{30, 30}, {10, 10, 60}, {40}} {
			all = append(all, workflow.Go(w, fmt.Sprint(i), func() (int, error) {
				var tasks []*workflow.Future[int]
				for sum, n := 0, 0; n < len(naps); n++ {
					sum += naps[n]
					tasks = append(tasks, workflow.Do(w, nap, 10*sum))
				}
				for _, task := range tasks {
					_, _ = task.Wait()
					order = 10*order + i + 1
				}
				return workflow.Local(w, fmt.Sprint(order), func() (int, error) { return 0, nil })
			}))
		}
		_, err := awaitSum(all)
		return order, err
	}, 221312, nil)
}

func TestBranchKeepsTheTypesOfItsResults(t *testing.T) {
	ends(t, func(w *workflow.Run, _ int) (int, error) {
		fn, _ := workflow.Go(w, "function", func() (func() int, error) { return func() int { return 7 }, sleep(w, 1) }).Wait()
		nothing, _ := workflow.Go(w, "nil", func() (fmt.Stringer, error) { return nil, nil }).Wait()
		err := branch(w, "error", func() error { return errors.Join(sleep(w, 1), &fs.PathError{Path: "x", Err: fs.ErrExist}) }).Err()
		if e, ok := errors.AsType[*fs.PathError](err); !ok || e.Path != "x" || nothing != nil {
			return 0, fmt.Errorf("got %v and %v", nothing, err)
		}
		return fn(), nil
	}, 7, nil)
}

func TestBranchThatFailsEndsItsWorkAndIsUndoneFirst(t *testing.T) {
	ends(t, func(w *workflow.Run, _ int) (int, error) {
		var task *workflow.Future[none]
		err := branch(w, "outer", func() error {
			_ = books(w, 1)
			task = workflow.Do(w, endless, none{})
			branch(w, "inner", booksAndWaits(w, 2))
			_ = sleep(w, 5)
			return errGivenUp
		}).Err()
		return 7, errors.Join(book(w, "a", 3), matches(err, errGivenUp), matches(task.Err(), workflow.ErrCanceled))
	}, 7, nil, 1, 2, -2, -1, 3)
}

func TestBranchThatSucceedsLeavesItsUndosToItsCaller(t *testing.T) {
	ends(t, func(w *workflow.Run, _ int) (int, error) {
		_ = books(w, 1)
		done := branch(w, "outer", func() error { return branch(w, "inner", func() error { return books(w, 2) }).Err() })
		_ = done.Err()
		done.Cancel() // too late
		return 0, errors.Join(sleep(w, 1), done.Err(), books(w, 3), errGivenUp)
	}, 0, errGivenUp, 1, 2, 3, -3, -2, -1)
}

func TestReturnCancelsOpenBranchesAndWarnsOfWork(t *testing.T) {
	fn := func(w *workflow.Run, works int) (int, error) {
		branch(w, "outer", func() error {
			return branch(w, "inner", func() error {
				if works == 1 {
					return booksAndWaits(w, 1)()
				}
				return errors.Join(books(w, 1), never.Next(w).Err())
			}).Err()
		})
		return 7, sleep(w, 1)
	}
	eachWay(t, flow, fn, func(_ *testing.T, s story) {
		s.start("listens", 0)
		s.wantResult("listens", 7, nil)
		s.wantNotes("listens", 1, -1)
		s.wantQuiet()
		s.start("works", 1)
		s.wantResult("works", 7, nil)
		s.wantNotes("works", 1, -1)
		s.wantWarning(`has cancelled its branch "outer" in the middle of its work`)
	})
}

func TestCancelOfTheRunInterruptsOnlyItsFunction(t *testing.T) {
	fn := func(w *workflow.Run, _ int) (int, error) {
		heard := 0
		listener := workflow.Go(w, "listener", func() (int, error) { return number.Next(w).Wait() })
		branch(w, "counter", func() error {
			defer func() { heard++ }()
			return sleep(w, 1)
		})
		_ = w.Until(func() bool { return heard > 0 }) // the cancel must not go to this one in a replay
		first := w.Until(func() bool { return heard > 1 })
		second := listener.Err()
		n, err := listener.Wait()
		if !w.Canceled() || !errors.Is(first, workflow.ErrCanceled) || !errors.Is(second, workflow.ErrTimeout) {
			return 0, fmt.Errorf("the waits have returned %v and %v", first, second)
		}
		return n, err
	}
	eachWay(t, timed, fn, func(_ *testing.T, s story) {
		s.startJob(0, nil)
		time.Sleep(time.Minute)
		s.do(job.Cancel, "job")
		s.Skip(time.Hour)
		s.wantWarning("timed out at step 2 (signal number, in the branch \"listener\")")
		s.signal("job", 7)
		s.wantJob(7, nil)
	})
}

func TestLastingCancelLetsNoBranchGoForward(t *testing.T) {
	for name, then := range map[string]func(*workflow.Run){
		"Until": func(w *workflow.Run) { _ = w.Until(func() bool { return true }) },
		"Go":    func(w *workflow.Run) { branch(w, "late", booksAndWaits(w, 9)) },
	} {
		fn := func(w *workflow.Run, _ int) (int, error) {
			_ = branch(w, "work", booksAndWaits(w, 1)).Err()
			then(w)
			panic("it has gone on")
		}
		t.Run(name, func(t *testing.T) {
			eachWay(t, stopping(job), fn, func(_ *testing.T, s story) {
				s.startJob(0, nil)
				time.Sleep(time.Second)
				s.do(job.Cancel, "job")
				s.wantJob(0, workflow.ErrCanceled)
				s.wantNotes("job", 1, -1)
				s.wantQuiet()
			})
		})
	}
}

// The run is held while a branch's signal comes, and then the cancel. So the signal is the earlier event.
func TestLastingCancelStopsABranchThatHasAnEarlierEvent(t *testing.T) {
	release := func(broken bool) workflow.Part {
		return stopping(job).By(func(w *workflow.Run, _ int) (int, error) {
			return 0, branch(w, "work", func() error {
				_, _ = books(w, 1), number.Next(w).Err()
				if broken {
					panic("oops")
				}
				_, err := workflow.Each(w, double, []int{1}, workflow.Pace{})
				return errors.Join(err, book(w, "job", 2))
			}).Err()
		})
	}
	tell(t, 1, readsOne, func(t *testing.T, s story) {
		s.startJob(0, nil)
		time.Sleep(time.Second)
		s.signal("job", 1)
		s.wantJobIs(workflow.Held)
		s.do(job.Cancel, "job")
		s.deploy(s.Nodes(), release(false))
		s.wantJob(0, workflow.ErrCanceled)
		s.wantNotes("job", 1, -1)
		if steps := s.jobStatus().Steps; len(steps) != 4 || !steps[3].Undoes {
			t.Errorf("the run has taken %+v", steps)
		}
	}, release(true))
}

// The function has got the cancel in Each, which still waits for its task. Meanwhile a branch comes to a wait.
func TestBranchMayWaitWhileALastingCancelStopsABatch(t *testing.T) {
	slowToStop := nap.By(func(context.Context, typed.Run, int) (int, error) {
		time.Sleep(8 * time.Second)
		return 1, nil
	})
	for name, work := range map[string]func(*workflow.Run) error{
		"for a step": func(w *workflow.Run) error {
			later := w.After(time.Hour)
			return errors.Join(sleep(w, 3), later.Err())
		},
		"in Until": func(w *workflow.Run) error {
			return errors.Join(sleep(w, 3), w.Until(func() bool { return false }))
		},
		"in its Undo": func(w *workflow.Run) error { return errors.Join(sleep(w, 3), errGivenUp) },
	} {
		fn := func(w *workflow.Run, _ int) (int, error) {
			_ = books(w, 1)
			branch(w, "work", func() error { return errors.Join(books(w, 2), work(w)) })
			_, err := workflow.Each(w, nap, []int{1}, workflow.Pace{})
			return 0, err
		}
		t.Run(name, func(t *testing.T) {
			eachWay(t, stopping(job), fn, func(_ *testing.T, s story) {
				s.startJob(0, nil)
				time.Sleep(time.Second)
				s.do(job.Cancel, "job")
				time.Sleep(time.Minute)
				s.wantJobIs(workflow.Canceled)
				s.wantNotes("job", 1, 2, -2, -1)
			}, slowToStop)
		})
	}
}

func TestLastingCancelDuringTheLastCompensationUndoesTheRun(t *testing.T) {
	fn := func(w *workflow.Run, _ int) (int, error) {
		branch(w, "slow to undo", func() error {
			w.Undo(func() error { return sleep(w, 60) })
			return never.Next(w).Err()
		})
		return 7, books(w, 1)
	}
	eachWay(t, stopping(job), fn, func(_ *testing.T, s story) {
		s.startJob(0, nil)
		time.Sleep(time.Second)
		s.do(job.Cancel, "job")
		s.wantJob(0, workflow.ErrCanceled)
		s.wantNotes("job", 1, -1)
	})
}

func TestRestartFinishesCompensationsAndDropsOtherBranches(t *testing.T) {
	fn := func(w *workflow.Run, round int) (int, error) {
		if round == 1 {
			return 7, errors.Join(sleep(w, 10), book(w, "a", 5))
		}
		loser := branch(w, "loser", booksAndWaits(w, 1))
		_ = sleep(w, 1)
		branch(w, "dropped", func() error {
			w.Undo(func() error { return book(w, "a", -2) })
			return errors.Join(workflow.Child(w, job, "job", 3).Err(), book(w, "a", 99))
		})
		loser.Cancel()
		return workflow.Go(w, "restarts", func() (int, error) { return flow.Restart(1) }).Wait()
	}
	child := job.By(func(w *workflow.Run, n int) (int, error) { return 0, errors.Join(sleep(w, n), book(w, "a", n)) })
	eachWay(t, flow, fn, func(_ *testing.T, s story) {
		s.start("a", 0)
		s.wantResult("a", 7, nil)
		s.wantNotes("a", 1, -1, 3, 5)
	}, child)
}

func TestLongestWaiterGetsTheOldestSignalAndACancelledOneNone(t *testing.T) {
	fn := func(w *workflow.Run, _ int) (int, error) {
		listen := func(name string, after int) *workflow.Future[int] {
			return workflow.Go(w, name, func() (int, error) {
				next := number.Next(w)
				_ = sleep(w, after)
				return next.Wait()
			})
		}
		third, gone, second := listen("third", 3), listen("gone", 1), listen("second", 2)
		_ = sleep(w, 4)
		gone.Cancel()
		a, _ := second.Wait()
		b, _ := third.Wait()
		c, err := readsOne(w, 0)
		return 100*a + 10*b + c, err
	}
	eachWay(t, flow, fn, func(_ *testing.T, s story) {
		s.start("a", 0)
		time.Sleep(5 * time.Second)
		for n := range 3 {
			s.signal("a", n+1)
		}
		s.wantResult("a", 123, nil)
	})
}

// Both results are there when the run goes on. The loser's must not reach it before the function has cancelled it.
func TestFirstReturnsBeforeItsLoserGoesOn(t *testing.T) {
	release := func(broken bool) workflow.Part {
		return flow.By(func(w *workflow.Run, _ int) (int, error) {
			offer := func(n int) *workflow.Future[int] {
				return workflow.Go(w, fmt.Sprint("offer ", n), func() (int, error) {
					w.Undo(func() error { return book(w, "a", -n) })
					return n, workflow.Do(w, nap, 100*n).Err()
				})
			}
			first, second := offer(1), offer(2)
			if _ = w.After(time.Millisecond).Err(); broken {
				panic("oops")
			}
			n, err := wins(w, first, second)
			second.Cancel()
			return n, errors.Join(err, matches(second.Err(), workflow.ErrCanceled))
		})
	}
	ringcoretest.Simulate(t, 1, config(release(true), nap.By(onNap)), func(t *testing.T, c *ringcoretest.Cluster) {
		s := story{c, t}
		s.start("a", 0)
		time.Sleep(time.Minute)
		s.deploy(s.Nodes(), release(false), nap.By(onNap))
		s.wantResult("a", 1, nil)
		s.wantNotes("a", -2)
	})
}

func TestFinishedYieldsBranchesInTheOrderOfTheirEnds(t *testing.T) {
	ends(t, func(w *workflow.Run, _ int) (order int, _ error) {
		var all []*workflow.Future[none]
		for _, seconds := range []int{3, 1, 2} {
			all = append(all, branch(w, "nap", func() error { return sleep(w, seconds) }))
		}
		for i, err := range workflow.Finished(w, all...) {
			if err != nil {
				return 0, err
			}
			order = 10*order + i + 1
		}
		return order, nil
	}, 231, nil)
}

// The clock of the signal's node was ahead, so the signal's time is later than those of the timers that follow it.
func TestSignalFromTheFutureKeepsItsPlaceInTheOrder(t *testing.T) {
	fn := func(w *workflow.Run, _ int) (order int, _ error) {
		timer := branch(w, "timer", func() error {
			defer func() { order = 10*order + 2 }()
			return sleep(w, 1)
		})
		_ = number.Next(w).Err()
		order = 10*order + 1
		return order, errors.Join(timer.Err(), sleep(w, 1), sleep(w, 1))
	}
	tell(t, 1, fn, func(_ *testing.T, s story) {
		s.SkewClock(s.Node(0), time.Hour)
		time.Sleep(3 * time.Second) // the node reads its clock
		s.signal("a", 1)
		s.Heal()
		time.Sleep(10 * time.Second)
		s.start("a", 0)
		s.wantResult("a", 12, nil)
	})
}

func TestCancelledBranchGetsTheOutcomesOfItsBatch(t *testing.T) {
	ends(t, func(w *workflow.Run, _ int) (int, error) {
		batch := branch(w, "batch", func() error {
			outcomes, _ := workflow.Each(w, nap, []int{1, 2, 10_000}, workflow.Pace{})
			done := slices.DeleteFunc(outcomes, func(o workflow.Outcome[int]) bool { return o.Err != nil })
			w.Undo(func() error { return book(w, "a", -len(done)) })
			return book(w, "a", 99)
		})
		_ = sleep(w, 5)
		batch.Cancel()
		return 7, matches(batch.Err(), workflow.ErrCanceled)
	}, 7, nil, -2)
}

// Their deferred calls are refused, and each refusal starts the timer against loops of recover.
func TestBranchesThatAreCancelledFarApartHoldNoRun(t *testing.T) {
	ends(t, func(w *workflow.Run, _ int) (int, error) {
		for range 3 {
			b := branch(w, "defers", func() error {
				wait := never.Next(w)
				defer wait.Cancel()
				return wait.Err()
			})
			b.Cancel()
			_, _ = b.Err(), sleep(w, 5)
		}
		return 7, nil
	}, 7, nil)
}

func TestUndoFunctionsMayBeginBranches(t *testing.T) {
	undoesInBranches := func(w *workflow.Run, n int) {
		w.Undo(func() error {
			late := branch(w, "late", func() error { return errors.Join(sleep(w, 1), book(w, "a", -n-1)) })
			return errors.Join(branch(w, "early", func() error { return book(w, "a", -n) }).Err(), late.Err())
		})
	}
	ends(t, func(w *workflow.Run, _ int) (int, error) {
		undoesInBranches(w, 10)
		return 0, branch(w, "fails", func() error {
			undoesInBranches(w, 20)
			return errGivenUp
		}).Err()
	}, 0, errGivenUp, -20, -21, -10, -11)
}

func TestJournalsLimitUndoesAllBranches(t *testing.T) {
	fn := func(w *workflow.Run, _ int) (int, error) {
		waits := branch(w, "waits", booksAndWaits(w, 1))
		branch(w, "fills", func() error {
			_, _ = sleep(w, 1), books(w, 2)
			for {
				w.Now()
			}
		})
		return 0, waits.Err()
	}
	eachWay(t, flow, fn, func(_ *testing.T, s story) {
		s.start("a", 0)
		s.wantResult("a", 0, workflow.ErrTooLong)
		s.wantNotes("a", 1, 2, -1, -2)
	})
}

func TestMistakesInBranchesHoldTheRun(t *testing.T) {
	for reason, fn := range map[string]func(*workflow.Run) error{
		`in the branch "outer > inner", the function has panicked after 3 steps: oops`: func(w *workflow.Run) error {
			_ = sleep(w, 1)
			panic("oops")
		},
		"calls recover in a loop": func(w *workflow.Run) error {
			for {
				func() {
					defer func() { _ = recover() }()
					_ = sleep(w, 1)
				}()
			}
		},
		"has called runtime.Goexit": func(w *workflow.Run) error {
			branch(w, "parked", func() error { return sleep(w, 60) })
			_ = sleep(w, 1)
			runtime.Goexit()
			return nil
		},
		"its 2 open branches all wait for each other": func(w *workflow.Run) error { return w.Until(func() bool { return false }) },
		"the condition of an Until uses its Run": func(w *workflow.Run) error {
			return w.Until(func() bool { return w.Now().IsZero() })
		},
		"uses its Run in another goroutine": func(w *workflow.Run) error {
			var other sync.WaitGroup
			other.Go(func() { branch(w, "foreign", func() error { return nil }) })
			other.Wait()
			return sleep(w, 1)
		},
		"an Undo function calls Undo": func(w *workflow.Run) error {
			w.Undo(func() error { return books(w, 1) })
			return errGivenUp
		},
	} {
		t.Run(reason, func(t *testing.T) {
			tell(t, 1, func(w *workflow.Run, _ int) (int, error) {
				return 0, branch(w, "outer", func() error { return branch(w, "inner", func() error { return fn(w) }).Err() }).Err()
			}, func(_ *testing.T, s story) {
				s.start("a", 0)
				s.awaitState("a", workflow.Held, reason)
			})
		})
	}
}

func TestLockedThreadDoesNotEndTheProcess(t *testing.T) {
	locked := func(fn func() error) error {
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		return fn()
	}
	for name, fn := range map[string]func(w *workflow.Run, naps func() error) error{
		"a branch waits": func(w *workflow.Run, naps func() error) error {
			return branch(w, "naps", func() error { return locked(naps) }).Err()
		},
		"the function waits": func(w *workflow.Run, naps func() error) error { return locked(branch(w, "naps", naps).Err) },
		"the function begins a branch": func(w *workflow.Run, naps func() error) error {
			return locked(func() error { return branch(w, "naps", naps).Err() })
		},
		"a branch ends": func(w *workflow.Run, naps func() error) error {
			return branch(w, "naps", func() error {
				defer runtime.LockOSThread()
				return naps()
			}).Err()
		},
		"the function ends": func(w *workflow.Run, naps func() error) error {
			defer runtime.LockOSThread()
			return branch(w, "naps", naps).Err()
		},
	} {
		t.Run(name, func(t *testing.T) {
			ends(t, func(w *workflow.Run, _ int) (int, error) {
				return 7, fn(w, func() error { return sleep(w, 1) })
			}, 7, nil)
		})
	}
}

func TestUntilWithoutABranchHoldsTheRun(t *testing.T) {
	fn := func(w *workflow.Run, n int) (int, error) { return 7, w.Until(func() bool { return n == 1 }) }
	tell(t, 1, fn, func(_ *testing.T, s story) {
		s.start("true", 1)
		s.wantResult("true", 7, nil)
		s.start("false", 0)
		s.awaitState("false", workflow.Held, "has no branch that could end that")
	})
}

func TestBranchesMayHaveAnyName(t *testing.T) {
	names := []string{"", "\xff", strings.Repeat("é", 50_000) + "a", strings.Repeat("é", 50_000) + "b"}
	ends(t, func(w *workflow.Run, _ int) (int, error) {
		var all []*workflow.Future[int]
		for _, name := range names {
			all = append(all, workflow.Go(w, name, func() (int, error) { return workflow.Do(w, nap, 1).Wait() }))
		}
		return awaitSum(all)
	}, len(names), nil)
}

func TestResidentBranchesAreNotReplayed(t *testing.T) {
	fn := func(w *workflow.Run, _ int) (int, error) {
		return poolOf(w, upTo(40), 2, func(int) (int, error) { return workflow.Do(w, nap, 1).Wait() })
	}
	tellResident(t, 1, fn, func(t *testing.T, s story, v *visits) {
		s.start("a", 0)
		s.wantResult("a", 40, nil)
		if calls := v.begun.Load(); calls > 5 { // one for each doubling of the journal
			t.Errorf("the function was called %d times", calls)
		}
		s.start("open at the end", 0)
	}, nap.By(onNap))
}

func TestResultsOfManyBranchesShareReplays(t *testing.T) {
	v := new(visits)
	fn := v.counted(func(w *workflow.Run, _ int) (int, error) {
		return poolOf(w, upTo(100), 100, func(item int) (int, error) { return workflow.Do(w, nap, item).Wait() })
	})
	tell(t, 1, fn, func(t *testing.T, s story) {
		s.start("a", 0)
		s.wantResult("a", 100, nil)
		if calls := v.begun.Load(); calls > 35 {
			t.Errorf("100 results have caused %d calls", calls)
		}
	}, nap.By(onNap))
}

func TestStatusShowsEachStepsBranch(t *testing.T) {
	tell(t, 1, compensatesEachBranch, func(t *testing.T, s story) {
		s.start("a", 0)
		var got []string
		for _, step := range s.awaitState("a", workflow.Failed, "").Steps {
			got = append(got, fmt.Sprintf("%d %s %s %v %v %.8s", step.Branch, step.Kind, step.Name, step.Undoes, step.Ended.IsZero(), step.Error))
		}
		want := []string{
			"0 branch hotel false false ", "1 call ledger/note false false ", "0 branch car false false canceled", "3 call ledger/note false false ",
			"0 branch flight false false given up", "3 task endless false false canceled", "5 call ledger/note false false ",
			"5 call ledger/note true false ", "3 call ledger/note true false ", "0 call ledger/note true false ",
		}
		if !slices.Equal(got, want) {
			t.Errorf("the steps are\n%s", strings.Join(got, "\n"))
		}
	})
}

func TestKillEndsTheStepsOfAllBranches(t *testing.T) {
	fn := func(w *workflow.Run, _ int) (int, error) { return 0, branch(w, "work", booksAndWaits(w, 1)).Err() }
	eachWay(t, flow, fn, func(t *testing.T, s story) {
		s.start("a", 0)
		time.Sleep(time.Second)
		s.do(flow.Kill, "a")
		time.Sleep(time.Second)
		for _, step := range s.awaitState("a", workflow.Killed, "").Steps {
			if step.Ended.IsZero() {
				t.Errorf("%+v is open", step)
			}
		}
		s.wantNotes("a", 1)
	})
}

func TestDeferredFunctionOfACancelledBranchTakesNoStep(t *testing.T) {
	fn := func(w *workflow.Run, _ int) (reached int, _ error) {
		b := branch(w, "waits", func() error {
			defer func() { reached += 10 }()
			defer func() {
				reached++
				_ = book(w, "a", 1)
				reached += 100
			}()
			return sleep(w, 60)
		})
		_ = sleep(w, 1)
		b.Cancel()
		_ = b.Err() // it is ErrCanceled
		return reached, book(w, "a", 2)
	}
	eachWay(t, flow, fn, func(_ *testing.T, s story) {
		s.start("a", 0)
		s.wantResult("a", 11, nil)
		s.wantNotes("a", 2)
	})
}
