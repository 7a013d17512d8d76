package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// This file tests Workflow.StopOnCancel.

// stopping returns f with StopOnCancel.
func stopping(f workflow.Workflow[int, int]) workflow.Workflow[int, int] {
	f.StopOnCancel = true
	return f
}

// eachWay tells a story twice: with replays, and with a function that stays in memory at each wait.
func eachWay(t *testing.T, f workflow.Workflow[int, int], fn function, test func(*testing.T, story), parts ...workflow.Part) {
	for _, resident := range []bool{false, true} {
		t.Run(fmt.Sprint("resident=", resident), func(t *testing.T) {
			f.Resident = resident
			cfg := config(append(parts, f.By(fn))...)
			cfg.Capabilities = append(cfg.Capabilities, residentAtEachWait)
			ringcoretest.Simulate(t, 1, cfg, func(t *testing.T, c *ringcoretest.Cluster) { test(t, story{c, t}) })
		})
	}
}

func (s story) jobStatus() workflow.Status {
	s.t.Helper()
	status, err := job.Status().Do(s.t.Context(), s.Node(0), "job", none{})
	must(s.t, err)
	return status
}

// swallows notes 1, and ignores the error of a task that never ends. After that it registers a second Undo, and calls then.
func swallows(then function) function {
	return func(w *workflow.Run, n int) (int, error) {
		w.Undo(func() error { return book(w, "job", -1) })
		if err := book(w, "job", 1); err != nil {
			return 0, err
		}
		_ = workflow.Do(w, endless, none{}).Err()
		w.Now()
		w.Undo(func() error { return book(w, "job", -2) })
		return then(w, n)
	}
}

func booksTwo(w *workflow.Run, _ int) (int, error) { return 2, book(w, "job", 2) }

func TestLastingCancelEndsEachKindOfFunction(t *testing.T) {
	for name, then := range map[string]function{
		"waits for a signal": readsOne,
		"calls":              booksTwo,
		"completes":          func(*workflow.Run, int) (int, error) { return 7, nil },
		"fails":              func(*workflow.Run, int) (int, error) { return 0, errGivenUp },
		"restarts":           func(*workflow.Run, int) (int, error) { return job.Restart(0) },
		"defers a step": func(w *workflow.Run, _ int) (int, error) {
			defer workflow.Call(w, note, "job", 2)
			return 7, nil
		},
		"retries": func(w *workflow.Run, _ int) (int, error) {
			for {
				if n, err := workflow.Do(w, double, 1).Wait(); err == nil {
					return n, nil
				}
			}
		},
		"recovers": func(w *workflow.Run, _ int) (_ int, err error) {
			defer func() {
				if recover() != nil {
					err = errGivenUp
				}
			}()
			return booksTwo(w, 0)
		},
	} {
		t.Run(name, func(t *testing.T) {
			eachWay(t, stopping(timed), swallows(then), func(t *testing.T, s story) {
				s.startJob(0, nil)
				time.Sleep(time.Second)
				s.do(job.Cancel, "job")
				s.do(job.Cancel, "job")
				time.Sleep(time.Second)
				s.wantJobIs(workflow.Canceled)
				s.wantJob(0, workflow.ErrCanceled)
				s.wantNotes("job", 1, -2, -1)
				s.wantQuiet()

				s.startJob(0, nil)
				s.Skip(61 * time.Minute)
				s.wantJobIs(workflow.Canceled)
				s.wantJob(0, workflow.ErrTimeout)
				s.wantNotes("job", 1, -2, -1, 1, -2, -1)
			})
		})
	}
}

func TestLastingCancelEndsALoopAroundOneWait(t *testing.T) {
	fn := func(w *workflow.Run, _ int) (int, error) {
		wait := never.Next(w)
		for wait.Err() != nil {
			w.Logger().Info("once more")
		}
		return 7, nil
	}
	eachWay(t, stopping(job), fn, func(_ *testing.T, s story) {
		s.startJob(0, nil)
		s.do(job.Cancel, "job")
		s.wantJobIs(workflow.Canceled)
	})
}

