package workflow_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// insist is a step that must happen.
var insist = typed.Task[int, int]{Service: "flows", Name: "insist", Retry: typed.Retry{For: typed.Forever}}

// insists runs the task as a step under the key "step", and as a batch of n items under "batch".
func insists(w *workflow.Run, n int) (int, error) {
	switch w.Key() {
	case "batch":
		return sumOf(workflow.Each(w, insist, upTo(n), workflow.Pace{AtOnce: 100}))
	case "timers":
		for range 300 { // more than a count of the queue reads
			w.After(12 * time.Hour)
		}
	}
	return workflow.Do(w, insist, n).Wait()
}

func (s story) wantWoken(key string, want int) {
	s.t.Helper()
	wake := typed.Command[none, struct{ Woken int }]{Service: "flows", Name: "workflow.wake"}
	if got, err := wake.Do(s.t.Context(), s.Node(0), key, none{}); got.Woken != want || err != nil {
		s.t.Fatalf("%d are woken, want %d: %v", got.Woken, want, err)
	}
}

// wantFailing checks whether the cluster's status names the task.
func (s story) wantFailing(want bool) {
	s.t.Helper()
	time.Sleep(30 * time.Second)
	status, err := s.Node(0).Admin().Status(s.t.Context())
	must(s.t, err)
	if all := strings.Join(status.Warnings, "\n"); strings.Contains(all, "task insist keeps failing") != want {
		s.t.Fatalf("status says %q; want the task named: %v", all, want)
	}
}

func TestWaitingTaskAlertsByItsAgeAndIsWoken(t *testing.T) {
	errDown := errors.New("the provider is down")
	for name, failure := range map[string]error{"error": errDown, "short wait": typed.RetryAfter(errDown, 4*time.Minute), "long wait": typed.RetryAfter(errDown, 24*time.Hour)} {
		for key, result := range map[string]int{"timers": 1, "batch": 2} {
			var up atomic.Bool
			work := insist.By(func(_ context.Context, _ typed.Run, n int) (int, error) {
				if n == 1 && !up.Load() {
					return 0, failure
				}
				time.Sleep(100 * time.Millisecond) // the batch's other item succeeds after the failure
				return 1, nil
			})
			t.Run(name+"/"+key, func(t *testing.T) {
				tell(t, 1, insists, func(t *testing.T, s story) {
					s.start(key, result)
					s.Skip(14 * time.Minute)
					s.deploy(s.Nodes(), flow.By(insists), work)
					s.wantFailing(true)
					s.Skip(time.Hour)
					if key == "batch" {
						s.wantWarning("has had only failures")
					}
					s.wantWoken(key, 1) // too early
					s.wantFailing(true)
					up.Store(true)
					woken := s.Now()
					s.wantWoken(key, 1)
					s.wantResult(key, result, nil)
					if took := s.Now().Sub(woken); took > time.Second {
						t.Errorf("the run has ended after %v", took)
					}
					s.wantWoken(key, 0)
					s.wantFailing(false)
				}, work)
			})
		}
	}
}

func TestAlertEndsWithItsRun(t *testing.T) {
	busy := func(context.Context, typed.Run, int) (int, error) {
		return 0, typed.RetryAfter(errGivenUp, 24*time.Hour)
	}
	erase := typed.Command[none, none]{Service: "flows", Name: "erase"}
	onErase := func(tx *ringcore.Tx, _ none) (none, error) {
		tx.Purge()
		return none{}, nil
	}
	purge := func(ctx context.Context, on typed.Caller, key string) error {
		_, err := erase.Do(ctx, on, key, none{})
		return err
	}
	for _, end := range []repair{flow.Cancel, flow.Kill, purge} {
		tell(t, 1, insists, func(_ *testing.T, s story) {
			s.start("step", 1)
			s.start("batch", 1)
			s.Skip(11 * time.Minute)
			s.wantFailing(true)
			s.do(end, "step")
			s.do(end, "batch")
			s.wantFailing(false)
		}, insist.By(busy), erase.By(onErase))
	}
}

