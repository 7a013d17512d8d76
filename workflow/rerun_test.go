package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

var (
	// job pays its argument, unless that is one of the constants below.
	job = workflow.Workflow[int, int]{Service: "flows", Name: "job", Rerun: true, Public: true, Keep: time.Hour}
	// tellJob sends starts and cancels of job to the key "job", in their order.
	tellJob = typed.Command[[]int, none]{Service: "flows", Name: "tell-job"}
)

const (
	jobWaits  = -1 // for a signal
	jobBreaks = -2 // with an unexpected error of its own
	jobCancel = -3 // has tellJob send a cancel
	jobIsWide = -4 // it waits for more timers than one turn can cancel
)

func onJob(w *workflow.Run, n int) (int, error) {
	switch n {
	case jobWaits:
		return readsOne(w, 0)
	case jobBreaks:
		return 0, errors.New("broken")
	case jobIsWide:
		for range 600 {
			w.After(year)
		}
		return readsOne(w, 0)
	}
	return workflow.Do(w, pay, n).Wait()
}

func onTellJob(tx *ringcore.Tx, all []int) (_ none, err error) {
	for _, n := range all {
		if n == jobCancel {
			err = errors.Join(err, job.CancelCommand().Send(tx, "job", none{}))
		} else {
			err = errors.Join(err, job.Command().Send(tx, "job", n))
		}
	}
	return none{}, err
}

func jobParts(p *provider) []workflow.Part {
	return []workflow.Part{job.By(onJob), tellJob.By(onTellJob), pay.By(p.onPay)}
}

// runsJob is the function of a parent of the key "job".
func runsJob(w *workflow.Run, n int) (int, error) { return workflow.Child(w, job, "job", n).Wait() }

// tellOfJobs is tell with job, whose provider is up.
func tellOfJobs(t *testing.T, fn function, test func(*testing.T, story, *provider), parts ...workflow.Part) {
	p := newProvider()
	p.recover()
	tell(t, 1, fn, func(t *testing.T, s story) { test(t, s, p) }, append(parts, jobParts(p)...)...)
}

func (s story) startJob(n int, want error) {
	s.t.Helper()
	must(s.t, matches(job.Start(s.t.Context(), s.Node(0), "job", n), want))
}

// tellJob returns when the messages have run.
func (s story) tellJob(all ...int) {
	s.t.Helper()
	_, err := tellJob.Do(s.t.Context(), s.Node(0), "sender", all)
	must(s.t, err)
	time.Sleep(time.Second)
}

func (s story) wantJob(want int, wantErr error) {
	s.t.Helper()
	if got, err := job.Result(s.t.Context(), s.Node(0), "job"); got != want || !errors.Is(err, wantErr) {
		s.t.Fatalf("the job has ended with %d, %v; want %d, %v", got, err, want, wantErr)
	}
}

func (s story) wantJobIs(want workflow.State) {
	s.t.Helper()
	if status, err := job.Status().Do(s.t.Context(), s.Node(0), "job", none{}); status.State != want {
		s.t.Fatalf("the job is %+v, %v; want %s", status, err, want)
	}
}

// wantQuiet also finds parked calls.
func (s story) wantQuiet() {
	s.t.Helper()
	time.Sleep(15 * time.Second)
	status, err := s.Node(0).Admin().Status(s.t.Context())
	if err != nil || len(status.Warnings) > 0 {
		s.t.Errorf("status warns of %q, %v", status.Warnings, err)
	}
}

func TestEachKindOfStartReplacesAnEndedRun(t *testing.T) {
	soon := typed.Command[none, none]{Service: "flows", Name: "soon"}
	onSoon := func(tx *ringcore.Tx, _ none) (none, error) {
		return none{}, job.Command().At(tx, "start", tx.Now().Add(time.Minute), 7)
	}
	twice := func(w *workflow.Run, n int) (int, error) {
		_, _ = runsJob(w, n)
		return runsJob(w, n)
	}
	tellOfJobs(t, twice, func(t *testing.T, s story, p *provider) {
		runs := 0
		ranAgain := func() {
			t.Helper()
			runs++
			s.wantJob(7, nil)
			p.want(t, "job 7", runs, runs)
		}
		_, err := soon.Do(t.Context(), s.Node(0), "job", none{})
		must(t, err)
		for range 2 {
			s.startJob(7, nil)
			ranAgain()
			s.tellJob(7)
			ranAgain()
		}
		s.Skip(time.Minute + time.Second) // the timer was set before those runs
		ranAgain()

		answer, err := s.HTTPClient().Post("http://"+s.Node(0).Info().HTTPAddr+"/v1/services/flows/job/job", "application/json", strings.NewReader("7"))
		must(t, err)
		answer.Body.Close()
		if answer.StatusCode != http.StatusOK {
			t.Fatal(answer.Status)
		}
		ranAgain()

		s.start("parent", 7)
		s.wantResult("parent", 7, nil)
		runs++
		ranAgain()

		s.startJob(8, nil)
		s.wantJob(8, nil)
		listed, err := workflow.List("flows").All(t.Context(), s.Node(0), workflow.Filter{Workflow: "job"})
		if err != nil || len(listed) != 1 {
			t.Errorf("the list is %+v, %v", listed, err)
		}
		s.wantQuiet()
	}, soon.By(onSoon))
}

