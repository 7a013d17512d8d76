package workflow_test

import (
	"context"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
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
