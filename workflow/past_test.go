package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// wantPast checks the executions of the past runs of the key "job", the latest first.
func (s story) wantPast(want ...string) []workflow.Status {
	s.t.Helper()
	past, err := job.Past().Do(s.t.Context(), s.Node(0), "job", none{})
	if err != nil || !slices.EqualFunc(past, want, func(run workflow.Status, execution string) bool { return run.Execution == execution }) {
		s.t.Fatalf("the past runs are %+v, %v; want %v", past, err, want)
	}
	return past
}

func TestSuccessorLeavesTheFailureOfTheRunBeforeIt(t *testing.T) {
	paysOneSignal := func(w *workflow.Run, _ int) (int, error) {
		n, _ := readsOne(w, 0)
		_ = w.After(time.Second).Err()
		return workflow.Do(w, pay, n).Wait()
	}
	p := newProvider()
	p.recover()
	tell(t, 1, readsOne, func(t *testing.T, s story) {
		s.sendOrStart(declined, 0, nil)
		first := s.executionOf(job, "job")
		s.sendOrStart(7, 0, nil)
		s.wantJob(7, nil)
		if run := s.wantPast(first)[0]; run.State != workflow.Failed || !errors.Is(run.Problem, errRefused) || run.Steps != nil {
			t.Errorf("the first run is %+v", run)
		}
		s.wantJobOf(first, 0, errRefused)
	}, job.By(paysOneSignal), pay.By(p.onPay))
}

func TestCompletedRunStaysOnlyIfBeginHasNamedIt(t *testing.T) {
	tellOfJobs(t, runsJob, func(t *testing.T, s story, _ *provider) {
		s.startJob(7, nil)
		s.wantJob(7, nil)
		unnamed := s.executionOf(job, "job")
		s.startJob(jobWaits, nil)
		s.wantJobOf(unnamed, 0, ringcore.ErrNotFound)

		joined, err := job.Begin(t.Context(), s.Node(0), "job", jobWaits)
		must(t, err)
		s.signal("job", 8)
		s.startJob(9, nil)
		s.wantPast(joined.Execution)
		s.wantJobOf(joined.Execution, 8, nil)
	})
}

func TestPastRunsGoWithTheirKeepAFreeOrAPurge(t *testing.T) {
	tellOfJobs(t, runsJob, func(t *testing.T, s story, _ *provider) {
		first := s.endedJob(1)
		s.Skip(job.Keep / 2)
		second, third := s.endedJob(2), s.endedJob(3)
		open := s.beginJob(jobWaits)
		s.Skip(job.Keep/2 - time.Minute)
		s.wantPast(third, second, first)
		s.Skip(2 * time.Minute)
		s.wantPast(third, second)
		s.wantJobOf(first, 0, ringcore.ErrNotFound)

		s.wantConflict(job.Free, "job", "has not ended")
		s.do(job.Only(third).Free, "job")
		s.do(job.Only(open).Kill, "job")
		s.do(job.Only(open).Free, "job")
		s.wantPast(second)
		must(t, matches(flow.Free(t.Context(), s.Node(0), "job"), ringcore.ErrNotFound))
		for _, remove := range []func(){func() { s.do(job.Free, "job") }, func() { s.do(job.Free, "job") }, func() { s.purge("job") }} {
			remove()
			s.wantPast()
			s.wantJobOf(second, 0, ringcore.ErrNotFound)
			second = s.endedJob(2)
			s.endedJob(3)
		}
	})
}

func TestKeyKeepsItsLatestHundredPastRuns(t *testing.T) {
	tell(t, 1, readsOne, func(_ *testing.T, s story) {
		var all []string
		for n := range 104 {
			all = slices.Insert(all, 0, s.beginJob(n))
		}
		s.wantPast(all[1:101]...)
		s.wantJobOf(all[100], 3, nil)
		s.wantJobOf(all[101], 0, ringcore.ErrNotFound)
	}, job.By(func(_ *workflow.Run, n int) (int, error) { return n, nil }))
}

