package workflow_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

var process = typed.Task[int, int]{Service: "flows", Name: "process", Retry: typed.Retry{Tries: 3}}

func upTo(n int) []int {
	items := make([]int, n)
	for i := range items {
		items[i] = i
	}
	return items
}

// sumOf adds the values, and returns the first error that is no refusal.
func sumOf(outcomes []workflow.Outcome[int], err error) (sum int, _ error) {
	for _, o := range outcomes {
		sum += o.Value
		if !errors.Is(o.Err, errRefused) {
			err = cmp.Or(err, o.Err)
		}
	}
	return sum, err
}

func processesAll(pace workflow.Pace) function {
	return func(w *workflow.Run, n int) (int, error) { return sumOf(workflow.Each(w, process, upTo(n), pace)) }
}

// meter records the tries of a task.
type meter struct {
	mu            sync.Mutex
	starts        []time.Time
	ids           map[int][]string // by item
	running, peak int
}

type work = func(context.Context, typed.Run, int) (int, error)

func (m *meter) around(fn work) work {
	m.ids = make(map[int][]string)
	return func(ctx context.Context, run typed.Run, item int) (int, error) {
		m.locked(func() {
			m.starts = append(m.starts, time.Now())
			m.ids[item] = append(m.ids[item], run.ID)
			m.running++
			m.peak = max(m.peak, m.running)
		})
		defer m.locked(func() { m.running-- })
		return fn(ctx, run, item)
	}
}

func (m *meter) locked(fn func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	fn()
}

// wantTries also checks that each item has one ID of its own.
func (m *meter) wantTries(t *testing.T, want ...int) {
	t.Helper()
	var got []int
	distinct := make(map[string]bool)
	m.locked(func() {
		for item := range len(m.ids) {
			got = append(got, len(m.ids[item]))
			for _, id := range m.ids[item] {
				distinct[id] = true
			}
		}
	})
	if !slices.Equal(got, want) || len(distinct) != len(want) {
		t.Fatalf("the items have had %v tries under %d IDs, want %v", got, len(distinct), want)
	}
}

func (s story) awaitBatch(key string, want workflow.BatchStatus) {
	s.t.Helper()
	ringcoretest.Eventually(s.t, "the batch of "+key+" has come so far", func() error {
		status, err := flow.Status().Do(s.t.Context(), s.Node(0), key, none{})
		if err == nil && *status.Steps[0].Batch != want {
			err = fmt.Errorf("got %+v, want %+v", *status.Steps[0].Batch, want)
		}
		return err
	})
}

// The program is that of docs/services/batches.md.
func TestBatchSurvivesACrashAtEachStep(t *testing.T) {
	var server outsider
	newsletter := workflow.Workflow[[]string, []string]{Service: "mail", Name: "newsletter"}
	send := typed.Task[string, none]{Service: "mail", Name: "send"}
	onNewsletter := func(w *workflow.Run, addresses []string) (failed []string, _ error) {
		outcomes, err := workflow.Each(w, send, addresses, workflow.Pace{AtOnce: 20, PerSecond: 100})
		for i, outcome := range outcomes {
			if outcome.Err != nil {
				failed = append(failed, addresses[i])
			}
		}
		return failed, err
	}
	mail := workflow.Service("mail", newsletter.By(onNewsletter), send.By(func(ctx context.Context, run typed.Run, to string) (none, error) {
		switch {
		case to == "bob":
			return none{}, errRefused
		case run.Attempt == 1:
			return none{}, io.EOF
		}
		return server.do(ctx, run, to)
	}))
	cfg := ringcore.Config{Partitions: 8, WithoutKV: true, Services: []ringcore.Service{mail}}
	ringcoretest.CrashAtEachStep(t, crashNodes(), cfg, func(t *testing.T, c *ringcoretest.Cluster) {
		server.reset()
		caller := typed.Client(c.Client(client.Config{}))
		ringcoretest.Eventually(t, "the run starts", func() error { return newsletter.Start(t.Context(), caller, "january", []string{"ann", "bob"}) })
		if failed, err := newsletter.Result(t.Context(), caller, "january"); err != nil || !slices.Equal(failed, []string{"bob"}) {
			t.Fatalf("got %q, %v", failed, err)
		}
		server.want(t, "ann")
	})
}