func TestRerunInheritsNothing(t *testing.T) {
	for name, holds := range map[string]map[string]int{"packed": nil, "plain": {"workflow-packed": 0}} {
		t.Run(name, func(t *testing.T) {
			cfg := config(jobParts(newProvider())...)
			cfg.Hold = holds
			ringcoretest.Simulate(t, 1, cfg, func(t *testing.T, c *ringcoretest.Cluster) {
				s := story{c, t}
				s.signal("job", 1)
				s.signal("job", 2) // stays unread
				s.startJob(jobWaits, nil)
				s.wantJob(1, nil)
				s.Skip(job.Keep / 2)
				s.startJob(jobWaits, nil)
				s.wantJobIs(workflow.Running)
				s.signal("job", 3)
				s.Skip(job.Keep * 3 / 4) // the first run would be removed by now
				s.wantJob(3, nil)

				for _, end := range []repair{job.Cancel, job.Kill} {
					s.startJob(jobWaits, nil)
					s.wantJobIs(workflow.Running)
					s.do(end, "job")
				}
				s.startJob(jobBreaks, nil)
				s.wantJobIs(workflow.Failed)
				s.startJob(jobWaits, nil)
				s.Skip(2 * job.Keep)
				s.wantJobIs(workflow.Running)
			})
		})
	}
}

func TestStartWithAnIdempotencyKeyRerunsOnce(t *testing.T) {
	tellOfJobs(t, readsOne, func(t *testing.T, s story, p *provider) {
		for _, request := range []string{"first", "first", "second", "first", "second"} {
			_, err := job.Command().Once(request).Do(t.Context(), s.Node(0), "job", 7)
			must(t, err)
			s.wantJob(7, nil)
		}
		p.want(t, "job 7", 2, 2)
	})
}

func TestRerunLeavesOpenRunsAndThoseOfOthers(t *testing.T) {
	tellOfJobs(t, readsOne, func(t *testing.T, s story, p *provider) {
		s.startJob(jobWaits, nil)
		s.startJob(jobWaits, nil)
		s.startJob(7, ringcore.ErrConflict)
		s.signal("job", 1)
		s.wantJob(1, nil)

		ann, bob := ringcoretest.As(s.Node(0), "ann"), ringcoretest.As(s.Node(0), "bob")
		must(t, matches(job.Start(t.Context(), ann, "job", jobWaits), ringcore.ErrConflict))
		must(t, matches(flow.Start(t.Context(), s.Node(0), "job", jobWaits), ringcore.ErrConflict))
		s.do(job.Free, "job")
		for range 2 {
			must(t, job.Start(t.Context(), ann, "job", 7))
			s.wantJob(7, nil)
		}
		must(t, matches(job.Start(t.Context(), bob, "job", 7), ringcore.ErrConflict))
		s.startJob(7, ringcore.ErrConflict)
		p.want(t, "job 7", 2, 2)

		s.do(job.Free, "job")
		s.start("job", 0)
		s.signal("job", 5)
		s.startJob(0, ringcore.ErrConflict)
		s.wantResult("job", 5, nil)
	})
}

// A run that waits for a task outlasts its cancel, until that task has returned.
func TestRerunDoesNotJoinACancelledRun(t *testing.T) {
	p := newProvider()
	tell(t, 1, runsJob, func(t *testing.T, s story) {
		s.startJob(hanging, nil)
		time.Sleep(time.Second)
		s.tellJob(jobCancel, hanging)
		s.wantJob(0, workflow.ErrCanceled)
		s.wantStatusToSay("parked")

		s.startJob(hanging, nil)
		s.deployPaused(jobParts(p)...)
		s.Settle()
		s.do(job.Cancel, "job")
		s.startJob(hanging, ringcore.ErrConflict)
	}, jobParts(p)...)
}