func TestPastRunsSurviveARestoreAndAResize(t *testing.T) {
	p := newProvider()
	p.recover()
	tell(t, 3, runsJob, func(_ *testing.T, s story) {
		first, second := s.endedJob(7), s.endedJob(declined)
		present := s.beginJob(jobWaits)
		for _, disturb := range []func(){func() { s.Restore(s.Backup()) }, func() { s.Resize(16) }, s.SwitchOver} {
			disturb()
			s.Settle()
			s.wantPast(second, first)
			s.wantJobOf(first, 7, nil)
			s.wantJobOf(second, 0, errRefused)
		}
		s.do(job.Only(present).Cancel, "job")
		s.Skip(2 * job.Keep)
		s.wantPast()
	}, jobParts(p)...)
}

func TestEndUserReachesOnlyOwnRunsByTheirExecutions(t *testing.T) {
	vote := workflow.Signal[int]{Service: "flows", Name: "vote", Public: true}
	tellOfJobs(t, runsJob, func(t *testing.T, s story, _ *provider) {
		ctx, ann, bob := t.Context(), ringcoretest.As(s.Node(0), "ann"), ringcoretest.As(s.Node(0), "bob")
		past, err := job.Begin(ctx, ann, "job", jobBreaks)
		must(t, err)
		present, err := job.Begin(ctx, ann, "job", jobWaits)
		must(t, err)
		_, err = job.Begin(ctx, bob, "job", jobWaits)
		must(t, matches(err, ringcore.ErrConflict))
		for _, execution := range []string{past.Execution, present.Execution} {
			calls := namedCalls(execution)
			for _, name := range []string{"cancel", "read result", "read status", "read past"} {
				must(t, matches(calls[name](ctx, bob, "job"), ringcore.ErrNotFound))
			}
			must(t, matches(vote.Only(execution).Send(ctx, bob, "job", 1), ringcore.ErrNotFound))
			for _, call := range []repair{calls["kill"], calls["retry"], calls["signal"], job.Only(execution).Free} {
				must(t, matches(call(ctx, ann, "job"), ringcore.ErrNotSupported))
			}
		}
		ofBob, _ := job.Past().Do(ctx, bob, "job", none{})
		ofAnn, _ := job.Past().Do(ctx, ann, "job", none{})
		if len(ofBob) != 0 || len(ofAnn) != 1 {
			t.Errorf("bob sees %+v, and ann %+v", ofBob, ofAnn)
		}
		must(t, vote.Only(present.Execution).Send(ctx, ann, "job", 1))
		must(t, job.Only(present.Execution).Cancel(ctx, ann, "job"))
	}, vote)
}

func TestEndUserIsNotShownThePrivateErrorOfAPastRun(t *testing.T) {
	tell(t, 1, runsJob, func(t *testing.T, s story) {
		ctx, ann := t.Context(), ringcoretest.As(s.Node(0), "ann")
		failed, err := job.Begin(ctx, ann, "job", 7)
		must(t, err)
		s.wantJob(0, ringcore.ErrService)
		s.do(job.Kill, "job")
		must(t, job.Start(ctx, ann, "job", jobWaits))
		_, result := job.Only(failed.Execution).Result(ctx, ann, "job")
		status, _ := job.Only(failed.Execution).Status().Do(ctx, ann, "job", none{})
		past, _ := job.Past().Do(ctx, ann, "job", none{})
		shown := fmt.Sprint(result, status.Problem, past[0].Problem, status, past)
		if strings.Contains(shown, "provider") || !strings.Contains(s.wantPast(failed.Execution)[0].Problem.Detail, "provider") {
			t.Errorf("ann sees %s", shown)
		}
	}, jobParts(newProvider())...)
}

