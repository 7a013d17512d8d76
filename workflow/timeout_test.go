package workflow_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/services/schema"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// timed is job with a Timeout.
var timed = workflow.Workflow[int, int]{Service: "flows", Name: "job", Rerun: true, Timeout: time.Hour}

// booksAndReads notes 1, which it takes back if it fails, and reads a signal.
func booksAndReads(w *workflow.Run, _ int) (int, error) {
	w.Undo(func() error { return book(w, "job", -1) })
	if err := book(w, "job", 1); err != nil {
		return 0, err
	}
	return readsOne(w, 0)
}

func TestTimeoutCancelsOnlyItsOwnRun(t *testing.T) {
	tell(t, 1, runsJob, func(t *testing.T, s story) {
		s.startJob(0, nil)
		s.Skip(50 * time.Minute)
		s.signal("job", 7)
		s.wantJob(7, nil)
		s.start("parent", 0)
		s.Skip(30 * time.Minute)
		s.wantJobIs(workflow.Running)

		longer := timed
		longer.Timeout = year
		s.deploy(s.Nodes(), longer.By(booksAndReads), flow.By(runsJob))
		s.Skip(31 * time.Minute)
		s.wantJobIs(workflow.Canceled)
		for _, want := range []error{workflow.ErrTimeout, workflow.ErrCanceled} {
			s.wantJob(0, want)
			s.wantResult("parent", 0, want)
			must(t, matches(workflow.ErrTimeout, want))
		}
		s.wantNotes("job", 1, 1, -1)
		s.wantConflict(job.Retry, "job", "it has timed out")

		s.do(job.RetryAfresh, "job")
		s.Skip(2 * time.Hour)
		s.do(job.Cancel, "job")
		if _, err := job.Result(t.Context(), s.Node(0), "job"); errors.Is(err, workflow.ErrTimeout) {
			t.Errorf("a cancel has ended the run with %v", err)
		}
		s.wantOnlyATimeout()
	}, timed.By(booksAndReads))
}

func TestTimeoutMeetsEachKindOfFunction(t *testing.T) {
	for name, c := range map[string]struct {
		fn   function
		want error
	}{
		"restarts": {want: workflow.ErrTimeout, fn: func(w *workflow.Run, _ int) (int, error) {
			if err := w.After(25 * time.Minute).Err(); err != nil {
				return 0, err
			}
			return job.Restart(0)
		}},
		"goes on": {fn: func(w *workflow.Run, _ int) (int, error) {
			if err := matches(never.Next(w).Err(), workflow.ErrTimeout); err != nil || !w.Canceled() {
				return 0, errGivenUp
			}
			return 0, w.After(2 * time.Hour).Err()
		}},
		"restarts afterwards": {want: workflow.ErrTimeout, fn: func(w *workflow.Run, n int) (int, error) {
			if n == 0 && never.Next(w).Err() != nil && w.Canceled() {
				return job.Restart(1)
			}
			return 0, errors.Join(w.After(2*time.Hour).Err(), workflow.ErrCanceled)
		}},
		"runs a batch": {want: workflow.ErrTimeout, fn: func(w *workflow.Run, _ int) (int, error) {
			_ = w.After(time.Hour - time.Second).Err()
			_, err := workflow.Each(w, endless, make([]none, 2), workflow.Pace{})
			return 0, errors.Join(matches(err, workflow.ErrTimeout), err)
		}},
		"is undoing": {want: errGivenUp, fn: func(w *workflow.Run, _ int) (int, error) {
			w.Undo(func() error { return w.After(2 * time.Hour).Err() })
			return 0, errGivenUp
		}},
	} {
		t.Run(name, func(t *testing.T) {
			tell(t, 1, readsOne, func(t *testing.T, s story) {
				s.startJob(0, nil)
				s.Skip(4 * time.Hour)
				s.wantJob(0, c.want)
				isOverdue := func(w string) bool { return isOfTimeout(w) || strings.Contains(w, "has not ended after") }
				if warnings := s.Warnings(); len(warnings) == 0 || len(slices.DeleteFunc(slices.Clone(warnings), isOverdue)) > 0 {
					t.Errorf("warnings: %q", warnings)
				}
			}, timed.By(c.fn))
		})
	}
}

func TestReplayTellsATimeoutFromAnEarlierCancel(t *testing.T) {
	fn := func(w *workflow.Run, _ int) (int, error) {
		wait := never.Next(w)
		first, second, third := wait.Err(), wait.Err(), wait.Err()
		if !w.Canceled() || errors.Is(first, workflow.ErrTimeout) || !errors.Is(second, workflow.ErrTimeout) || errors.Is(third, workflow.ErrTimeout) {
			return 0, errGivenUp
		}
		return readsOne(w, 0)
	}
	tell(t, 1, readsOne, func(_ *testing.T, s story) {
		s.startJob(0, nil)
		s.do(job.Cancel, "job")
		s.Skip(2 * time.Hour)
		s.do(job.Cancel, "job")
		s.signal("job", 7)
		s.wantJob(7, nil)
	}, timed.By(fn))
}