func TestBatchKeepsItsPaceWithRetriesAndAfterACrash(t *testing.T) {
	pace := workflow.Pace{AtOnce: 30, PerSecond: 20}
	var m meter
	failsOnce := m.around(func(_ context.Context, run typed.Run, item int) (int, error) {
		if run.Attempt == 1 {
			return 0, io.EOF
		}
		time.Sleep(4 * time.Second)
		return item, nil
	})
	tell(t, 1, processesAll(pace), func(t *testing.T, s story) {
		s.start("a", 80)
		time.Sleep(5 * time.Second)
		n := s.Node(0)
		s.Kill(n)
		time.Sleep(5 * time.Second)
		s.Restart(n) // the tries that were running are all due at once
		s.wantResult("a", 80*79/2, nil)
		m.locked(func() {
			if m.peak != pace.AtOnce {
				t.Errorf("%d tries have run at once", m.peak)
			}
			if took := m.starts[40].Sub(m.starts[0]); took > 2100*time.Millisecond {
				t.Errorf("the first 40 tries have taken %v", took)
			}
			for i, later := range m.starts[20:] {
				if d := later.Sub(m.starts[i]); d < time.Second {
					t.Fatalf("21 tries have begun in %v", d)
				}
			}
		})
	}, process.By(failsOnce))
}

func TestRetryAfterPausesTheWholeBatch(t *testing.T) {
	var m meter
	var calls atomic.Int32
	busy := m.around(func(_ context.Context, run typed.Run, _ int) (int, error) {
		if calls.Add(1) == 2 {
			return 0, typed.RetryAfter(errRefused, time.Hour)
		}
		return run.Attempt, nil
	})
	tell(t, 1, processesAll(workflow.Pace{AtOnce: 1}), func(t *testing.T, s story) {
		s.start("a", 4)
		s.Skip(59 * time.Minute)
		m.wantTries(t, 1, 1)
		if b := s.awaitState("a", workflow.Running, "").Steps[0].Batch; b.Retrying != 1 || !b.PausedUntil.After(s.Now()) {
			t.Errorf("got %+v", b)
		}
		s.Skip(2 * time.Minute)
		s.wantResult("a", 4, nil)
		m.wantTries(t, 1, 2, 1, 1)
	}, process.By(busy))
}

func TestRetryOfARunRepeatsOnlyItsExhaustedItems(t *testing.T) {
	var m meter
	var mended atomic.Bool
	limited := process
	limited.Timeout = time.Second
	flaky := m.around(func(ctx context.Context, _ typed.Run, item int) (int, error) {
		switch {
		case item == 1:
			return 0, errRefused
		case item == 0, mended.Load():
			return 1, nil
		case item == 2:
			return 0, io.EOF
		case item == 3:
			return 0, typed.Permanent(io.EOF)
		}
		<-ctx.Done()
		return 0, ctx.Err()
	})
	tell(t, 1, processesAll(workflow.Pace{}), func(t *testing.T, s story) {
		s.start("a", 5)
		status := s.awaitState("a", workflow.Failed, "")
		if each := status.Steps[0]; !status.Exhausted || each.Batch.Failed != 4 || each.Error != "items[2]: EOF" || !strings.Contains(each.Batch.LastError, "Timeout of 1s") {
			t.Errorf("got %+v, %+v", status, each.Batch)
		}
		m.wantTries(t, 1, 1, 3, 1, 3)
		mended.Store(true)
		must(t, flow.Retry(t.Context(), s.Node(0), "a"))
		s.wantResult("a", 4, nil)
		m.wantTries(t, 1, 1, 4, 2, 4)
		s.awaitBatch("a", workflow.BatchStatus{Items: 5, Succeeded: 4, Failed: 1})
	}, limited.By(flaky))
}

func hangsFromTwo(ctx context.Context, _ typed.Run, item int) (int, error) {
	if item >= 2 {
		<-ctx.Done()
	}
	return 1, ctx.Err()
}

