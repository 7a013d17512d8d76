package workflow_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// This file tests what an operator sees of a timeout, and what a timeout must not lose.

var unanswered = typed.Task[int, int]{Service: "flows", Name: "unanswered", Retry: typed.Retry{For: typed.Forever}}

func onUnanswered(context.Context, typed.Run, int) (int, error) {
	return 0, errors.New("nobody answers")
}

func isOfTimeout(warning string) bool { return strings.Contains(warning, "a run of job has timed out") }

// wantOnlyATimeout is wantQuiet for a story in which the job has timed out.
func (s story) wantOnlyATimeout() {
	s.t.Helper()
	time.Sleep(15 * time.Second)
	status, err := s.Node(0).Admin().Status(s.t.Context())
	if err != nil || len(status.Warnings) != 1 || !isOfTimeout(status.Warnings[0]) {
		s.t.Errorf("status warns of %q, %v", status.Warnings, err)
	}
}

func TestTimeoutShowsItsStepAndTheLastError(t *testing.T) {
	for name, c := range map[string]struct {
		fn   function
		want string
	}{
		"task": {want: "timed out at step 2 (task unanswered), whose last error was: nobody answers", fn: func(w *workflow.Run, _ int) (int, error) {
			w.After(year)
			return workflow.Do(w, unanswered, 0).Wait()
		}},
		"race": {want: "timed out at step 3 (task unanswered), whose last error was: nobody answers", fn: func(w *workflow.Run, _ int) (int, error) {
			_, err := w.First(w.After(year), never.Next(w), workflow.Do(w, unanswered, 0))
			return 0, err
		}},
		"batch": {want: "timed out at step 1 (each unanswered), whose last error was: nobody answers", fn: func(w *workflow.Run, _ int) (int, error) {
			return sumOf(workflow.Each(w, unanswered, upTo(2), workflow.Pace{}))
		}},
		"signal": {want: "timed out at step 2 (signal number)", fn: func(w *workflow.Run, _ int) (int, error) {
			workflow.Do(w, unanswered, 0)
			return readsOne(w, 0)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			tell(t, 1, readsOne, func(t *testing.T, s story) {
				s.startJob(0, nil)
				s.Skip(61 * time.Minute)
				if status := s.jobStatus(); status.Reason != c.want || !status.TimedOut {
					t.Errorf("the status is %+v", status)
				}
				listed, err := workflow.List("flows").All(t.Context(), s.Node(0), workflow.Filter{State: workflow.Canceled})
				if len(listed) != 1 || listed[0].Value.Reason != c.want {
					t.Errorf("the list is %+v, %v", listed, err)
				}
				s.wantWarning("a run of job has " + c.want)
				s.wantConflict(job.Retry, "job", "it has timed out")
				if err := job.Retry(t.Context(), s.Node(0), "job"); strings.Contains(strings.ToLower(err.Error()), "cancel") {
					t.Errorf("a retry says: %v", err)
				}
				s.startJob(0, nil)
				if past, err := job.Past().Do(t.Context(), s.Node(0), "job", none{}); len(past) != 1 || past[0].Reason != c.want {
					t.Errorf("the past runs are %+v, %v", past, err)
				}
			}, timed.By(c.fn), unanswered.By(onUnanswered))
		})
	}
}

func TestRunThatOutlastsItsTimeoutStaysOverdue(t *testing.T) {
	for name, fn := range map[string]function{
		"goes on": goesOn,
		"undoes": func(w *workflow.Run, _ int) (int, error) {
			w.Undo(func() error { return number.Next(w).Err() })
			return 0, errGivenUp
		},
	} {
		t.Run(name, func(t *testing.T) {
			tell(t, 1, readsOne, func(t *testing.T, s story) {
				s.startJob(1, nil)
				s.Skip(5 * time.Hour)
				s.wantWarning("has not ended after")
				if status := s.jobStatus(); !status.Overdue {
					t.Errorf("the status is %+v", status)
				}
				s.signal("job", 1)
				time.Sleep(6 * time.Minute)
				status, err := s.Node(0).Admin().Status(t.Context())
				if warnings := slices.DeleteFunc(status.Warnings, isOfTimeout); len(warnings) > 0 || err != nil {
					t.Errorf("after its end, the warnings are %q, %v", warnings, err)
				}
			}, timed.By(fn))
		})
	}
}

func TestMemberWithoutWorkflowsChangesNoRuleOfOpenRuns(t *testing.T) {
	// The first run ignores its cancel, and leaves a signal. Its successor reads that, and then waits for its timeout.
	var sum atomic.Int64 // no Call, whose answer would wait if the member without workflows had to send it
	fn := func(w *workflow.Run, n int) (int, error) {
		if n == 0 {
			_ = never.Next(w).Err()
		}
		read, _ := readsOne(w, 0)
		sum.Store(int64(n + read))
		return never.Next(w).Wait()
	}
	brief := stopping(timed)
	brief.Timeout = 2 * time.Minute
	tell(t, 3, readsOne, func(t *testing.T, s story) {
		s.startJob(0, nil)
		s.sendOrStart(7, 10, nil)
		without := config()
		without.Services = without.Services[:1]
		last := s.Node(2)
		s.Stop(last)
		s.RestartWith(last, without)
		time.Sleep(20 * time.Second)
		s.do(job.Cancel, "job")
		time.Sleep(brief.Timeout + time.Minute)
		if sum.Load() != 17 {
			t.Errorf("the arguments and the signal add up to %d, so no successor has read it", sum.Load())
		}
		s.wantJobIs(workflow.Canceled)
	}, brief.By(fn))
}

func TestFullDiskDropsNoSignalOfSendOrStart(t *testing.T) {
	brief := timed
	brief.Timeout = 10 * time.Second
	// The first signal keeps its run busy beyond the deadline.
	fn := func(w *workflow.Run, _ int) (int, error) {
		n, err := readsOne(w, 0)
		if err != nil {
			return 0, err
		}
		if n == 1 {
			return never.Next(w).Wait()
		}
		return n, errors.Join(workflow.Do(w, double, 1).Err(), book(w, "job", n))
	}
	for _, full := range []time.Duration{18 * time.Second, time.Minute, 6 * time.Minute} {
		t.Run(full.String(), func(t *testing.T) {
			cfg := node.Config{Partitions: 8, WithoutKV: true, Services: config(brief.By(fn)).Services}
			testcluster.Simulate(t, 1, cfg, func(t *testing.T, c *testcluster.Cluster) {
				for n := 1; n <= 5; n++ {
					c.Must(workflow.SendOrStart(t.Context(), c.Node(0), "job", number, n, brief, 0))
				}
				c.FillDisk(c.Node(0))
				time.Sleep(full)
				c.Machine(c.Node(0)).HealDisk()
				time.Sleep(3 * time.Minute)
				if got, err := notes.Do(t.Context(), c.Node(0), "job", none{}); len(got) != 4 {
					t.Errorf("the runs have worked on %v, %v; the warnings are %q", got, err, c.Warnings())
				}
			})
		})
	}
}
