// Package workers has the stories of tasks that run on workers, and of tasks that run at most once.
package workers

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/simworker"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/worker"
)

func TestMain(m *testing.M) { testenv.RunSimulations(m) }

const service = "jobs"

type (
	job     = typed.Task[string, string]
	jobFunc = func(ctx context.Context, run typed.Run, args string) (string, error)
	none    = struct{}
)

// order says how a key starts its job.
type order struct {
	Args  string `json:"args"`
	Queue string `json:"queue"`
	Asked bool   `json:"asked"`
}

// A key has one job at a time, and a journal of what that has brought it.
var (
	start    = typed.Command[order, none]{Service: service, Name: "start"}
	cancel   = typed.Command[none, none]{Service: service, Name: "cancel"}
	purge    = typed.Command[none, none]{Service: service, Name: "purge"}
	note     = typed.Command[string, int]{Service: service, Name: "note", Internal: true}
	then     = typed.Command[string, none]{Service: service, Name: "then", Internal: true}
	failed   = typed.Command[typed.Failure, none]{Service: service, Name: "failed", Internal: true}
	answered = typed.Command[typed.Answer[string], none]{Service: service, Name: "answered", Internal: true}
	journal  = typed.Query[none, []string]{Service: service, Name: "journal"}

	errDeclined = typed.NewError("declined", 402)
)

// writes returns a handler that adds a line to the journal.
func writes[A any](line func(A) string) func(*ringcore.Tx, A) (none, error) {
	return typed.Update(func(_ *ringcore.Tx, lines *[]string, args A) (none, error) {
		*lines = append(*lines, line(args))
		return none{}, nil
	})
}

// jobs returns the service, with the method that listed makes of its task.
func jobs(task job, listed typed.Method) ringcore.Service {
	return typed.Service(service, listed,
		start.By(func(tx *ringcore.Tx, o order) (none, error) {
			if o.Asked {
				return none{}, task.Queue(o.Queue).Ask(tx, o.Args, answered, "job")
			}
			return none{}, task.Queue(o.Queue).Named("job").Start(tx, o.Args)
		}),
		cancel.By(func(tx *ringcore.Tx, _ none) (none, error) {
			tx.Cancel("job")
			return none{}, nil
		}),
		purge.By(func(tx *ringcore.Tx, _ none) (none, error) {
			tx.Purge()
			return none{}, nil
		}),
		note.By(typed.Update(func(_ *ringcore.Tx, lines *[]string, text string) (int, error) {
			if text == "" {
				return 0, errDeclined
			}
			*lines = append(*lines, "note "+text)
			return len(*lines), nil
		})),
		then.By(writes(func(result string) string { return "ok " + result })),
		failed.By(writes(func(f typed.Failure) string {
			return fmt.Sprintf("failed attempts=%d canceled=%t may=%t: %s", f.Attempts, f.Canceled, f.MayHaveRun, f.Error)
		})),
		answered.By(writes(func(a typed.Answer[string]) string {
			value, err := a.Result()
			return fmt.Sprintf("answer %q declined=%t may=%t: %v", value, errors.Is(err, errDeclined), errors.Is(err, typed.ErrMayHaveRun), err)
		})),
		journal.By(typed.Read(func(_ *ringcore.Tx, lines []string, _ none) ([]string, error) { return lines, nil })),
	)
}

// shop is a cluster with that service.
type shop struct {
	*testcluster.Cluster
	t      *testing.T
	task   job
	caller typed.Caller
	meter
}

func declare(task job) job {
	task.Service, task.Name, task.Then, task.Else = service, "job", then, failed
	return task
}

// story runs with nodes that list task as remote.
func story(t *testing.T, nodes int, task job, run func(s *shop), opts ...testcluster.Option) {
	t.Helper()
	task = declare(task)
	simulate(t, nodes, task, task.Remote(), run, opts...)
}

func simulate(t *testing.T, nodes int, task job, listed typed.Method, run func(s *shop), opts ...testcluster.Option) {
	t.Helper()
	cfg := node.Config{Partitions: 8, Services: []ringcore.Service{jobs(task, listed)}}
	testcluster.Simulate(t, nodes, cfg, func(t *testing.T, c *testcluster.Cluster) {
		run(&shop{Cluster: c, t: t, task: task, caller: typed.Client(c.Client(client.Config{}))})
	}, opts...)
}