// The turn that ends such a run also answers its parents, keeps its result, and starts its successor.
func TestLargestResultStaysBesideTheLargestSuccessor(t *testing.T) {
	bulky := workflow.Workflow[string, string]{Service: "flows", Name: "bulky", Rerun: true}
	text := workflow.Signal[string]{Service: "flows", Name: "text"}
	long := strings.Repeat("x", 256<<10-2)
	onBulky := func(w *workflow.Run, args string) (string, error) {
		err := w.After(time.Minute).Err()
		_, _ = workflow.Local(w, "pad", func() (string, error) { return long[:100<<10], nil })
		return args, err
	}
	parent := func(w *workflow.Run, _ int) (int, error) {
		result, err := workflow.Child(w, bulky, "bulky", long).Wait()
		return len(result), err
	}
	tell(t, 1, parent, func(t *testing.T, s story) {
		begun, err := bulky.Begin(t.Context(), s.Node(0), "bulky", long)
		must(t, err)
		for i := range 4 {
			s.start(fmt.Sprint("parent", i), 0)
		}
		must(t, workflow.SendOrStart(t.Context(), s.Node(0), "bulky", text, long, bulky, long))
		s.Skip(70 * time.Second)
		s.awaitState("parent3", workflow.Completed, "")
		if result, err := bulky.Only(begun.Execution).Result(t.Context(), s.Node(0), "bulky"); result != long {
			t.Errorf("the first run has ended with %d bytes, %v", len(result), err)
		}
	}, bulky.By(onBulky), text)
}

func TestKillLetsAStartReplaceARunThatIsOutOfTries(t *testing.T) {
	for name, start := range map[string]func(story, error){
		"start":         func(s story, want error) { s.startJob(jobWaits, want) },
		"send or start": func(s story, want error) { s.sendOrStart(1, jobWaits, want) },
	} {
		t.Run(name, func(t *testing.T) {
			tell(t, 1, runsJob, func(t *testing.T, s story) {
				s.startJob(7, nil)
				s.wantJob(0, ringcore.ErrService)
				s.do(job.Kill, "job")
				s.do(job.RetryAfresh, "job") // which takes the kill back
				s.wantJob(0, ringcore.ErrService)
				failed := s.executionOf(job, "job")
				start(s, ringcore.ErrConflict)
				s.do(job.Cancel, "job")
				start(s, ringcore.ErrConflict)
				s.wantReported("failed")

				s.do(job.Kill, "job")
				start(s, nil)
				if run := s.wantPast(failed)[0]; !run.Exhausted || run.State != workflow.Failed {
					t.Errorf("the killed run is %+v", run)
				}
				s.wantReported()
			}, jobParts(newProvider())...)
		})
	}
}

func TestKillFreesNoChildThatItsParentMayNeed(t *testing.T) {
	startAnother := func(ctx context.Context, on typed.Caller, key string) error { return job.Start(ctx, on, key, 8) }
	for name, c := range map[string]struct {
		before, after func(story)
		parentGoesOn  error // what a later run of the parent gets
	}{
		"its own child":                    {before: func(story) {}, after: func(story) {}},
		"a child that a caller has joined": {before: func(story) {}, after: func(s story) { s.startJob(7, nil) }},
		"a run that the parent has joined": {before: func(s story) { s.startJob(7, nil) }, after: func(story) {}, parentGoesOn: ringcore.ErrConflict},
		"the child of another parent":      {before: func(s story) { s.start("other", 7) }, after: func(story) {}, parentGoesOn: ringcore.ErrConflict},
	} {
		t.Run(name, func(t *testing.T) {
			p := newProvider()
			paysLater := func(w *workflow.Run, n int) (int, error) {
				_ = w.After(time.Minute).Err()
				return onJob(w, n)
			}
			tell(t, 1, runsJob, func(t *testing.T, s story) {
				c.before(s)
				time.Sleep(time.Second)
				s.start("parent", 7)
				time.Sleep(time.Second)
				c.after(s)
				s.wantResult("parent", 0, ringcore.ErrService)
				s.do(job.Cancel, "job")
				for range 2 {
					s.do(job.Kill, "job")
					s.wantConflict(startAnother, "job", "is a child")
				}
				p.recover()
				s.do(flow.Free, "parent")
				s.start("parent", 8)
				_, err := flow.Result(t.Context(), s.Node(0), "parent")
				must(t, matches(err, c.parentGoesOn))
			}, job.By(paysLater), pay.By(p.onPay))
		})
	}
}