func TestCancelAndKillStopABatch(t *testing.T) {
	undoesWhatWasDone := func(w *workflow.Run, n int) (int, error) {
		done, err := sumOf(workflow.Each(w, process, upTo(n), workflow.Pace{AtOnce: 3}))
		w.Undo(func() error {
			undone, err := sumOf(workflow.Each(w, process, upTo(done), workflow.Pace{}))
			return cmp.Or(err, workflow.Call(w, note, w.Key(), undone).Err())
		})
		return done, err
	}
	tell(t, 1, undoesWhatWasDone, func(t *testing.T, s story) {
		for _, key := range []string{"canceled", "killed"} {
			s.start(key, 100)
			s.awaitBatch(key, workflow.BatchStatus{Items: 100, Succeeded: 2, Running: 3})
		}
		must(t, flow.Cancel(t.Context(), s.Node(0), "canceled"))
		s.wantResult("canceled", 0, workflow.ErrCanceled)
		s.wantNotes("canceled", 2)
		must(t, flow.Kill(t.Context(), s.Node(0), "killed"))
		s.awaitBatch("killed", workflow.BatchStatus{Items: 100, Succeeded: 2})
		s.wantNotes("killed")
		if warnings := s.Warnings(); len(warnings) > 0 {
			t.Errorf("warnings: %q", warnings)
		}
	}, process.By(hangsFromTwo))
}

func TestOtherItemsHoldTheRun(t *testing.T) {
	var items atomic.Pointer[[]int]
	items.Store(&[]int{0, 2, 3})
	fn := func(w *workflow.Run, _ int) (int, error) {
		return sumOf(workflow.Each(w, process, *items.Load(), workflow.Pace{AtOnce: 1}))
	}
	tell(t, 1, fn, func(t *testing.T, s story) {
		s.start("a", 0)
		s.awaitBatch("a", workflow.BatchStatus{Items: 3, Succeeded: 1, Running: 1})
		first := items.Swap(&[]int{0, 3, 2})
		s.signal("a", 1)
		s.awaitState("a", workflow.Held, "items[1] of step 1 (each process) differs")
		items.Store(&[]int{0, 2})
		s.awaitState("a", workflow.Held, "has 3 items, and the code gives it 2")

		must(t, flow.Cancel(t.Context(), s.Node(0), "a"))
		s.awaitBatch("a", workflow.BatchStatus{Items: 3, Succeeded: 1})
		items.Store(first)
		s.wantResult("a", 0, workflow.ErrCanceled)
	}, process.By(hangsFromTwo))
}

func TestBatchAtItsLimits(t *testing.T) {
	measure := typed.Task[string, int]{Service: "flows", Name: "measure"}
	var m meter
	fn := func(w *workflow.Run, n int) (int, error) {
		switch w.Key() {
		case "large": // in a deferred turn, which may write 2 MiB
			_ = w.After(time.Second).Err()
			return sumOf(workflow.Each(w, measure, slices.Repeat([]string{strings.Repeat("x", n)}, 10), workflow.Pace{}))
		case "pace":
			return processesAll(workflow.Pace{PerSecond: -1})(w, n)
		}
		sum, err := processesAll(workflow.Pace{})(w, n)
		if n == 2 {
			return flow.Restart(1)
		}
		return sum, err
	}
	tell(t, 1, fn, func(t *testing.T, s story) {
		s.start("empty", 0)
		s.wantResult("empty", 0, nil)
		s.start("many", workflow.MaxItems+1)
		s.wantResult("many", 0, workflow.ErrTooLong)
		s.start("pace", 1)
		s.awaitState("pace", workflow.Held, "its Pace is")
		m.wantTries(t)
		s.start("large", 250_000)
		s.wantResult("large", 2_500_000, nil)
		s.start("restarts", 2)
		s.wantResult("restarts", 1, nil)
		m.locked(func() {
			if ids := m.ids[0]; len(ids) != 2 || ids[0] == ids[1] {
				t.Errorf("before and after a Restart, the first item has had the IDs %q", ids)
			}
		})
	}, process.By(m.around(hangsFromTwo)), measure.By(func(_ context.Context, _ typed.Run, text string) (int, error) { return len(text), nil }))
}

