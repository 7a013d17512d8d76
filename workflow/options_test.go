package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/worker"
	"github.com/ringcore/ringcore/workflow"
)

type (
	intTask = typed.Task[int, int]
	options = typed.TaskOptions
)

var (
	export         = intTask{Service: "flows", Name: "export"}
	askExport      = typed.Command[int, none]{Service: "flows", Name: "ask-export"}
	exportAnswered = typed.Command[typed.Answer[int], none]{Service: "flows", Name: "export-answered", Internal: true}
	exportAnswer   = typed.Query[none, typed.Answer[int]]{Service: "flows", Name: "export-answer"}
)

// way is how a test calls a task, and where its function runs.
type way struct {
	from   string // "step", "item" or "command"
	remote bool
}

var (
	nodeWays = []way{{"step", false}, {"item", false}, {"command", false}}
	allWays  = slices.Concat(nodeWays, []way{{"step", true}, {"item", true}, {"command", true}})
	runWays  = []way{{"step", false}, {"item", false}}
)

// exporter is a story about one task.
type exporter struct {
	declared intTask // export if zero
	options  options
	function taskFunction
	nodes    int // 1 if zero
	adjust   func(*ringcore.Config)
	noWorker bool
}

// exporting is an exporter that runs in one way.
type exporting struct {
	story
	exporter
	way
	called atomic.Pointer[intTask] // what the code starts

	mu    sync.Mutex
	tries []seenTry
}

type seenTry struct {
	typed.Run
	began, ended time.Time
}

func (e exporter) tell(t *testing.T, ways []way, test func(*testing.T, *exporting)) {
	if e.declared == (intTask{}) {
		e.declared = export
	}
	for _, way := range ways {
		t.Run(fmt.Sprintf("%s remote=%v", way.from, way.remote), func(t *testing.T) {
			x := &exporting{exporter: e, way: way}
			x.call(e.declared.With(e.options))
			cfg := x.config()
			if e.adjust != nil {
				e.adjust(&cfg)
			}
			ringcoretest.Simulate(t, max(e.nodes, 1), cfg, func(t *testing.T, c *ringcoretest.Cluster) {
				x.story = story{c, t}
				if way.remote && !e.noWorker {
					x.startWorker()
				}
				test(t, x)
			})
		})
	}
}

func (x *exporting) call(task intTask) { x.called.Store(&task) }

func (x *exporting) startWorker() {
	x.Worker(worker.Config{Slots: 8}, x.declared.By(x.onTry))
}

func (x *exporting) config(more ...typed.Method) ringcore.Config {
	method := x.declared.By(x.onTry)
	if x.remote {
		method = x.declared.Remote()
	}
	onFlow := func(w *workflow.Run, n int) (int, error) {
		if x.from == "item" {
			return sumOf(workflow.Each(w, *x.called.Load(), []int{n}, workflow.Pace{}))
		}
		return workflow.Do(w, *x.called.Load(), n).Wait()
	}
	onAsk := func(tx *ringcore.Tx, n int) (none, error) {
		return none{}, x.called.Load().Ask(tx, n, exportAnswered, "")
	}
	onAnswered := func(_ *ringcore.Tx, kept *typed.Answer[int], a typed.Answer[int]) (none, error) {
		*kept = a
		return none{}, nil
	}
	onAnswer := func(_ *ringcore.Tx, kept typed.Answer[int], _ none) (typed.Answer[int], error) { return kept, nil }
	return config(method, typed.Methods(more), flow.By(onFlow), askExport.By(onAsk), exportAnswered.By(typed.Update(onAnswered)), exportAnswer.By(typed.Read(onAnswer)))
}

func (x *exporting) onTry(ctx context.Context, run typed.Run, n int) (int, error) {
	x.mu.Lock()
	i := len(x.tries)
	x.tries = append(x.tries, seenTry{Run: run, began: time.Now()})
	x.mu.Unlock()
	n, err := x.function(ctx, run, n)
	x.mu.Lock()
	defer x.mu.Unlock()
	x.tries[i].ended = time.Now()
	return n, err
}

func (x *exporting) seen() []seenTry {
	x.mu.Lock()
	defer x.mu.Unlock()
	return slices.Clone(x.tries)
}

