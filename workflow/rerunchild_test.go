package workflow_test

import (
	"testing"
	"time"

	"github.com/ringcore/ringcore/workflow"
)

// tellOfStoppingChild begins when the run "parent" has been killed and started again with n. Its former child "job"
// needs an hour to undo its work. A child fails if it reads the signal 0, and else adds its argument to the signal.
func tellOfStoppingChild(t *testing.T, n int, beforeKill func(story), test func(s story, parent workflow.Workflow[int, int])) {
	parent := workflow.Workflow[int, int]{Service: "flows", Name: "parent", Rerun: true}
	stopsSlowly := func(w *workflow.Run, n int) (int, error) {
		w.Undo(func() error { return w.After(time.Hour).Err() })
		read, err := readsOne(w, 0)
		if err == nil && read == 0 {
			err = errGivenUp
		}
		return n + read, err
	}
	tell(t, 1, readsOne, func(t *testing.T, s story) {
		must(t, parent.Start(t.Context(), s.Node(0), "parent", 10))
		time.Sleep(time.Second)
		beforeKill(s)
		s.do(parent.Kill, "parent")
		must(t, parent.Start(t.Context(), s.Node(0), "parent", n))
		time.Sleep(time.Second)
		test(s, parent)
	}, parent.By(runsJob), job.By(stopsSlowly), tellJob.By(onTellJob), tellNumber.By(onTellNumber))
}

func TestChildWaitsForTheEndOfARunThatIsStopping(t *testing.T) {
	for name, c := range map[string]struct {
		n          int
		beforeKill func(story)
	}{
		"same arguments":  {10, func(story) {}},
		"other arguments": {20, func(story) {}},
		"already undoing": {10, func(s story) { s.signal("job", 0) }},
	} {
		t.Run(name, func(t *testing.T) {
			tellOfStoppingChild(t, c.n, c.beforeKill, func(s story, parent workflow.Workflow[int, int]) {
				s.Skip(62 * time.Minute)
				s.wantJobIs(workflow.Running)
				s.signal("job", 1)
				if got, err := parent.Result(s.t.Context(), s.Node(0), "parent"); got != c.n+1 || err != nil {
					s.t.Errorf("the parent has ended with %d, %v", got, err)
				}
			})
		})
	}
}

func TestChildThatWaitsToStartIsCancelledWithItsParent(t *testing.T) {
	tellOfStoppingChild(t, 10, func(story) {}, func(s story, parent workflow.Workflow[int, int]) {
		s.Skip(15 * time.Minute)
		s.wantWarning("is still stopping")
		s.do(parent.Cancel, "parent")
		_, err := parent.Result(s.t.Context(), s.Node(0), "parent")
		must(s.t, matches(err, workflow.ErrCanceled))
		s.wantJobIs(workflow.Undoing)
		s.Skip(time.Hour)
		s.wantJobIs(workflow.Canceled)
	})
}

func TestChildThatWaitsToStartTakesACancelCommand(t *testing.T) {
	tellOfStoppingChild(t, 10, func(story) {}, func(s story, _ workflow.Workflow[int, int]) {
		s.tellJob(jobCancel)
		s.Skip(90 * time.Minute)
		s.wantJobIs(workflow.Undoing) // the second child
	})
}

func TestParentsCancelThatOvertakesARerunCancelsTheNewChild(t *testing.T) {
	tellOfJobs(t, runsJob, func(_ *testing.T, s story, _ *provider) {
		s.startJob(7, nil)
		s.wantJob(7, nil)
		s.pause(true)
		s.start("parent", jobWaits)
		time.Sleep(time.Second)
		s.park("workflow.child")
		s.pause(false)
		s.do(flow.Cancel, "parent")
		time.Sleep(time.Second)
		s.retryParked()
		s.wantJobIs(workflow.Canceled)
		s.wantResult("parent", 0, workflow.ErrCanceled)
	})
}

func TestChildThatWaitsToStartGetsTheSignalsOfThatTime(t *testing.T) {
	leaveASignalUnread := func(s story) {
		s.signal("job", 0)
		s.signal("job", 5)
	}
	for name, signal := range map[string]func(story){
		"while the former run stops": func(s story) { s.signal("job", 1) },
		"after its end": func(s story) {
			s.do(job.Kill, "job")
			s.signal("job", 1)
		},
		"before it is freed": func(s story) {
			s.signal("job", 1)
			s.do(job.Kill, "job")
			s.do(job.Free, "job")
		},
	} {
		t.Run(name, func(t *testing.T) {
			tellOfStoppingChild(t, 10, leaveASignalUnread, func(s story, parent workflow.Workflow[int, int]) {
				s.Skip(5 * time.Minute)
				signal(s)
				s.Skip(57 * time.Minute)
				s.wantJobIs(workflow.Completed)
				if got, err := parent.Result(s.t.Context(), s.Node(0), "parent"); got != 11 || err != nil {
					s.t.Errorf("the parent has ended with %d, %v", got, err)
				}
			})
		})
	}
}