func TestRerunLeavesARunThatIsOutOfTries(t *testing.T) {
	p := newProvider()
	tell(t, 1, runsJob, func(t *testing.T, s story) {
		s.startJob(7, nil)
		s.wantJob(0, ringcore.ErrService)
		s.startJob(7, ringcore.ErrConflict)
		s.startJob(8, ringcore.ErrConflict)
		s.start("parent", 7)
		s.wantResult("parent", 0, ringcore.ErrConflict)
		s.tellJob(7)
		p.want(t, "job 7", 2, 1)

		p.recover()
		s.do(job.Retry, "job")
		s.wantJob(7, nil)
		s.startJob(7, nil)
		s.wantJob(7, nil)
		p.want(t, "job 7", 4, 2)
	}, jobParts(p)...)
}

func TestRerunLeavesAChildThatItsParentMayRetry(t *testing.T) {
	p := newProvider()
	fn := func(w *workflow.Run, n int) (int, error) {
		child := workflow.Child(w, job, "job", n)
		if w.Key() == "pays" {
			if err := workflow.Do(w, pay, 1).Err(); err != nil {
				return 0, err
			}
		}
		return child.Wait()
	}
	tell(t, 1, fn, func(t *testing.T, s story) {
		s.start("pays", jobWaits)
		s.wantResult("pays", 0, ringcore.ErrService) // which has cancelled the child
		s.startJob(jobWaits, ringcore.ErrConflict)
		s.start("other", jobWaits)
		s.wantResult("other", 0, ringcore.ErrConflict)
		p.recover()
		s.do(flow.Retry, "pays")
		time.Sleep(time.Second)
		s.signal("job", 5)
		s.wantResult("pays", 5, nil)

		s.do(job.Free, "job")
		s.start("breaks", jobBreaks)
		s.wantResult("breaks", 0, ringcore.ErrService)
		for range 2 { // the first must not take the child from its parent
			s.startJob(jobBreaks, ringcore.ErrConflict)
		}
	}, jobParts(p)...)
}

func TestParentRerunsAChildThatItHasCancelled(t *testing.T) {
	fn := func(w *workflow.Run, n int) (int, error) {
		first := workflow.Child(w, job, "job", jobWaits)
		first.Cancel()
		if err := matches(first.Err(), workflow.ErrCanceled); err != nil {
			return 0, err
		}
		return runsJob(w, n)
	}
	tellOfJobs(t, fn, func(_ *testing.T, s story, _ *provider) {
		s.start("parent", 7)
		s.wantResult("parent", 7, nil)
		s.wantQuiet()
	})
}

func TestRetryOfAParentReplacesNoLaterRun(t *testing.T) {
	tellOfJobs(t, runsJob, func(t *testing.T, s story, p *provider) {
		s.start("parent", declined)
		s.wantResult("parent", 0, errRefused)
		s.startJob(7, nil)
		s.wantJob(7, nil)
		s.do(flow.Retry, "parent")
		s.wantResult("parent", 0, ringcore.ErrConflict)
		s.wantJob(7, nil)
		p.want(t, "job 0", 1, 1)
	})
}

// A child that was retried by its own key has done its work, with or without Rerun.
func TestParentThatStartsAfreshDoesNotRerunARetriedChild(t *testing.T) {
	p := newProvider()
	fn := func(w *workflow.Run, n int) (int, error) {
		w.Undo(func() error { return book(w, "undone", 1) })
		return runsJob(w, n)
	}
	tell(t, 1, fn, func(t *testing.T, s story) {
		s.start("parent", 7)
		s.wantResult("parent", 0, ringcore.ErrService)
		p.recover()
		s.do(job.Retry, "job")
		s.wantJob(7, nil)
		s.do(flow.RetryAfresh, "parent")
		s.wantResult("parent", 7, nil)
		p.want(t, "job 7", 3, 1)
	}, jobParts(p)...)
}

func TestDueTimeHasOneRunDespiteRerun(t *testing.T) {
	var key string
	fn := func(w *workflow.Run, n int) (int, error) { return workflow.Child(w, job, key, n).Wait() }
	tellOfJobs(t, fn, func(t *testing.T, s story, p *provider) {
		due, err := daily.Next(s.Now())
		must(t, err)
		key = daily.Key(due)
		s.Skip(due.Sub(s.Now()) + time.Minute)
		p.want(t, key+" 7", 1, 1)
		must(t, job.Start(t.Context(), s.Node(0), key, 7))
		s.start("parent", 7)
		s.wantResult("parent", 7, nil)
		p.want(t, key+" 7", 1, 1)
	}, job.On(daily, func(time.Time) int { return 7 }))
}

