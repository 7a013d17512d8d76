package workflow_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

func TestPurgedChildAnswersItsParent(t *testing.T) {
	erase := typed.Command[none, none]{Service: "flows", Name: "erase"}
	onErase := func(tx *ringcore.Tx, _ none) (none, error) {
		tx.Purge()
		return none{}, nil
	}
	tellOfJobs(t, runsJob, func(t *testing.T, s story, _ *provider) {
		wantKilled := func(parent string) {
			t.Helper()
			s.awaitState(parent, workflow.Failed, "")
			s.wantResult(parent, 0, workflow.ErrKilled)
		}
		s.start("first", jobWaits)
		s.start("joins", jobWaits)
		time.Sleep(time.Second)
		s.purge("job")
		wantKilled("first")
		wantKilled("joins")

		s.start("by a handler", jobWaits)
		time.Sleep(time.Second)
		_, err := erase.Do(t.Context(), s.Node(0), "job", none{})
		must(t, err)
		wantKilled("by a handler")
	}, erase.By(onErase))
}

func TestPurgeAnswersAParentWhoseChildWaitsToStart(t *testing.T) {
	tellOfStoppingChild(t, 10, func(story) {}, func(s story, parent workflow.Workflow[int, int]) {
		s.purge("job")
		ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
		defer cancel()
		_, err := parent.Result(ctx, s.Node(0), "parent")
		must(s.t, matches(err, workflow.ErrKilled))
	})
}

// The parent stands for one whose child was purged by release 8.
func TestParentThatHasLostItsChildCanBeCancelled(t *testing.T) {
	for _, next := range []int{jobWaits, 7} { // the key's next run is open, or has ended
		tellOfJobs(t, runsJob, func(_ *testing.T, s story, _ *provider) {
			s.start("parent", jobWaits)
			time.Sleep(time.Second)
			s.pause(true)
			s.do(job.Kill, "job")
			time.Sleep(time.Second)
			must(s.t, s.withdraw(admin.WithdrawRequest{All: true, Method: "workflow.answer"}, false))
			s.pause(false)
			s.startJob(next, nil)
			s.cancel("parent", nil)
			s.awaitState("parent", workflow.Canceled, "")
		})
	}
}

// tellOfOvertakenResult lets the run "parent" cancel its child, which has completed with 7. That result arrives last.
func tellOfOvertakenResult(t *testing.T, beforeCancel, test func(story)) {
	givesUp := func(w *workflow.Run, _ int) (int, error) {
		child := workflow.Child(w, job, "job", jobWaits)
		_, _ = readsOne(w, 0)
		child.Cancel()
		return child.Wait()
	}
	tellOfJobs(t, givesUp, func(_ *testing.T, s story, _ *provider) {
		s.start("parent", 0)
		time.Sleep(time.Second)
		s.pause(true)
		s.signal("job", 7)
		time.Sleep(time.Second)
		s.park("workflow.answer")
		s.pause(false)
		beforeCancel(s)
		s.signal("parent", 1)
		time.Sleep(time.Second)
		s.retryParked()
		test(s)
	})
}

func TestCancelThatOvertakesTheResultOfAChildGetsThatResult(t *testing.T) {
	tellOfOvertakenResult(t, func(story) {}, func(s story) {
		s.wantResult("parent", 7, nil)
		s.wantQuiet()
	})
}

func TestOvertakenResultOfAChildThatIsGoneWarns(t *testing.T) {
	for name, remove := range map[string]func(story){
		"replaced": func(s story) { s.startJob(jobWaits, nil) },
		"freed":    func(s story) { s.do(job.Free, "job") },
		"purged":   func(s story) { s.purge("job") },
	} {
		t.Run(name, func(t *testing.T) {
			tellOfOvertakenResult(t, remove, func(s story) {
				s.wantResult("parent", 0, workflow.ErrCanceled)
				s.wantWarning("although that child had completed")
			})
		})
	}
}

