package workflow_test

import (
	"context"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

func cancelsJob(w *workflow.Run, _ int) (int, error) {
	return 0, workflow.Call(w, job.CancelCommand(), "job", none{}).Err()
}

func TestHandlersTimersAndRunsCancelARun(t *testing.T) {
	deadline := typed.Command[none, none]{Service: "flows", Name: "deadline"}
	onDeadline := func(tx *ringcore.Tx, _ none) (none, error) {
		return none{}, job.CancelCommand().At(tx, "deadline", tx.Now().Add(time.Minute), none{})
	}
	tellOfJobs(t, cancelsJob, func(t *testing.T, s story, _ *provider) {
		s.startJob(jobWaits, nil)
		s.tellJob(jobCancel)
		s.wantJobIs(workflow.Canceled)

		s.tellJob(jobWaits)
		s.wantJobIs(workflow.Running)
		s.tellJob(jobCancel, jobWaits)
		s.wantJobIs(workflow.Running)
		s.tellJob(jobCancel, jobWaits, jobCancel) // the last is sent before its run exists
		s.wantJobIs(workflow.Canceled)

		_, err := deadline.Do(t.Context(), s.Node(0), "job", none{})
		must(t, err)
		s.startJob(jobWaits, nil)
		s.Skip(2 * time.Minute)
		s.wantJobIs(workflow.Canceled)

		s.startJob(jobWaits, nil)
		s.start("canceller", 0)
		s.wantResult("canceller", 0, nil)
		s.wantJobIs(workflow.Canceled)
		s.wantQuiet()
	}, deadline.By(onDeadline))
}

func TestCancelThatFindsNoRunIsNotTriedAgain(t *testing.T) {
	tellOfJobs(t, cancelsJob, func(t *testing.T, s story, _ *provider) {
		must(t, matches(job.Cancel(t.Context(), s.Node(0), "job"), ringcore.ErrNotFound))
		s.start("canceller", 0)
		s.tellJob(jobCancel)
		s.startJob(jobWaits, nil)
		s.Skip(time.Hour)
		s.wantJobIs(workflow.Running)
		s.wantResult("canceller", 0, ringcore.ErrNotFound)
		s.wantQuiet()
	})
}

func TestDelayedCancelLeavesALaterRunAlone(t *testing.T) {
	tellOfJobs(t, cancelsJob, func(t *testing.T, s story, p *provider) {
		parts := append(jobParts(p), flow.By(cancelsJob))
		s.deployPaused(parts...)
		s.Settle()
		s.startJob(jobWaits, nil)
		s.start("canceller", 0)
		s.tellJob(jobCancel)
		s.signal("job", 1)
		s.startJob(jobWaits, nil)
		s.deploy(s.Nodes(), parts...)
		s.wantResult("canceller", 0, ringcore.ErrNotFound)
		s.wantQuiet()
		s.wantJobIs(workflow.Running)

		// So close together, the clocks of two nodes may have the order wrong.
		s.deployPaused(parts...)
		s.Settle()
		s.signal("job", 1)
		_, err := tellJob.Do(t.Context(), s.Node(0), "sender", []int{jobCancel})
		must(t, err)
		time.Sleep(time.Millisecond)
		s.startJob(jobWaits, nil)
		s.deploy(s.Nodes(), parts...)
		s.wantWarning("a cancel that was sent just before its start")
		s.wantJobIs(workflow.Running)
	})
}

func TestCancelThatARestoreRepeatsLeavesALaterRunAlone(t *testing.T) {
	ctx := context.Background()
	send := func(c *testcluster.Cluster) {
		_, err := tellJob.Do(ctx, c.Node(0), "sender", []int{jobWaits, jobCancel})
		c.Must(err)
	}
	mergeStory(t, send, func(c *testcluster.Cluster, _ *provider, merge func()) {
		_, err := job.Result(ctx, c.Node(0), "job")
		c.Must(matches(err, workflow.ErrCanceled))
		_, err = tellJob.Do(ctx, c.Node(0), "sender", []int{jobWaits})
		c.Must(err)
		c.AwaitIdle()
		merge()
		if status, err := job.Status().Do(ctx, c.Node(0), "job", none{}); status.State != workflow.Running {
			t.Errorf("the later run is %+v, %v", status, err)
		}
	})
}

func TestRunFromBeforeTheClocksWentBackTakesACancel(t *testing.T) {
	tellOfJobs(t, cancelsJob, func(_ *testing.T, s story, _ *provider) {
		s.SkewClock(s.Node(0), 30*time.Minute)
		time.Sleep(10 * time.Second)
		s.startJob(jobWaits, nil)
		s.Heal()
		time.Sleep(10 * time.Second)
		s.tellJob(jobCancel)
		s.wantJobIs(workflow.Canceled)
	})
}

// pause stops or resumes the service's timers, tasks and incoming messages.
func (s story) pause(paused bool) {
	s.t.Helper()
	_, err := s.Node(0).Admin().(admin.ServiceBrake).SetPaused(s.t.Context(), "flows", paused)
	must(s.t, err)
	time.Sleep(10 * time.Second)
}

// tellJobAndPark is tellJob, but an operator parks the messages of one method before they run.
func (s story) tellJobAndPark(method string, all ...int) {
	s.t.Helper()
	s.pause(true)
	s.tellJob(all...)
	s.park(method)
	s.pause(false)
}

func (s story) park(method string) {
	s.t.Helper()
	must(s.t, s.withdraw(admin.WithdrawRequest{All: true, Method: method}, false))
}

// retryParked returns when the parked calls have run.
func (s story) retryParked() {
	s.t.Helper()
	retried, err := s.Node(0).Admin().(admin.ServiceOperator).Unpark(s.t.Context(), "flows", admin.UnparkRequest{All: true}, false)
	if err != nil || retried.Calls == 0 {
		s.t.Fatalf("the retry has found %+v, %v", retried, err)
	}
	time.Sleep(time.Second)
}

// retryParkedOf is retryParked for the calls of one method.
func (s story) retryParkedOf(method string) {
	s.t.Helper()
	var which admin.UnparkRequest
	for _, call := range s.calls(admin.DeferredQuery{Parked: true, Limit: 1000}).Calls {
		if call.Method == method {
			which.IDs = append(which.IDs, call.ID)
		}
	}
	_, err := s.Node(0).Admin().(admin.ServiceOperator).Unpark(s.t.Context(), "flows", which, false)
	must(s.t, err)
	time.Sleep(time.Second)
}

func TestCancelThatOvertakesItsStartCancelsThatRun(t *testing.T) {
	tellOfJobs(t, runsJob, func(_ *testing.T, s story, _ *provider) {
		for range 2 { // the key has no run, and then a completed one
			s.tellJobAndPark("job", jobWaits, jobCancel)
			s.Skip(job.Keep / 2)
			s.retryParked()
			s.wantJobIs(workflow.Canceled)

			s.tellJob(7)
			s.wantJob(7, nil)
		}

		s.pause(true)
		s.start("parent", jobWaits)
		time.Sleep(time.Second)
		s.park("workflow.child")
		s.pause(false)
		s.tellJob(jobCancel)
		s.Skip(6 * 24 * time.Hour)
		s.retryParked()
		s.wantJobIs(workflow.Canceled)
		s.wantResult("parent", 0, workflow.ErrCanceled)
	})
}

func TestCancelFromBeforeTheClocksWentBackLeavesALaterRunAlone(t *testing.T) {
	tellOfJobs(t, runsJob, func(_ *testing.T, s story, _ *provider) {
		s.SkewClock(s.Node(0), 30*time.Minute)
		time.Sleep(10 * time.Second)
		s.tellJob(jobCancel)
		s.Heal()
		time.Sleep(10 * time.Second)
		s.start("parent", 7)
		s.wantResult("parent", 7, nil)
	})
}

func TestRetriedCancelMeansTheRunThatItMeantAtFirst(t *testing.T) {
	soon := typed.Command[none, none]{Service: "flows", Name: "soon"}
	onSoon := func(tx *ringcore.Tx, _ none) (none, error) {
		return none{}, job.CancelCommand().At(tx, "deadline", tx.Now().Add(time.Minute), none{})
	}
	for name, parkCancel := range map[string]func(story){
		"message": func(s story) { s.tellJobAndPark("job.cancel", jobCancel) },
		"timer": func(s story) {
			_, err := soon.Do(s.t.Context(), s.Node(0), "job", none{})
			must(s.t, err)
			s.park("job.cancel")
			s.Skip(2 * time.Minute)
		},
	} {
		t.Run(name, func(t *testing.T) {
			tellOfJobs(t, cancelsJob, func(_ *testing.T, s story, _ *provider) {
				s.startJob(jobWaits, nil)
				parkCancel(s)
				s.wantJobIs(workflow.Running)
				s.retryParked()
				s.wantJobIs(workflow.Canceled)

				s.startJob(jobWaits, nil)
				parkCancel(s)
				s.signal("job", 1)
				s.startJob(jobWaits, nil)
				s.pause(true)
				s.retryParked()
				s.park("job.cancel") // a second time
				s.pause(false)
				s.retryParked()
				s.wantJobIs(workflow.Running)
			}, soon.By(onSoon))
		})
	}
}

func TestCancelThatHasWaitedForItsMethodLeavesALaterRunAlone(t *testing.T) {
	for _, lacking := range []time.Duration{time.Minute, 3 * time.Hour} { // the longer time gets it parked
		tellOfJobs(t, cancelsJob, func(_ *testing.T, s story, p *provider) {
			s.pause(true)
			s.tellJob(jobCancel)
			s.startJob(jobWaits, nil)
			s.deploy(s.Nodes(), tellJob.By(onTellJob))
			s.pause(false)
			s.Skip(lacking)
			s.deploy(s.Nodes(), jobParts(p)...)
			if lacking > time.Hour {
				s.retryParked()
			}
			s.Skip(time.Minute)
			s.wantJobIs(workflow.Running)
		})
	}
}

func TestCancelAndStartThatAreDueTogetherKeepTheirOrder(t *testing.T) {
	renew := typed.Command[none, none]{Service: "flows", Name: "renew"}
	onRenew := func(tx *ringcore.Tx, _ none) (none, error) {
		due := tx.Now().Add(time.Minute)
		if err := job.CancelCommand().At(tx, "stop", due, none{}); err != nil {
			return none{}, err
		}
		return none{}, job.Command().At(tx, "start", due, jobWaits)
	}
	tellOfJobs(t, runsJob, func(t *testing.T, s story, _ *provider) {
		for range 2 { // the key has no run, and then an open one
			_, err := renew.Do(t.Context(), s.Node(0), "job", none{})
			must(t, err)
			s.Skip(2 * time.Minute)
			s.wantJobIs(workflow.Running)
		}
	}, renew.By(onRenew))
}

func TestTimerCancelsARunOnAFullDisk(t *testing.T) {
	deadline := typed.Command[none, none]{Service: "flows", Name: "deadline"}
	onDeadline := func(tx *ringcore.Tx, _ none) (none, error) {
		return none{}, job.CancelCommand().At(tx, "deadline", tx.Now().Add(30*time.Second), none{})
	}
	tellOfJobs(t, runsJob, func(t *testing.T, s story, _ *provider) {
		s.startJob(jobWaits, nil)
		_, err := deadline.Do(t.Context(), s.Node(0), "job", none{})
		must(t, err)
		s.FillDisk(s.Node(0))
		time.Sleep(time.Minute)
		s.wantJobIs(workflow.Canceled)
	}, deadline.By(onDeadline))
}