func TestHeldRunSeesItsTimeoutWhenItResumes(t *testing.T) {
	tell(t, 1, readsOne, func(t *testing.T, s story) {
		s.startJob(0, nil)
		s.Skip(2 * time.Hour)
		if status, err := job.Status().Do(t.Context(), s.Node(0), "job", none{}); status.State != workflow.Held || !status.TimedOut {
			t.Fatalf("the run is %+v, %v", status, err)
		}
		s.deploy(s.Nodes(), timed.By(readsOne))
		s.Skip(10 * time.Minute)
		s.wantJob(0, workflow.ErrTimeout)
	}, timed.By(func(*workflow.Run, int) (int, error) { panic("oops") }))
}

func TestDeadlineAndSuccessorOutlastAMoveOnAnEarlierResidentFunction(t *testing.T) {
	resident := timed
	resident.Resident = true
	// A run with 0 waits for its timeout, with enough steps to stay in memory. Its successor returns a signal.
	first := func(w *workflow.Run, n int) (int, error) {
		if n > 0 {
			return readsOne(w, 0)
		}
		w.Undo(func() error { return book(w, "job", -1) })
		for range 10 {
			_ = w.After(time.Second).Err()
		}
		err := never.Next(w).Err()
		return 0, errors.Join(err, matches(err, workflow.ErrTimeout))
	}
	second := func(w *workflow.Run, n int) (int, error) {
		w.Now()
		return first(w, n)
	}
	for name, move := range map[string]func(story){
		"none":    func(story) {},
		"restore": func(s story) { s.Restore(s.Backup()) },
		"resize":  func(s story) { s.Resize(16) },
	} {
		t.Run(name, func(t *testing.T) {
			tell(t, 1, readsOne, func(_ *testing.T, s story) {
				s.startJob(0, nil)
				s.deploy(s.Nodes(), resident.By(second), resident.Earlier(first))
				s.sendOrStart(7, 1, nil)
				move(s)
				s.Skip(55 * time.Minute)
				s.wantJobIs(workflow.Running)
				s.wantNotes("job")
				s.Skip(6 * time.Minute)
				s.wantJob(7, nil)
				s.wantNotes("job", -1)
				s.wantOnlyATimeout()
			}, resident.By(first))
		})
	}
}

func TestRetryGivesAFailedRunANewDeadline(t *testing.T) {
	p := newProvider()
	fn := func(w *workflow.Run, n int) (int, error) {
		if err := workflow.Do(w, pay, n).Err(); err != nil {
			return 0, err
		}
		return readsOne(w, 0)
	}
	tell(t, 1, readsOne, func(_ *testing.T, s story) {
		s.startJob(7, nil)
		s.Skip(2 * time.Hour)
		p.recover()
		s.do(job.Retry, "job")
		s.Skip(59 * time.Minute)
		s.wantJobIs(workflow.Running)
		s.Skip(2 * time.Minute)
		s.wantJobIs(workflow.Canceled)
	}, timed.By(fn), pay.By(p.onPay))
}

func TestSignalAfterTheDeadlineLosesToALateTimeout(t *testing.T) {
	brief := timed
	brief.Timeout = 30 * time.Second
	tell(t, 1, readsOne, func(t *testing.T, s story) {
		s.startJob(0, nil)
		s.pause(true)
		time.Sleep(brief.Timeout)
		must(t, matches(number.Send(t.Context(), s.Node(0), "job", 7), ringcore.ErrConflict))
		s.pause(false)
		s.wantJob(0, workflow.ErrTimeout)
	}, brief.By(readsOne))
}

func TestNewFeaturesWaitForTheirCapabilities(t *testing.T) {
	cfg := config(timed.By(readsOne), flow.By(readsOne), tellJob.By(onTellJob))
	cfg.Hold = map[string]int{"workflow-timeout": 0, "workflow-events": 0}
	ringcoretest.Simulate(t, 1, cfg, func(t *testing.T, c *ringcoretest.Cluster) {
		s := story{c, t}
		s.startJob(0, ringcore.ErrNotSupported)
		must(t, matches(workflow.SendOrStart(t.Context(), s.Node(0), "a", number, 1, flow, 0), ringcore.ErrNotSupported))
		s.tellJob(0)
		s.deploy(s.Nodes(), timed.By(readsOne))
		s.Skip(2 * time.Hour)
		s.wantJob(0, workflow.ErrTimeout)
	})
}

func TestNegativeTimeoutIsRefused(t *testing.T) {
	negative := timed
	negative.Timeout = -time.Second
	declared, _ := schema.Of(workflow.Service("flows", negative.By(readsOne)))
	if !strings.Contains(fmt.Sprint(declared.Invalid), "negative Timeout") {
		t.Errorf("got %v", declared.Invalid)
	}
}

func TestTimeoutSurvivesACrashAtEachStep(t *testing.T) {
	testenv.Slow(t)
	ringcoretest.CrashAtEachStep(t, 3, config(timed.By(booksAndReads)), func(t *testing.T, c *ringcoretest.Cluster) {
		on := typed.Client(c.Client(client.Config{}))
		ringcoretest.Eventually(t, "the run starts", func() error { return timed.Start(t.Context(), on, "job", 0) })
		c.Skip(2 * time.Hour)
		_, err := timed.Result(t.Context(), on, "job")
		must(t, matches(err, workflow.ErrTimeout))
		if got, err := notes.Do(t.Context(), on, "job", none{}); fmt.Sprint(got) != "[1 -1]" {
			t.Errorf("the ledger is %v, %v", got, err)
		}
	})
}