func TestLastingCancelLetsABatchReturnItsOutcomes(t *testing.T) {
	fn := func(w *workflow.Run, _ int) (int, error) {
		outcomes, _ := workflow.Each(w, endless, make([]none, 3), workflow.Pace{})
		w.Undo(func() error { return book(w, "job", -len(outcomes)) })
		return booksTwo(w, 0)
	}
	eachWay(t, stopping(job), fn, func(_ *testing.T, s story) {
		s.startJob(0, nil)
		time.Sleep(time.Second)
		s.do(job.Cancel, "job")
		s.do(job.Cancel, "job")
		s.wantJob(0, workflow.ErrCanceled)
		s.wantNotes("job", -3)
		s.wantQuiet()
	})
}

// In these stories the cancel finds the run held, after the outcome that it waited for. So no wait is left to interrupt.
func TestPendingCancelStopsTheNextStepOrTheReturn(t *testing.T) {
	for name, then := range map[string]function{
		"step":    booksTwo,
		"return":  func(*workflow.Run, int) (int, error) { return 7, nil },
		"failure": func(*workflow.Run, int) (int, error) { return 0, errGivenUp },
		"restart": func(*workflow.Run, int) (int, error) { return job.Restart(1) },
	} {
		release := func(then function) workflow.Part {
			return stopping(job).By(func(w *workflow.Run, n int) (int, error) {
				if n == 0 {
					w.Undo(func() error { return errors.Join(book(w, "job", -1), book(w, "job", -2)) })
				}
				_ = number.Next(w).Err()
				w.Now()
				return then(w, n)
			})
		}
		t.Run(name, func(t *testing.T) {
			tell(t, 1, readsOne, func(_ *testing.T, s story) {
				s.startJob(0, nil)
				s.signal("job", 1)
				s.wantJobIs(workflow.Held)
				s.do(job.Cancel, "job")
				s.deploy(s.Nodes(), release(then))
				s.Skip(time.Minute)
				s.wantJobIs(workflow.Canceled)
				s.wantNotes("job", -1, -2)
				s.wantQuiet()
			}, release(func(*workflow.Run, int) (int, error) { panic("oops") }))
		})
	}
}

// A turn ends when it has written much, and the paused service delays the next one.
func TestCancelBetweenTwoTurnsStopsTheNextStep(t *testing.T) {
	fn := func(w *workflow.Run, _ int) (int, error) {
		w.Undo(func() error { return book(w, "job", -1) })
		_ = number.Next(w).Err()
		_, _ = workflow.Local(w, "large", func() (string, error) { return strings.Repeat("x", 200<<10), nil })
		return booksTwo(w, 0)
	}
	eachWay(t, stopping(job), fn, func(_ *testing.T, s story) {
		s.startJob(0, nil)
		s.pause(true)
		s.signal("job", 1)
		s.do(job.Cancel, "job")
		s.pause(false)
		s.wantJob(0, workflow.ErrCanceled)
		s.wantNotes("job", -1)
	})
}

func TestCancelStopsARetryThatHasStepsLeftToRepeat(t *testing.T) {
	const calls, firstTurn = 200, 128
	var up atomic.Bool
	var done atomic.Int64
	deliver := typed.Command[none, none]{Service: "flows", Name: "deliver"}
	onDeliver := func(*ringcore.Tx, none) (none, error) {
		if !up.Load() {
			return none{}, typed.Permanent(errors.New("it is down"))
		}
		done.Add(1)
		return none{}, nil
	}
	fn := func(w *workflow.Run, _ int) (int, error) {
		var last *workflow.Future[none]
		for range calls {
			last = workflow.Call(w, deliver, "other", none{})
		}
		return 0, last.Err()
	}
	tell(t, 1, readsOne, func(t *testing.T, s story) {
		s.startJob(0, nil)
		time.Sleep(time.Minute)
		s.wantJobIs(workflow.Failed)
		up.Store(true)
		s.pause(true)
		s.do(job.Retry, "job")
		s.do(job.Cancel, "job")
		s.pause(false)
		s.wantJob(0, workflow.ErrCanceled)
		if done.Load() != firstTurn {
			t.Errorf("%d calls have run, of which %d began before the cancel", done.Load(), firstTurn)
		}
	}, stopping(job).By(fn), deliver.By(onDeliver))
}

