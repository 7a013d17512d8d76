package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/worker"
	"github.com/ringcore/ringcore/workflow"
)

const within = 10 * time.Second

// wantExpiry begins a task, which must expire on time.
func (x *exporting) wantExpiry(key string) error {
	x.t.Helper()
	began := time.Now()
	x.begin(key)
	err := x.wantOutcome(key, 0, typed.ErrExpired)
	wantAbout(x.t, "the task", time.Since(began), within, within+2*time.Second)
	for _, try := range x.seen() {
		if try.Key == key && (try.ended.IsZero() || try.began.Sub(began) > within+100*time.Millisecond) {
			x.t.Errorf("a try has begun after %v, or still runs: %+v", try.began.Sub(began), try)
		}
	}
	return err
}

func (s story) wantNoTasks() {
	s.t.Helper()
	for _, call := range s.calls(admin.DeferredQuery{Limit: 100}).Calls {
		if call.Kind == "task" {
			s.t.Errorf("a task is left: %+v", call)
		}
	}
}

func TestWithinEndsATaskWhateverItDoes(t *testing.T) {
	waitsAnHour := func(context.Context, typed.Run, int) (int, error) { return 0, typed.RetryAfter(io.EOF, time.Hour) }
	for name, c := range map[string]struct {
		function taskFunction
		retry    typed.Retry
		text     string
	}{
		"runs":        {hangs, typed.Retry{}, "within 10s"},
		"fails often": {alwaysFails, typed.Retry{For: typed.Forever, FirstPause: time.Millisecond, Factor: 1.5}, "last error was: EOF"},
		"pauses":      {alwaysFails, typed.Retry{FirstPause: time.Hour}, "last error was: EOF"},
		"retry after": {waitsAnHour, typed.Retry{}, "last error was: EOF"},
	} {
		t.Run(name, func(t *testing.T) {
			exporter{options: options{Within: within, Retry: c.retry}, function: c.function}.tell(t, allWays, func(t *testing.T, x *exporting) {
				p := typed.ProblemOf(x.wantExpiry("a"))
				fromNode := x.from == "item" && name == "fails often" // its last try may be on the node, which knows no earlier ones
				if p.Code != "task_expired" || p.Status != 504 || !fromNode && !strings.Contains(p.Detail, c.text) {
					t.Errorf("the error is %+v", *p)
				}
				tries := len(x.seen())
				x.Skip(2 * time.Hour)
				x.wantTries(tries)
				x.wantNoTasks()
			})
		})
	}
}

func TestWithinEndsTheWaitForAWorkerAndTheRunCanBeRetried(t *testing.T) {
	e := exporter{options: options{Within: within}, function: succeeds, noWorker: true}
	e.tell(t, allWays[len(nodeWays):], func(t *testing.T, x *exporting) {
		_ = x.wantExpiry("a")
		x.startWorker()
		time.Sleep(5 * time.Second)
		x.wantTries(0)
		if x.from != "command" {
			must(t, flow.Retry(t.Context(), x.Node(0), "a"))
			x.wantOutcome("a", 7, nil)
		}
	})
}

func TestWithinEndsTheWaitForAPermitOrAPlace(t *testing.T) {
	limited, grouped, placed := export, export, export
	limited.Limit = typed.Limit{AtOnce: 1}
	grouped.Limit = limited.Limit
	grouped.LimitPer = typed.GroupOf(func(string, int) string { return "tenant" })
	placed.AtOnce = 1
	for name, declared := range map[string]intTask{"limit": limited, "group": grouped, "place": placed} {
		t.Run(name, func(t *testing.T) {
			exporter{declared: declared, function: hangs}.tell(t, allWays, func(_ *testing.T, x *exporting) {
				x.begin("first")
				time.Sleep(5 * time.Second)
				x.call(declared.With(options{Within: within}))
				_ = x.wantExpiry("second")
				x.wantTries(1)
			})
		})
	}
}

func TestSuccessCountsAfterWithinHasEnded(t *testing.T) {
	for _, delay := range []time.Duration{0, time.Minute} { // after a minute the try is abandoned
		ignoresCancel := func(ctx context.Context, _ typed.Run, n int) (int, error) {
			<-ctx.Done()
			time.Sleep(delay)
			return n, nil
		}
		exporter{options: options{Within: within}, function: ignoresCancel}.tell(t, allWays, func(_ *testing.T, x *exporting) {
			x.begin("a")
			x.wantOutcome("a", 7, nil)
			x.wantTries(1)
		})
	}
}