func TestWakeTriesEachOnceOverSeveralTurns(t *testing.T) {
	const items, steps = 600, 12
	var tries atomic.Int64
	large := typed.Task[string, none]{Service: "flows", Name: "large", Retry: insist.Retry, AtOnce: items}
	busy := func(context.Context, typed.Run, string) (none, error) {
		tries.Add(1)
		time.Sleep(time.Second) // until all have begun
		return none{}, typed.RetryAfter(errGivenUp, time.Hour)
	}
	fn := func(w *workflow.Run, _ int) (int, error) {
		for range steps {
			workflow.Do(w, large, strings.Repeat("x", 200<<10))
		}
		_, err := workflow.Each(w, large, make([]string, items), workflow.Pace{AtOnce: items})
		return 0, err
	}
	tell(t, 1, fn, func(t *testing.T, s story) {
		s.start("a", 0)
		time.Sleep(10 * time.Second)
		_, err := typed.Command[none, none]{Service: "flows", Name: "workflow.wake"}.Do(t.Context(), s.Node(0), "a", none{})
		must(t, err)
		time.Sleep(10 * time.Second)
		if got := tries.Load(); got != 2*(items+steps) {
			t.Errorf("there were %d tries, want %d", got, 2*(items+steps))
		}
	}, large.By(busy))
}

func TestTaskLimitCostsOneTry(t *testing.T) {
	hangsOnce := func(ctx context.Context, run typed.Run, _ int) (int, error) {
		if run.Attempt == 1 {
			<-ctx.Done()
		}
		return run.Attempt, ctx.Err()
	}
	for _, task := range []typed.Task[int, int]{insist, {Service: "flows", Name: "insist", Timeout: 2 * time.Hour}} {
		cfg := config(flow.By(insists), task.By(hangsOnce))
		cfg.TaskLimit = 10 * time.Second
		ringcoretest.Simulate(t, 1, cfg, func(t *testing.T, c *ringcoretest.Cluster) {
			s := story{c, t}
			for _, key := range []string{"step", "batch"} {
				s.start(key, 1)
				s.wantResult(key, 2, nil)
			}
		})
	}
}

func TestRefusalEndsATaskThatNobodyHasAsked(t *testing.T) {
	var tries atomic.Int64
	begin := typed.Command[none, none]{Service: "flows", Name: "begin"}
	onBegin := func(tx *ringcore.Tx, _ none) (none, error) { return none{}, insist.Start(tx, 1) }
	refuse := func(context.Context, typed.Run, int) (int, error) { return int(tries.Add(1)), errRefused }
	tell(t, 1, insists, func(t *testing.T, s story) {
		_, err := begin.Do(t.Context(), s.Node(0), "a", none{})
		must(t, err)
		s.Skip(time.Minute)
		if tries.Load() != 1 {
			t.Errorf("it was tried %d times", tries.Load())
		}
	}, insist.By(refuse), begin.By(onBegin))
}

func TestWaitingStepOutlastsAReleaseWithoutItsTask(t *testing.T) {
	down := func(context.Context, typed.Run, int) (int, error) { return 0, errors.New("the provider is down") }
	up := func(context.Context, typed.Run, int) (int, error) { return 1, nil }
	tell(t, 1, insists, func(_ *testing.T, s story) {
		for _, key := range []string{"step", "batch", "canceled"} {
			s.start(key, 1)
		}
		s.Skip(time.Hour)
		s.deploy(s.Nodes(), flow.By(insists))
		s.Skip(90 * time.Minute)
		s.wantFailing(true)
		s.do(flow.Cancel, "canceled")
		s.awaitState("canceled", workflow.Canceled, "")
		s.deploy(s.Nodes(), flow.By(insists), insist.By(up))
		s.Skip(5 * time.Minute)
		s.wantResult("step", 1, nil)
		s.wantResult("batch", 1, nil)
	}, insist.By(down))
}