func (x *exporting) wantTries(want int) []seenTry {
	x.t.Helper()
	seen := x.seen()
	if len(seen) != want {
		x.t.Fatalf("the task has had %d tries, want %d", len(seen), want)
	}
	return seen
}

func (x *exporting) tryBegin(key string) (err error) {
	if x.from == "command" {
		_, err = askExport.Do(x.t.Context(), x.Node(0), key, 7)
		return err
	}
	return flow.Start(x.t.Context(), x.Node(0), key, 7)
}

func (x *exporting) begin(key string) {
	x.t.Helper()
	must(x.t, x.tryBegin(key))
}

// outcome waits for that of a key's task.
func (x *exporting) outcome(key string) (int, error) {
	if x.from != "command" {
		return flow.Result(x.t.Context(), x.Node(0), key)
	}
	for {
		if a, err := exportAnswer.Do(x.t.Context(), x.Node(0), key, none{}); err == nil {
			return a.Result()
		}
		time.Sleep(100 * time.Millisecond)
	}
}

func (x *exporting) wantOutcome(key string, want int, wantErr error) error {
	x.t.Helper()
	got, err := x.outcome(key)
	if got != want || !errors.Is(err, wantErr) {
		x.t.Fatalf("%s has ended with %d, %v; want %d, %v", key, got, err, want, wantErr)
	}
	return err
}

func wantAbout(t *testing.T, what string, got, least, most time.Duration) {
	t.Helper()
	if got < least || got > most {
		t.Errorf("%s took %v, want %v to %v", what, got, least, most)
	}
}

func hangs(ctx context.Context, _ typed.Run, _ int) (int, error) {
	<-ctx.Done()
	return 0, ctx.Err()
}

func alwaysFails(context.Context, typed.Run, int) (int, error) { return 0, io.EOF }

func succeeds(_ context.Context, _ typed.Run, n int) (int, error) { return n, nil }

// atFirst runs first in a task's first try, and succeeds in the others.
func atFirst(first taskFunction) taskFunction {
	return func(ctx context.Context, run typed.Run, n int) (int, error) {
		if run.Attempt == 1 {
			return first(ctx, run, n)
		}
		return n, nil
	}
}

func TestCallHasItsOwnTimeoutOrHeartbeat(t *testing.T) {
	declared := export
	declared.Timeout = 20 * time.Second
	declared.Heartbeat = time.Hour
	for name, c := range map[string]struct {
		options options
		want    time.Duration
	}{
		"shorter":   {options{Timeout: 5 * time.Second}, 5 * time.Second},
		"longer":    {options{Timeout: 40 * time.Second}, 40 * time.Second},
		"heartbeat": {options{Heartbeat: 8 * time.Second}, 8 * time.Second},
		"declared":  {options{Retry: typed.Retry{Tries: 2}}, 20 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			exporter{declared: declared, options: c.options, function: atFirst(hangs)}.tell(t, allWays, func(t *testing.T, x *exporting) {
				x.begin("a")
				x.wantOutcome("a", 7, nil)
				first := x.wantTries(2)[0]
				wantAbout(t, "the first try", first.ended.Sub(first.began), c.want, c.want+time.Second)
				x.wantQuiet()
			})
		})
	}
}

func TestCallHasItsOwnRetryWhoseZeroFieldsAreDeclared(t *testing.T) {
	declared := export
	declared.Retry = typed.Retry{For: typed.Forever, FirstPause: 4 * time.Second}
	e := exporter{declared: declared, options: options{Retry: typed.Retry{Tries: 3, Factor: 3}}, function: alwaysFails}
	e.tell(t, allWays, func(t *testing.T, x *exporting) {
		x.begin("a")
		if _, err := x.outcome("a"); err == nil || !strings.Contains(err.Error(), "EOF") {
			t.Errorf("the task has ended with %v", err)
		}
		tries := x.wantTries(3)
		wantAbout(t, "the first pause", tries[1].began.Sub(tries[0].ended), 3*time.Second, 5*time.Second)
		wantAbout(t, "the second pause", tries[2].began.Sub(tries[1].ended), 9*time.Second, 13*time.Second)
	})
}