func TestLastingCancelStopsAStepThatWaitsForRoom(t *testing.T) {
	testenv.Slow(t)
	testenv.SlowUnderRace(t)
	upload := typed.Task[string, none]{Service: "flows", Name: "upload", AtOnce: 1, Timeout: time.Hour}
	onUpload := func(ctx context.Context, _ typed.Run, _ string) (none, error) {
		<-ctx.Done()
		return none{}, ctx.Err()
	}
	payload := strings.Repeat("x", 900<<10)
	fn := func(w *workflow.Run, _ int) (int, error) {
		for range 100 {
			workflow.Do(w, upload, payload)
		}
		return 7, nil
	}
	tell(t, 1, readsOne, func(t *testing.T, s story) {
		s.startJob(0, nil)
		time.Sleep(20 * time.Second)
		begun := len(s.jobStatus().Steps)
		s.do(job.Cancel, "job")
		s.wantJob(0, workflow.ErrCanceled)
		if steps := len(s.jobStatus().Steps); steps != begun {
			t.Errorf("the run had %d steps at its cancel, and has %d", begun, steps)
		}
	}, stopping(job).By(fn), upload.By(onUpload))
}

func TestCancelThatOvertakesItsStartLetsNoStepBegin(t *testing.T) {
	tell(t, 1, readsOne, func(t *testing.T, s story) {
		s.tellJobAndPark(job.Name, 0, jobCancel)
		s.retryParked()
		s.wantJob(0, workflow.ErrCanceled)
		if steps := s.jobStatus().Steps; len(steps) > 0 {
			t.Errorf("the run has taken %+v", steps)
		}
	}, stopping(job).By(booksTwo), tellJob.By(onTellJob))
}

func TestTimeoutCancelsTheTasksAndChildrenOfAHeldRun(t *testing.T) {
	release := func(broken bool) workflow.Part {
		return stopping(timed).By(func(w *workflow.Run, _ int) (int, error) {
			child, task := workflow.Child(w, flow, "child", 0), workflow.Do(w, endless, none{})
			if broken {
				panic("oops")
			}
			_, _ = child.Err(), task.Err()
			return booksTwo(w, 0)
		})
	}
	tell(t, 1, readsOne, func(t *testing.T, s story) {
		endless := func() workflow.StepStatus { return s.jobStatus().Steps[1] }
		s.startJob(0, nil)
		s.Skip(61 * time.Minute)
		s.wantJobIs(workflow.Held)
		s.awaitState("child", workflow.Canceled, "")
		if endless().Ended.IsZero() {
			t.Errorf("the task is %+v", endless())
		}
		s.deploy(s.Nodes(), release(false), flow.By(readsOne))
		s.Skip(10 * time.Minute)
		s.wantJob(0, workflow.ErrTimeout)
		s.wantNotes("job")
	}, release(true))
}

// goesOn returns the signal after that of a wait which is interrupted. With 0 it first restarts at a signal.
func goesOn(w *workflow.Run, n int) (int, error) {
	if n == 0 && number.Next(w).Err() == nil {
		return job.Restart(1)
	}
	_ = never.Next(w).Err()
	w.Canceled()
	return readsOne(w, 0)
}

func TestRunKeepsTheRuleOfItsStartUntilItRestarts(t *testing.T) {
	for _, c := range []struct {
		name          string
		before, after workflow.Workflow[int, int]
		restarts      bool
		want          workflow.State
	}{
		{"added", job, stopping(job), false, workflow.Running},
		{"removed", stopping(job), job, false, workflow.Canceled},
		{"added before a restart", job, stopping(job), true, workflow.Canceled},
		{"removed before a restart", stopping(job), job, true, workflow.Running},
	} {
		for layout, holds := range map[string]map[string]int{"packed": nil, "plain": {"workflow-packed": 0}} {
			t.Run(c.name+", "+layout, func(t *testing.T) {
				before, after := config(c.before.By(goesOn)), config(c.after.By(goesOn))
				before.Hold, after.Hold = holds, holds
				ringcoretest.Simulate(t, 1, before, func(t *testing.T, cluster *ringcoretest.Cluster) {
					s := story{cluster, t}
					s.startJob(0, nil)
					rollOut(cluster, after)
					if c.restarts {
						s.signal("job", 1)
						time.Sleep(time.Second)
					}
					s.do(job.Cancel, "job")
					s.wantJobIs(c.want)
				})
			})
		}
	}
}