func TestTaskWithAtMostOnceSaysWhetherItMayHaveRun(t *testing.T) {
	once := export
	once.AtMostOnce = true
	once.AtOnce = 1
	exporter{declared: once, options: options{Within: time.Minute}, function: hangs}.tell(t, allWays, func(_ *testing.T, x *exporting) {
		x.begin("runs")
		time.Sleep(time.Second)
		x.call(once.With(options{Within: within}))
		_ = x.wantExpiry("waits")
		x.wantOutcome("runs", 0, typed.ErrMayHaveRun)
		x.wantTries(1)
	})
}

// While a service is paused its timers do not run. When it goes on, a step has room for only some of the expiries before it
// starts tasks.
func TestNoTryStartsThoughItsExpiryIsLate(t *testing.T) {
	const tasks = 600
	var tries, expired atomic.Int64
	failed := typed.Command[typed.Failure, none]{Service: "flows", Name: "failed"}
	begin := typed.Command[none, none]{Service: "flows", Name: "begin"}
	onFailed := func(_ *ringcore.Tx, f typed.Failure) (none, error) {
		if f.Expired && !f.Canceled {
			expired.Add(1)
		}
		return none{}, nil
	}
	task := intTask{Service: "flows", Name: "export", Else: failed, AtOnce: tasks}
	onTry := func(_ context.Context, _ typed.Run, _ int) (int, error) {
		tries.Add(1)
		return 0, typed.RetryAfter(io.EOF, 5*time.Second)
	}
	onBegin := func(tx *ringcore.Tx, _ none) (_ none, err error) {
		for i := range tasks {
			err = errors.Join(err, task.With(options{Within: within + time.Duration(tasks-i)*time.Millisecond}).Start(tx, i))
		}
		return none{}, err
	}
	for _, method := range []typed.Method{task.By(onTry), task.Remote()} {
		tries.Store(0)
		expired.Store(0)
		tell(t, 1, readsOne, func(t *testing.T, s story) {
			s.Worker(worker.Config{Slots: 200}, task.By(onTry))
			_, err := begin.Do(t.Context(), s.Node(0), "a", none{})
			must(t, err)
			time.Sleep(2 * time.Second)
			s.pause(true)
			time.Sleep(within)
			before := tries.Load()
			s.pause(false)
			time.Sleep(within)
			if tries.Load() != before || expired.Load() != tasks {
				t.Errorf("%d tries have begun late, and %d tasks have expired", tries.Load()-before, expired.Load())
			}
		}, method, failed.By(onFailed), begin.By(onBegin))
	}
}

func TestExpiredTaskWithoutElseIsParkedUntilARetryOrACancel(t *testing.T) {
	var tries atomic.Int64
	begin := typed.Command[none, none]{Service: "flows", Name: "begin"}
	cancel := typed.Command[none, none]{Service: "flows", Name: "cancel"}
	onBegin := func(tx *ringcore.Tx, _ none) (none, error) {
		task := export.With(options{Within: within})
		return none{}, errors.Join(task.Start(tx, 0), task.Named("export").Start(tx, 0))
	}
	onCancel := func(tx *ringcore.Tx, _ none) (none, error) {
		tx.Cancel("export")
		return none{}, nil
	}
	onTry := func(ctx context.Context, run typed.Run, n int) (int, error) {
		tries.Add(1)
		return hangs(ctx, run, n)
	}
	tell(t, 1, readsOne, func(t *testing.T, s story) {
		wantAfter := func(d time.Duration, wantTries int64, wantParked int) {
			t.Helper()
			time.Sleep(d)
			parked := s.calls(admin.DeferredQuery{Parked: true, Limit: 100}).Calls
			if tries.Load() != wantTries || len(parked) != wantParked || wantParked > 0 && !strings.Contains(parked[0].Error, "task expired") {
				t.Fatalf("after %d tries, these are parked: %+v", tries.Load(), parked)
			}
		}
		_, err := begin.Do(t.Context(), s.Node(0), "a", none{})
		must(t, err)
		wantAfter(within+time.Second, 2, 2)
		s.retryParked()
		wantAfter(within-2*time.Second, 4, 0)
		wantAfter(2*time.Second, 4, 2)
		_, err = cancel.Do(t.Context(), s.Node(0), "a", none{})
		must(t, err)
		wantAfter(time.Second, 4, 1)
	}, export.By(onTry), begin.By(onBegin), cancel.By(onCancel))
}