// inBothPlaces runs a story with fn on the nodes, and then with fn on a worker.
func inBothPlaces(t *testing.T, task job, fn jobFunc, run func(s *shop), opts ...testcluster.Option) {
	t.Helper()
	task = declare(task)
	t.Run("node", func(t *testing.T) { simulate(t, 1, task, task.By(fn), run, opts...) })
	t.Run("worker", func(t *testing.T) {
		story(t, 1, task, func(s *shop) {
			s.worker(worker.Config{}, fn)
			run(s)
		}, opts...)
	})
}

func (s *shop) worker(cfg worker.Config, fn jobFunc) *testcluster.Worker {
	return simworker.Start(s.Cluster, cfg, s.task.By(fn))
}

// order starts a job once, whatever faults there are.
func (s *shop) order(key string, o order) {
	s.t.Helper()
	once := start.Once(fmt.Sprint(time.Now().UnixNano()))
	testcluster.Eventually(s.t, "start "+key, func() error {
		_, err := once.Do(s.t.Context(), s.caller, key, o)
		return err
	})
}

// start starts the jobs of n keys, with the key as their arguments.
func (s *shop) start(prefix string, n int) (keys []string) {
	s.t.Helper()
	for i := range n {
		keys = append(keys, fmt.Sprint(prefix, i))
		s.order(keys[i], order{Args: keys[i]})
	}
	return keys
}

func (s *shop) cancel(key string) {
	s.t.Helper()
	testcluster.Eventually(s.t, "cancel "+key, func() error {
		_, err := cancel.Do(s.t.Context(), s.caller, key, none{})
		return err
	})
}

// want waits until the key's journal has just these lines. A line may go on beyond its want, and … stands for any text.
func (s *shop) want(limit time.Duration, key string, want ...string) {
	s.t.Helper()
	defer func() {
		if s.t.Failed() {
			for _, list := range []string{"pending", "parked"} {
				_, calls := s.Request(s.Node(0), "GET", "/v1/"+list+"/"+service+"?limit=5", "")
				s.t.Log(list, calls)
			}
		}
	}()
	testcluster.Within(s.t, limit, "the journal of "+key, func() error {
		got, err := journal.Do(s.t.Context(), s.caller, key, none{})
		if errors.Is(err, ringcore.ErrNotFound) {
			err = nil
		}
		if err == nil && !slices.EqualFunc(got, want, matches) {
			return fmt.Errorf("it has %q, want %q", got, want)
		}
		return err
	})
}

func matches(line, want string) bool {
	for part := range strings.SplitSeq(want, "…") {
		var found bool
		if _, line, found = strings.Cut(line, part); !found {
			return false
		}
	}
	return true
}

func (s *shop) wantDone(limit time.Duration, keys []string) {
	s.t.Helper()
	for _, key := range keys {
		s.want(limit, key, "ok "+key)
	}
}

// meter counts the calls of a function.
type meter struct {
	mu            sync.Mutex
	runs          []typed.Run
	running, peak int
}

// enter counts a call, until leave.
func (m *meter) enter(run typed.Run) (leave func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.runs = append(m.runs, run)
	m.running++
	m.peak = max(m.peak, m.running)
	return func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.running--
	}
}

func (m *meter) read() (runs []typed.Run, running, peak int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.runs), m.running, m.peak
}

// takes returns a function that returns its arguments after d.
func (m *meter) takes(d time.Duration) jobFunc {
	return func(ctx context.Context, run typed.Run, args string) (string, error) {
		defer m.enter(run)()
		return args, sleep(ctx, d)
	}
}

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (s *shop) awaitRunning(want int) {
	s.t.Helper()
	testcluster.Eventually(s.t, "the running functions", func() error {
		if _, running, _ := s.read(); running != want {
			return fmt.Errorf("%d run, want %d", running, want)
		}
		return nil
	})
}

func (s *shop) wantCalls(want int) {
	s.t.Helper()
	if runs, _, _ := s.read(); len(runs) != want {
		s.t.Fatalf("the function was called %d times, want %d: %+v", len(runs), want, runs)
	}
}