// cleansUpAfterARestart reads a signal after its cancel, with an empty journal.
func cleansUpAfterARestart(w *workflow.Run, n int) (int, error) {
	if n == 0 {
		if err := never.Next(w).Err(); w.Canceled() {
			return job.Restart(1)
		} else if err != nil {
			return 0, err
		}
	}
	if _, err := readsOne(w, 0); err != nil || w.Canceled() {
		return 0, errors.New("the function has seen the cancel again")
	}
	return 0, workflow.ErrCanceled
}

func TestRunStaysCancelledThroughARestart(t *testing.T) {
	tell(t, 1, runsJob, func(_ *testing.T, s story) {
		s.startJob(0, nil)
		s.do(job.Cancel, "job")
		time.Sleep(time.Second)
		s.startJob(0, ringcore.ErrConflict)
		s.signal("job", 1)
		s.wantJobIs(workflow.Canceled)

		s.startJob(0, nil)
		s.do(job.Cancel, "job")
		time.Sleep(time.Second)
		s.start("parent", 0)
		time.Sleep(time.Second)
		s.signal("job", 1)
		time.Sleep(10 * time.Second)
		s.wantJobIs(workflow.Running) // the parent's own child
		s.awaitState("parent", workflow.Running, "")
	}, job.By(cleansUpAfterARestart))
}

func TestKeyStartsAgainRightAfterAKill(t *testing.T) {
	upload := typed.Task[string, none]{Service: "flows", Name: "upload", AtOnce: 100}
	onUpload := func(ctx context.Context, _ typed.Run, _ string) (none, error) {
		<-ctx.Done()
		return none{}, ctx.Err()
	}
	text := strings.Repeat("x", 150<<10)
	wide := func(w *workflow.Run, n int) (int, error) {
		for range n {
			workflow.Do(w, upload, text)
		}
		if n > 0 {
			w.After(year)
			workflow.Child(w, flow, "child", 0)
			_, _ = workflow.Each(w, upload, []string{text, text}, workflow.Pace{})
		}
		return readsOne(w, 0)
	}
	tell(t, 1, readsOne, func(t *testing.T, s story) {
		s.startJob(20, nil)
		time.Sleep(5 * time.Second)
		s.pause(true)
		s.do(job.Kill, "job")
		s.startJob(0, nil)
		s.pause(false)
		s.awaitState("child", workflow.Canceled, "")
		if left := s.calls(admin.DeferredQuery{Key: "job", Limit: 1000}); len(left.Calls) > 0 {
			t.Errorf("the killed run has left %d calls", len(left.Calls))
		}
		s.wantQuiet()
	}, job.By(wide), upload.By(onUpload))
}

func TestParentThatRestartsWaitsForItsChildWithoutAWarning(t *testing.T) {
	fn := func(w *workflow.Run, round int) (int, error) {
		child := workflow.Child(w, job, "job", jobWaits)
		if round == 0 {
			return flow.Restart(1)
		}
		return child.Wait()
	}
	tellOfJobs(t, fn, func(_ *testing.T, s story, _ *provider) {
		s.start("parent", 0)
		s.wantQuiet()
		s.signal("job", 7)
		s.wantResult("parent", 7, nil)
	})
}

func TestLateStartOfAnEarlierJournalDisplacesNoStep(t *testing.T) {
	fn := func(w *workflow.Run, round int) (int, error) {
		child := workflow.Child(w, job, "job", jobWaits)
		if round == 0 {
			_, _ = readsOne(w, 0)
			return flow.Restart(1)
		}
		return child.Wait()
	}
	tellOfJobs(t, fn, func(_ *testing.T, s story, _ *provider) {
		s.pause(true)
		s.start("parent", 0)
		time.Sleep(time.Second)
		s.park("workflow.child")
		s.pause(false)
		s.signal("parent", 1)
		time.Sleep(time.Second)
		s.retryParked()
		s.signal("job", 7)
		s.awaitState("parent", workflow.Completed, "")
	})
}