func TestEachItemHasItsTimeFromItsFirstTry(t *testing.T) {
	onExport := func(ctx context.Context, run typed.Run, n int) (int, error) {
		switch n {
		case 1:
			return hangs(ctx, run, n)
		case 2:
			return 0, io.EOF
		}
		time.Sleep(within - time.Second)
		return n, ctx.Err()
	}
	fn := func(w *workflow.Run, _ int) (int, error) {
		outcomes, err := workflow.Each(w, export.With(options{Within: within}), upTo(5), workflow.Pace{AtOnce: 1})
		return outcomes[3].Value + outcomes[4].Value,
			errors.Join(err, outcomes[0].Err, matches(outcomes[1].Err, typed.ErrExpired), matches(outcomes[2].Err, typed.ErrExpired))
	}
	tell(t, 1, fn, func(_ *testing.T, s story) {
		s.start("a", 0)
		s.wantResult("a", 7, nil)
		s.wantWarning("An item also fails when its Within of 10s ends")
	}, export.By(onExport))
}

func TestWakeDoesNotLengthenWithin(t *testing.T) {
	o := options{Within: within, Retry: typed.Retry{FirstPause: time.Hour}}
	exporter{options: o, function: alwaysFails}.tell(t, runWays, func(t *testing.T, x *exporting) {
		began := time.Now()
		x.begin("a")
		time.Sleep(within / 2)
		x.wantWoken("a", 1)
		x.wantOutcome("a", 0, typed.ErrExpired)
		wantAbout(t, "the task", time.Since(began), within, within+time.Second)
		x.wantTries(2)
	})
}

func TestWithinRunsOnThroughAChangeOfTheCluster(t *testing.T) {
	const within = 10 * time.Minute
	for name, change := range map[string]func(*exporting){
		"restore": func(x *exporting) { x.Restore(x.Backup()) },
		"standby": func(x *exporting) { x.SwitchOver() },
		"resize":  func(x *exporting) { x.Resize(16) },
		"leader":  func(x *exporting) { x.Kill(x.Leader("flows", "a")) },
	} {
		t.Run(name, func(t *testing.T) {
			e := exporter{options: options{Within: within, Retry: typed.Retry{FirstPause: time.Hour}}, function: alwaysFails, nodes: 3, noWorker: true}
			e.tell(t, []way{{"step", true}, {"item", false}}, func(t *testing.T, x *exporting) {
				began := x.Now()
				x.begin("a")
				x.Skip(time.Minute)
				change(x)
				x.Skip(began.Add(within - 5*time.Second).Sub(x.Now()))
				x.wantOutcome("a", 0, typed.ErrExpired)
				wantAbout(t, "the task", x.Now().Sub(began), within, within+2*time.Second)
			})
		})
	}
}

func TestWithinThroughACrashAtEachStep(t *testing.T) {
	const within = 20 * time.Second
	o := options{Within: within, Retry: typed.Retry{FirstPause: time.Hour}}
	absent := intTask{Service: "flows", Name: "absent"}
	onExport := func(ctx context.Context, run typed.Run, n int) (int, error) {
		if n == 0 {
			return hangs(ctx, run, n)
		}
		return 0, io.EOF
	}
	fn := func(w *workflow.Run, _ int) (int, error) {
		waits, runs := workflow.Do(w, absent.With(o), 0), workflow.Do(w, export.With(o), 0)
		outcomes, err := workflow.Each(w, export.With(o), []int{1}, workflow.Pace{})
		for _, failure := range []error{waits.Err(), runs.Err(), outcomes[0].Err} {
			err = errors.Join(err, matches(failure, typed.ErrExpired))
		}
		if err != nil {
			return 0, fmt.Errorf("%v", err)
		}
		return workflow.Do(w, double.With(options{Within: time.Hour}), 1).Wait()
	}
	ringcoretest.CrashAtEachStep(t, 3, config(flow.By(fn), export.By(onExport), absent.Remote()), func(t *testing.T, c *ringcoretest.Cluster) {
		on := typed.Client(c.Client(client.Config{}))
		began := time.Now()
		must(t, flow.Start(t.Context(), on, "a", 0))
		if got, err := flow.Result(t.Context(), on, "a"); got != 2 || err != nil {
			t.Errorf("the run has ended with %d, %v", got, err)
		}
		wantAbout(t, "the run", time.Since(began), within, 2*within)
	})
}
