package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// This file tests Signal.Poll, Finished, and the warning of a loop around First.

// drains returns the signals that have come so far, as the digits of a number.
func drains(w *workflow.Run) (digits int) {
	for n, ok := number.Poll(w); ok; n, ok = number.Poll(w) {
		digits = 10*digits + n
	}
	return digits
}

// drainsTwice returns the signals from before its start as thousands, and adds those of its first minute.
func drainsTwice(w *workflow.Run, _ int) (int, error) {
	first := drains(w)
	err := w.After(time.Minute).Err()
	return 1000*first + drains(w), err
}

func TestPollTakesWhatHasComeAndNeverWaits(t *testing.T) {
	eachWay(t, flow, drainsTwice, func(t *testing.T, s story) {
		s.signal("early", 1)
		for _, key := range []string{"early", "late", "none"} {
			s.start(key, 0)
		}
		for _, key := range []string{"early", "late"} {
			s.signal(key, 2)
			s.signal(key, 3)
		}
		s.wantResult("early", 1023, nil)
		s.wantResult("late", 23, nil)
		s.wantResult("none", 0, nil)
		if step := s.awaitState("none", workflow.Completed, "").Steps[0]; step.Kind != "poll" || step.Key != "" || step.Error != "" {
			t.Errorf("an empty poll is shown as %+v", step)
		}
		s.wantQuiet()
	})
}

func TestRetryDoesNotRepeatAnEmptyPoll(t *testing.T) {
	fn := func(w *workflow.Run, n int) (int, error) {
		before := drains(w)
		if before > 0 {
			w.Now()
		}
		err := workflow.Do(w, pay, n).Err()
		if err != nil {
			return 0, err
		}
		return 10*before + drains(w), nil
	}
	p := newProvider()
	tell(t, 1, fn, func(t *testing.T, s story) {
		s.start("job", 7)
		s.signal("job", 5)
		s.awaitState("job", workflow.Failed, "")
		p.recover()
		s.do(flow.Retry, "job")
		s.wantResult("job", 5, nil)
	}, pay.By(p.onPay))
}

func TestPolledSignalKeepsABulkRetryFromStartingAfresh(t *testing.T) {
	fn := func(w *workflow.Run, n int) (int, error) {
		drains(w)
		return voidsItsPayment(w, n)
	}
	p := newProvider()
	tell(t, 1, fn, func(t *testing.T, s story) {
		s.signal("a", 5)
		for _, key := range []string{"a", "b"} {
			s.start(key, 7)
			s.awaitState(key, workflow.Failed, "")
		}
		p.recover()
		s.wantConflict(retryInBulk, "a", "It has read a signal")
		s.do(retryInBulk, "b")
		s.awaitState("b", workflow.Completed, "")
	}, pay.By(p.onPay))
}

func TestPollInPlaceOfNextHoldsTheRun(t *testing.T) {
	tell(t, 1, readsOne, func(_ *testing.T, s story) {
		s.start("a", 0)
		s.deploy(s.Nodes(), flow.By(drainsTwice))
		s.signal("a", 1)
		s.awaitState("a", workflow.Held, "the journal has step 1 (signal number), and the code takes (poll number)")
	})
}

func TestPollOfAnUnregisteredSignalHoldsTheRun(t *testing.T) {
	fn := func(w *workflow.Run, _ int) (int, error) {
		n, _ := ticket.Poll(w)
		return n, nil
	}
	tell(t, 1, fn, func(_ *testing.T, s story) {
		s.start("a", 0)
		s.awaitState("a", workflow.Held, "pass the signal to workflow.Service")
	})
}

func TestPollAfterALastingCancelLeavesTheSignalToASuccessor(t *testing.T) {
	fn := func(w *workflow.Run, n int) (int, error) {
		if n == 0 {
			_ = never.Next(w).Err()
		}
		return drains(w), nil
	}
	eachWay(t, stopping(job), fn, func(_ *testing.T, s story) {
		s.startJob(0, nil)
		s.sendOrStart(7, 1, nil)
		s.do(job.Cancel, "job")
		s.wantJob(7, nil)
	})
}

// doze returns after ten seconds for each unit of its argument, and is refused if that is even.
var doze = typed.Task[int, int]{Service: "flows", Name: "doze", Timeout: time.Hour}

func onDoze(ctx context.Context, _ typed.Run, n int) (int, error) {
	select {
	case <-ctx.Done():
		return 0, ctx.Err()
	case <-time.After(time.Duration(10*n) * time.Second):
	}
	if n%2 == 0 {
		return 0, errRefused
	}
	return n, nil
}