func TestCancelFromBeforeTheCapabilityReplaysAsItWas(t *testing.T) {
	cfg := config(stopping(job).By(goesOn))
	cfg.Hold = map[string]int{"workflow-executions": 0}
	ringcoretest.Simulate(t, 1, cfg, func(t *testing.T, c *ringcoretest.Cluster) {
		s := story{c, t}
		for _, key := range []string{"job", "other"} {
			must(t, job.Start(t.Context(), s.Node(0), key, 1))
			s.do(job.Cancel, key)
		}
		s.wantJobIs(workflow.Running)
		s.deploy(s.Nodes(), stopping(job).By(goesOn))
		s.signal("job", 7)
		s.wantJob(7, nil)
		s.Skip(time.Minute)
		s.do(job.Cancel, "other")
		_, err := job.Result(t.Context(), s.Node(0), "other")
		must(t, matches(err, workflow.ErrCanceled))
	})
}

func TestRetryOfAParentTakesBackALastingCancel(t *testing.T) {
	parent := func(w *workflow.Run, n int) (int, error) {
		child := workflow.Child(w, job, "job", 0)
		if err := workflow.Do(w, pay, n).Err(); err != nil {
			return 0, err
		}
		return child.Wait()
	}
	child := func(w *workflow.Run, _ int) (int, error) {
		n, _ := readsOne(w, 0)
		return n, book(w, "job", n)
	}
	p := newProvider()
	tell(t, 1, parent, func(_ *testing.T, s story) {
		s.start("a", 7)
		s.awaitState("a", workflow.Failed, "")
		s.wantJobIs(workflow.Canceled)
		s.startJob(0, ringcore.ErrConflict)
		p.recover()
		s.do(flow.Retry, "a")
		time.Sleep(time.Second)
		s.signal("job", 5)
		s.wantResult("a", 5, nil)
		s.wantNotes("job", 5)
	}, stopping(job).By(child), pay.By(p.onPay))
}

func TestRollbackCheckCountsRunsThatUndoAfterALastingCancel(t *testing.T) {
	fn := func(w *workflow.Run, _ int) (int, error) {
		w.Undo(func() error { return number.Next(w).Err() })
		return never.Next(w).Wait()
	}
	formats := typed.Cover[none, string]{Service: "flows", Name: "workflow.formats"}
	tell(t, 1, readsOne, func(t *testing.T, s story) {
		wantNeeded := func(want string) {
			t.Helper()
			if runs, err := formats.All(t.Context(), s.Node(0), none{}); len(runs) != 1 || runs[0].Value != want {
				t.Errorf("the run needs %+v, %v; want %s", runs, err, want)
			}
		}
		s.startJob(0, nil)
		wantNeeded("workflow-packed")
		s.do(job.Cancel, "job")
		wantNeeded("workflow-executions")
		s.signal("job", 1)
		wantNeeded("workflow-packed")
	}, stopping(job).By(fn))
}

func TestLastingCancelSurvivesACrashAtEachStep(t *testing.T) {
	testenv.Slow(t)
	declared := stopping(timed)
	declared.Resident = true // CrashAtEachStep tries both ways
	ringcoretest.CrashAtEachStep(t, crashNodes(), config(declared.By(swallows(booksTwo))), func(t *testing.T, c *ringcoretest.Cluster) {
		on := typed.Client(c.Client(client.Config{}))
		ringcoretest.Eventually(t, "the run starts", func() error { return declared.Start(t.Context(), on, "job", 0) })
		time.Sleep(time.Minute)
		ringcoretest.Eventually(t, "the run is cancelled", func() error { return declared.Cancel(t.Context(), on, "job") })
		_, err := declared.Result(t.Context(), on, "job")
		must(t, matches(err, workflow.ErrCanceled))
		if got, err := notes.Do(t.Context(), on, "job", none{}); fmt.Sprint(got) != "[1 -2 -1]" {
			t.Errorf("the ledger is %v, %v", got, err)
		}
	})
}