func TestCallWinsOverADeclarationThatContradictsIt(t *testing.T) {
	for name, declaredRetry := range map[string]typed.Retry{"default": {}, "declared": {Tries: 1, MaxPause: time.Second}} {
		t.Run(name, func(t *testing.T) {
			declared := export
			declared.Retry = declaredRetry
			o := options{Retry: typed.Retry{For: typed.Forever, FirstPause: time.Hour}}
			exporter{declared: declared, options: o, function: atFirst(alwaysFails)}.tell(t, nodeWays, func(_ *testing.T, x *exporting) {
				x.begin("a")
				x.Skip(44 * time.Minute)
				x.wantTries(1)
				x.Skip(17 * time.Minute)
				x.wantTries(2)
				x.wantOutcome("a", 7, nil)
			})
		})
	}
}

// The declaration alone would end the task at --task-limit.
func TestCallWithATimeLimitIsRetriedAtTheTaskLimit(t *testing.T) {
	limit := func(cfg *ringcore.Config) { cfg.TaskLimit = 5 * time.Second }
	for _, o := range []options{{Timeout: time.Hour}, {Heartbeat: time.Hour}, {Within: time.Hour}, {Retry: typed.Retry{For: time.Hour}}} {
		exporter{options: o, function: atFirst(hangs), adjust: limit}.tell(t, allWays, func(_ *testing.T, x *exporting) {
			x.begin("a")
			x.wantOutcome("a", 7, nil)
		})
	}
}

func TestBadOptionsOrQueueFailTheStepAndARetryTakesThePresentOnes(t *testing.T) {
	once := export
	once.AtMostOnce = true
	bad := map[string]intTask{
		"negative Timeout":          export.With(options{Timeout: -1}),
		"Heartbeat":                 export.With(options{Heartbeat: -1}),
		"negative Within":           export.With(options{Within: -time.Second}),
		"Retry.Tries 256":           export.With(options{Retry: typed.Retry{Tries: 256}}),
		"Retry.Factor NaN":          export.With(options{Retry: typed.Retry{Factor: math.NaN()}}),
		"infinite Retry.Factor":     export.With(options{Retry: typed.Retry{Factor: math.Inf(1)}}),
		"longer than its":           export.With(options{Retry: typed.Retry{FirstPause: time.Hour, MaxPause: time.Second}}),
		"both AtMostOnce and Retry": once.With(options{Retry: typed.Retry{Tries: 2}}),
		"has no valid name":         export.Queue("a\nb"),
	}
	exporter{function: succeeds}.tell(t, nodeWays, func(t *testing.T, x *exporting) {
		for text, task := range bad {
			x.call(task)
			err := x.tryBegin(text)
			if x.from != "command" {
				must(t, err)
				_, err = x.outcome(text)
			}
			if !errors.Is(err, ringcore.ErrBadRequest) || !strings.Contains(err.Error(), text) {
				t.Errorf("got %v, want a bad request with %q", err, text)
			}
		}
		x.wantTries(0)
		if x.from == "command" {
			return
		}
		x.call(export.With(options{Timeout: math.MaxInt64, Within: math.MaxInt64}))
		for key := range bad {
			x.awaitState(key, workflow.Failed, "")
			must(t, flow.Retry(t.Context(), x.Node(0), key))
			x.wantOutcome(key, 7, nil)
		}
	})
}

func TestRunGoesOnAfterABatchWithBadOptions(t *testing.T) {
	fn := func(w *workflow.Run, _ int) (int, error) {
		outcomes, err := workflow.Each(w, double.With(options{Timeout: -1}), upTo(3), workflow.Pace{})
		err = errors.Join(matches(err, ringcore.ErrBadRequest), matches(outcomes[2].Err, ringcore.ErrBadRequest))
		if err != nil {
			return 0, err
		}
		return readsOne(w, 0)
	}
	tell(t, 1, fn, func(_ *testing.T, s story) {
		s.start("a", 0)
		s.signal("a", 7)
		s.wantResult("a", 7, nil)
		s.wantQuiet()
	})
}