// notesTheOrder notes the number of each step as it ends, which is negative for one that fails.
func notesTheOrder(w *workflow.Run, _ int) (int, error) {
	var tasks []*workflow.Future[int]
	for _, n := range []int{5, 1, 4} {
		tasks = append(tasks, workflow.Do(w, doze, n))
	}
	for i, err := range workflow.Finished(w, tasks...) {
		if err != nil {
			return 0, err
		}
		place := i + 1
		if tasks[i].Err() != nil {
			place = -place
		}
		if err := book(w, w.Key(), place); err != nil {
			return 0, err
		}
	}
	return 0, nil
}

func TestFinishedYieldsEachStepOnceAsItEnds(t *testing.T) {
	eachWay(t, flow, notesTheOrder, func(_ *testing.T, s story) {
		s.start("a", 0)
		s.start("cancelled", 0)
		time.Sleep(20 * time.Second)
		s.wantNotes("a", 2)
		s.do(flow.Cancel, "cancelled")
		s.wantResult("a", 0, nil)
		s.wantNotes("a", 2, -3, 1)
		s.wantResult("cancelled", 0, workflow.ErrCanceled)
		s.wantNotes("cancelled", 2)
		s.wantQuiet()
	}, doze.By(onDoze))
}

func TestFinishedTakesAnyStepsAndMayBeLeft(t *testing.T) {
	fn := func(w *workflow.Run, _ int) (order int, _ error) {
		for range workflow.Finished[workflow.Step](w) {
			return 0, errGivenUp
		}
		timer := w.After(time.Minute)
		for i := range workflow.Finished[workflow.Step](w, never.Next(w), timer, number.Next(w), timer) {
			order = 10*order + i
			if i == 3 {
				break
			}
		}
		return order, nil
	}
	eachWay(t, flow, fn, func(_ *testing.T, s story) {
		s.start("a", 0)
		s.signal("a", 1)
		s.wantResult("a", 213, nil)
	})
}

func TestRetryResumesALoopOverFinishedSteps(t *testing.T) {
	fn := func(w *workflow.Run, _ int) (sum int, _ error) {
		tasks := []*workflow.Future[int]{workflow.Do(w, pay, hanging), workflow.Do(w, pay, 7), workflow.Do(w, double, 1)}
		for i := range workflow.Finished(w, tasks...) {
			n, err := tasks[i].Wait()
			if err != nil {
				return 0, err
			}
			sum += n
		}
		return sum, nil
	}
	outage(t, fn, workflow.Failed, func(t *testing.T, s story, p *provider) {
		p.recover()
		s.do(flow.Retry, "a")
		s.wantResult("a", hanging+7+2, nil)
		p.want(t, "a 7", 3, 1)
		s.wantQuiet()
	})
}

func TestFirstWarnsIfItReturnsAFormerWinnerOfTheSameRace(t *testing.T) {
	fn := func(w *workflow.Run, sharesADeadline int) (int, error) {
		deadline, rival := w.After(time.Second), w.After(time.Hour)
		for range 3 {
			if sharesADeadline == 1 {
				rival = w.After(time.Hour)
			}
			if first, err := w.First(rival, deadline); first != deadline {
				return 0, errors.Join(errGivenUp, err)
			}
		}
		return 0, nil
	}
	eachWay(t, flow, fn, func(_ *testing.T, s story) {
		s.start("shared", 1)
		s.wantResult("shared", 0, nil)
		s.wantQuiet()
		s.start("repeated", 0)
		s.wantResult("repeated", 0, nil)
		s.wantWarning("has got step 1 (timer) from First again")
	})
}

func TestPollAndFinishedSurviveACrashAtEachStep(t *testing.T) {
	testenv.Slow(t)
	declared := flow
	declared.Resident = true // CrashAtEachStep tries both ways
	fn := func(w *workflow.Run, _ int) (digits int, _ error) {
		steps := []workflow.Step{w.After(10 * time.Minute), workflow.Call(w, number.Command(), w.Key(), 2)}
		for i, err := range workflow.Finished(w, steps...) {
			if err != nil {
				return 0, err
			}
			digits = 1000*digits + 10*drains(w) + i
		}
		return digits, nil
	}
	ringcoretest.CrashAtEachStep(t, crashNodes(), config(declared.By(fn)), func(t *testing.T, c *ringcoretest.Cluster) {
		on := typed.Client(c.Client(client.Config{}))
		ringcoretest.Eventually(t, "the signal is stored", func() error {
			_, err := number.Command().Once("first").Do(t.Context(), on, "a", 1)
			return err
		})
		ringcoretest.Eventually(t, "the run starts", func() error { return flow.Start(t.Context(), on, "a", 0) })
		time.Sleep(time.Minute)
		c.Skip(10 * time.Minute)
		if got, err := flow.Result(t.Context(), on, "a"); fmt.Sprint(got, err) != "121000 <nil>" {
			t.Errorf("the run has returned %d, %v", got, err)
		}
	})
}