// mergeStory has a backup with the work that prepare has left pending. The backup lacks the key "job", which a merge
// therefore leaves as it is.
func mergeStory(t *testing.T, prepare func(*testcluster.Cluster), story func(c *testcluster.Cluster, p *provider, merge func())) {
	p := newProvider()
	p.recover()
	cfg := node.Config(pausedConfig(append(jobParts(p), flow.By(runsJob))...))
	testcluster.Simulate(t, 1, cfg, func(t *testing.T, c *testcluster.Cluster) {
		dir := filepath.Join(testenv.MemoryDir(t), "backup")
		prepare(c)
		c.Must(c.TryBackup(c.Node(0), dir, ""))
		c.Restart(c.Node(0), func(s *testcluster.Spec) { s.Pause = nil })
		c.Settle()
		c.AwaitIdle()
		story(c, p, func() {
			c.Must(c.TryRestore(c.Node(0), dir))
			c.Settle()
			c.AwaitIdle()
		})
	})
}

func TestStartThatARestoreRepeatsJoins(t *testing.T) {
	for name, start := range map[string]func(*testcluster.Cluster){
		"message": func(c *testcluster.Cluster) {
			_, err := tellJob.Do(context.Background(), c.Node(0), "sender", []int{7})
			c.Must(err)
		},
		"parent": func(c *testcluster.Cluster) { c.Must(flow.Start(context.Background(), c.Node(0), "parent", 7)) },
	} {
		t.Run(name, func(t *testing.T) {
			mergeStory(t, start, func(c *testcluster.Cluster, p *provider, merge func()) {
				p.want(t, "job 7", 1, 1)
				merge()
				p.want(t, "job 7", 1, 1)

				c.Must(job.Start(context.Background(), c.Node(0), "job", 7))
				c.AwaitIdle()
				merge() // now it repeats the start of a run that has been replaced
				p.want(t, "job 7", 2, 2)
			})
		})
	}
}

func TestStartThatHadJoinedJoinsAgainAfterARestore(t *testing.T) {
	ctx := context.Background()
	send := func(c *testcluster.Cluster) {
		_, err := tellJob.Do(ctx, c.Node(0), "sender", []int{jobWaits, jobWaits})
		c.Must(err)
		c.Must(flow.Start(ctx, c.Node(0), "parent", jobWaits))
	}
	mergeStory(t, send, func(c *testcluster.Cluster, _ *provider, merge func()) {
		c.Must(number.Send(ctx, c.Node(0), "job", 5))
		c.AwaitIdle()
		merge()
		if status, err := job.Status().Do(ctx, c.Node(0), "job", none{}); status.State != workflow.Completed {
			t.Errorf("the job is %+v, %v", status, err)
		}
	})
}

func TestRerunWaitsForItsCapability(t *testing.T) {
	p := newProvider()
	p.recover()
	cfg := config(jobParts(p)...)
	cfg.Hold = map[string]int{"workflow-rerun": 0}
	ringcoretest.Simulate(t, 1, cfg, func(t *testing.T, c *ringcoretest.Cluster) {
		s := story{c, t}
		s.startJob(7, nil)
		s.wantJob(7, nil)
		s.startJob(7, ringcore.ErrNotSupported)
		s.tellJob(8)
		s.wantJob(7, nil)
		s.deploy(s.Nodes(), jobParts(p)...)
		s.Skip(5 * time.Minute)
		s.wantJob(8, nil)
	})
}

func TestRerunWaitsForAKilledRunThatCannotLeaveItsSteps(t *testing.T) {
	p := newProvider()
	p.recover()
	parts := jobParts(p)
	cfg := config(parts...)
	cfg.Hold = map[string]int{"workflow-events": 0}
	ringcoretest.Simulate(t, 1, cfg, func(t *testing.T, c *ringcoretest.Cluster) {
		s := story{c, t}
		s.startJob(jobIsWide, nil)
		time.Sleep(time.Second)
		s.pause(true)
		s.do(job.Kill, "job")
		if err := job.Start(t.Context(), s.Node(0), "job", 7); !strings.Contains(fmt.Sprint(err), "still cancelling") {
			t.Fatalf("the start has got %v", err)
		}
		s.tellJob(7)
		s.pause(false)
		s.Skip(time.Minute)
		s.wantJob(7, nil)
	})
}