func TestBatchWarnsOfAnOutage(t *testing.T) {
	patient := process
	patient.Retry = typed.Retry{For: 3 * time.Minute}
	tell(t, 1, processesAll(workflow.Pace{}), func(t *testing.T, s story) {
		s.start("a", 1)
		s.Skip(3 * time.Minute)
		s.wantWarning("has had only failures in step 1 (each process)")
		s.awaitState("a", workflow.Failed, "")
	}, patient.By(func(context.Context, typed.Run, int) (int, error) { return 0, io.EOF }))
}

func TestRetryAfterStopsItemsBehindTheLimitOfTheTask(t *testing.T) {
	var begun atomic.Int64
	limited := typed.Task[int, none]{Service: "flows", Name: "limited", AtOnce: 2}
	refuse := func(context.Context, typed.Run, int) (none, error) {
		begun.Add(1)
		return none{}, typed.RetryAfter(errors.New("too many requests"), time.Hour)
	}
	fn := func(w *workflow.Run, n int) (int, error) {
		_, err := workflow.Each(w, limited, make([]int, n), workflow.Pace{AtOnce: n})
		return 0, err
	}
	tell(t, 1, fn, func(t *testing.T, s story) {
		s.start("k", 20)
		s.Skip(time.Minute)
		if n := begun.Load(); n != 2 {
			t.Errorf("%d tries have begun, want 2", n)
		}
	}, limited.By(refuse))
}

func TestItemThatIsAlwaysBusyStopsNoOther(t *testing.T) {
	var done atomic.Int64
	work := func(_ context.Context, _ typed.Run, item int) (int, error) {
		if item == 1 {
			return 0, typed.RetryAfter(errors.New("locked"), 0)
		}
		return int(done.Add(1)), nil
	}
	tell(t, 1, processesAll(workflow.Pace{AtOnce: 1}), func(t *testing.T, s story) {
		s.start("k", 10)
		s.Skip(70 * time.Minute)
		if n := done.Load(); n != 9 {
			t.Errorf("%d items are done, want 9", n)
		}
		s.wantWarning("has had only failures")
	}, process.By(work))
}

func TestRetriesGetTheirShareOfAQuota(t *testing.T) {
	var calls atomic.Int64
	limited := typed.Task[int, none]{Service: "flows", Name: "limited", Retry: typed.Retry{For: 5 * time.Minute}}
	work := func(context.Context, typed.Run, int) (none, error) {
		if calls.Add(1)%5 == 0 {
			return none{}, typed.RetryAfter(errors.New("too many requests"), time.Minute)
		}
		return none{}, nil
	}
	fn := func(w *workflow.Run, n int) (int, error) {
		outcomes, err := workflow.Each(w, limited, make([]int, n), workflow.Pace{AtOnce: 1})
		for _, o := range outcomes {
			err = errors.Join(err, o.Err)
		}
		return 0, err
	}
	tell(t, 1, fn, func(t *testing.T, s story) {
		s.start("k", 60)
		s.Skip(time.Hour)
		_, err := flow.Result(t.Context(), s.Node(0), "k")
		must(t, err)
	}, limited.By(work))
}

func TestBatchOfAnotherServicesTaskHoldsTheRun(t *testing.T) {
	foreign := process
	foreign.Service = "other"
	fn := func(w *workflow.Run, n int) (int, error) {
		_, err := workflow.Each(w, foreign, []int{n}, workflow.Pace{})
		return 0, err
	}
	tell(t, 1, fn, func(_ *testing.T, s story) {
		s.start("k", 1)
		s.awaitState("k", workflow.Held, `belongs to service "other"`)
	}, process.By(func(context.Context, typed.Run, int) (int, error) { return 0, nil }))
}

func TestItemThatIsNotSupportedStopsNoOther(t *testing.T) {
	var done atomic.Int64
	work := func(_ context.Context, _ typed.Run, item int) (int, error) {
		if item == 1 {
			return 0, ringcore.ErrNotSupported
		}
		return int(done.Add(1)), nil
	}
	tell(t, 1, processesAll(workflow.Pace{PerSecond: 0.02}), func(t *testing.T, s story) {
		s.start("k", 6)
		s.Skip(20 * time.Minute)
		if n := done.Load(); n != 5 {
			t.Errorf("%d items are done, want 5", n)
		}
	}, process.By(work))
}