func TestStoredOptionsHoldInAReplay(t *testing.T) {
	exporter{options: options{Retry: typed.Retry{Tries: 3}}, function: alwaysFails}.tell(t, runWays, func(t *testing.T, x *exporting) {
		x.begin("a")
		x.call(export.With(options{Timeout: -1, Retry: typed.Retry{Tries: 1}}))
		n := x.Node(0)
		x.Stop(n)
		x.Restart(n)
		if _, err := x.outcome("a"); err == nil || !strings.Contains(err.Error(), "EOF") {
			t.Errorf("the run has ended with %v", err)
		}
		if tries := x.seen(); tries[len(tries)-1].Attempt != 3 {
			t.Errorf("the tries are %+v", tries)
		}
		before := len(x.seen())
		x.call(export.With(options{Retry: typed.Retry{Tries: 2}}))
		must(t, flow.Retry(t.Context(), x.Node(0), "a"))
		_, _ = x.outcome("a")
		x.wantTries(before + 2)
	})
}

func TestOptionsAreNeitherInheritedNorLostByARestart(t *testing.T) {
	var mu sync.Mutex
	took := make(map[int]time.Duration)
	declared := export
	declared.Timeout = 20 * time.Second
	onExport := func(ctx context.Context, run typed.Run, n int) (int, error) {
		began := time.Now()
		<-ctx.Done()
		mu.Lock()
		defer mu.Unlock()
		took[n] += time.Since(began)
		if run.Attempt == 1 && n == 0 {
			return 0, io.EOF
		}
		return n, nil
	}
	fn := func(w *workflow.Run, n int) (int, error) {
		switch n {
		case 0:
			workflow.Do(w, export.With(options{Timeout: 3 * time.Second}), 0)
			return flow.Restart(1)
		case 1:
			own := workflow.Do(w, export.With(options{Timeout: time.Second}), 1)
			return 0, errors.Join(workflow.Child(w, flow, "child", 2).Err(), own.Err())
		}
		return workflow.Do(w, export, 2).Wait()
	}
	tell(t, 1, fn, func(t *testing.T, s story) {
		s.start("a", 0)
		s.wantResult("a", 0, nil)
		mu.Lock()
		defer mu.Unlock()
		wantAbout(t, "both tries of the task that was open at the restart", took[0], 6*time.Second, 7*time.Second)
		wantAbout(t, "the parent's task", took[1], time.Second, 2*time.Second)
		wantAbout(t, "the child's task", took[2], 20*time.Second, 21*time.Second)
	}, declared.By(onExport))
}

func TestOptionsWaitForTheirCapability(t *testing.T) {
	hold := func(cfg *ringcore.Config) { cfg.Hold = map[string]int{"task-options": 0} }
	exporter{options: options{Timeout: time.Second}, function: atFirst(hangs), adjust: hold}.tell(t, nodeWays, func(t *testing.T, x *exporting) {
		if x.from == "command" {
			must(t, matches(x.tryBegin("a"), ringcore.ErrNotSupported))
			return
		}
		x.begin("a")
		x.awaitState("a", workflow.Held, "needs the capability task-options")
		x.wantTries(0)
		n := x.Node(0)
		x.Stop(n)
		x.RestartWith(n, x.config())
		x.wantOutcome("a", 7, nil)
	})
}

// The function must bound what an end user asks for. If it does not, bad options fail only that run.
func TestEndUserGetsTheErrorOfBadOptions(t *testing.T) {
	fn := func(w *workflow.Run, seconds int) (int, error) {
		return workflow.Do(w, double.With(options{Timeout: time.Duration(seconds) * time.Second}), 1).Wait()
	}
	tell(t, 1, fn, func(t *testing.T, s story) {
		ann := ringcoretest.As(s.Node(0), "ann")
		must(t, flow.Start(t.Context(), ann, "good", 5))
		must(t, flow.Start(t.Context(), ann, "bad", -5))
		_, err := flow.Result(t.Context(), ann, "good")
		must(t, err)
		_, err = flow.Result(t.Context(), ann, "bad")
		must(t, matches(err, ringcore.ErrBadRequest))
		s.awaitState("bad", workflow.Failed, "")
	})
}
