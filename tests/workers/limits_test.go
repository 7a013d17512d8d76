package workers

import (
	"context"
	"fmt"
	"net/http"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/simworker"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/worker"
)

var threeAtOnce = job{Limit: typed.Limit{AtOnce: 3}, Retry: typed.Retry{For: typed.Forever}}

// onNodes is story with a function that runs on the nodes, until its context ends or for as long as its arguments say.
func onNodes(t *testing.T, nodes int, task job, run func(s *shop), opts ...testcluster.Option) {
	t.Helper()
	var current atomic.Pointer[shop]
	task = declare(task)
	fn := func(ctx context.Context, r typed.Run, args string) (string, error) {
		return current.Load().lasting(ctx, r, args)
	}
	simulate(t, nodes, task, task.By(fn), func(s *shop) {
		current.Store(s)
		run(s)
	}, opts...)
}

// lasting returns after the duration in its arguments, or after an hour if they are none.
func (s *shop) lasting(ctx context.Context, run typed.Run, args string) (string, error) {
	d, err := time.ParseDuration(args)
	if err != nil {
		d = time.Hour
	}
	return s.takes(d)(ctx, run, args)
}

// flood starts the jobs of n keys.
func (s *shop) flood(prefix string, n int, o order) {
	s.t.Helper()
	for i := range n {
		s.order(fmt.Sprint(prefix, i), o)
	}
}

func (s *shop) wantPeak(want int) {
	s.t.Helper()
	if _, _, peak := s.read(); peak != want {
		s.t.Errorf("%d tries have run at once, want %d", peak, want)
	}
}

func (s *shop) calls() int {
	runs, _, _ := s.read()
	return len(runs)
}

func (s *shop) deploy(listed typed.Method) {
	s.t.Helper()
	for _, n := range s.Nodes() {
		s.Restart(n, testcluster.Services(jobs(s.task, listed)))
	}
}

func TestLimitHoldsWhenADeployMovesTheTaskToTheNodes(t *testing.T) {
	oneReplica := func(spec *testcluster.Spec) { spec.Replicas = 1 }
	for nodes, opts := range map[int][]testcluster.Option{1: nil, 2: {oneReplica}, 3: nil} {
		story(t, nodes, threeAtOnce, func(s *shop) {
			s.worker(worker.Config{}, s.lasting)
			s.flood("running", 3, order{})
			s.awaitRunning(3)
			s.flood("waiting", 30, order{})
			s.deploy(s.task.By(s.lasting))
			time.Sleep(time.Minute)
			s.wantPeak(3)
			s.wantCalls(3)
		}, opts...)
	}
}

// restartApart restarts a node that may not become ready.
func (s *shop) restartApart(n *node.Node) {
	s.Crash(n)
	_, _ = s.TryRestart(n)
}

func TestLimitHoldsWhenARestartedNodeChangesSides(t *testing.T) {
	testenv.Slow(t)
	for _, roles := range [][3]int{{0, 1, 2}, {0, 2, 1}, {1, 0, 2}, {1, 2, 0}, {2, 0, 1}, {2, 1, 0}} {
		onNodes(t, 3, threeAtOnce, func(s *shop) {
			a, b := s.Node(roles[0]), s.Node(roles[1])
			s.flood("k", 40, order{})
			s.Split(a)
			time.Sleep(20 * time.Second)
			s.Split(a, b)
			s.restartApart(b)
			time.Sleep(20 * time.Second)
			s.wantPeak(3)
			s.awaitRunning(3)
		})
	}
}

func TestLimitHoldsWhenADrainedNodeRestartsInAnEvenSplit(t *testing.T) {
	testenv.Slow(t)
	for partner := range 3 {
		onNodes(t, 4, threeAtOnce, func(s *shop) {
			lowest := slices.MinFunc(s.Nodes(), func(a, b *node.Node) int { return strings.Compare(string(a.Info().ID), string(b.Info().ID)) })
			s.Must(lowest.Admin().Drain(s.t.Context(), true))
			s.flood("k", 120, order{Args: "3s"})
			time.Sleep(time.Second) // all members hear of the drain
			s.Split(lowest, s.Others(lowest)[partner])
			time.Sleep(15 * time.Second)
			_, _ = s.TryRestart(lowest) // it may not become ready
			time.Sleep(30 * time.Second)
			s.wantPeak(3)
			s.awaitRunning(3)
		})
	}
}

func TestFullWorkerHoldsNoPermits(t *testing.T) {
	story(t, 3, job{Limit: typed.Limit{AtOnce: 10}}, func(s *shop) {
		s.flood("long", 50, order{Queue: "a"})
		s.worker(worker.Config{Slots: 1, Queues: []string{"a"}}, s.lasting)
		s.awaitRunning(1)
		s.worker(worker.Config{Queues: []string{"b"}}, s.lasting)
		s.flood("short", 20, order{Queue: "b", Args: "100ms"})
		time.Sleep(time.Second)
		s.wantCalls(21)

		s.flood("slow", 20, order{Queue: "b"})
		s.awaitRunning(10)
		_, view := s.Request(s.Node(0), "GET", "/v1/pending/"+service, "")
		s.Must(testcluster.Mentions(view, `"waiting":11,"running":10`))
	})
}

func TestGroupAtItsLimitBlocksNoWorker(t *testing.T) {
	byKey := typed.GroupOf(func(key, _ string) string { return key[:1] })
	story(t, 3, job{Limit: typed.Limit{AtOnce: 1}, LimitPer: byKey}, func(s *shop) {
		s.flood("a", 20, order{})
		s.worker(worker.Config{Slots: 2}, s.lasting)
		s.awaitRunning(1)
		s.flood("b", 20, order{Args: "0s"})
		time.Sleep(time.Second)
		s.wantCalls(21)
	})
}

func TestLimitedTryHasTheLeaseOfAnyOther(t *testing.T) {
	for cut, timeout := range map[time.Duration]time.Duration{15 * time.Second: 0, 45 * time.Second: time.Minute} {
		task := threeAtOnce
		task.WorkerTimeout = timeout
		story(t, 3, task, func(s *shop) {
			w := s.worker(worker.Config{}, s.lasting)
			s.flood("k", 6, order{})
			s.awaitRunning(3)
			w.Isolate()
			time.Sleep(cut)
			s.Heal()
			time.Sleep(time.Minute)
			s.wantCalls(3)
			s.awaitRunning(3)
		})
	}
}

func TestLimitHoldsWhileTriesHaveNoLeader(t *testing.T) {
	for _, key := range []string{"a", "b", "c"} {
		story(t, 3, job{Limit: typed.Limit{AtOnce: 1}}, func(s *shop) {
			s.worker(worker.Config{}, s.lasting)
			s.order(key, order{Args: "15s"})
			s.awaitRunning(1)
			s.flood(key, 16, order{Args: "0s"})
			s.Stop(s.LeaderOf(service, "", key))
			time.Sleep(16 * time.Second)
			s.wantCalls(17)
			s.wantPeak(1)
		})
	}
}

func TestPacedTriesThatArriveLateAreGivenBack(t *testing.T) {
	story(t, 3, job{Limit: typed.Limit{PerSecond: 2}, Retry: typed.Retry{Tries: 1}}, func(s *shop) {
		var mu sync.Mutex
		var starts []time.Time
		var heldUntil atomic.Pointer[time.Time]
		holdsReplies := func(r *http.Request, next http.RoundTripper) (*http.Response, error) {
			response, err := next.RoundTrip(r)
			if until := heldUntil.Load(); until != nil && path.Base(r.URL.Path) == "poll" {
				time.Sleep(time.Until(*until))
			}
			return response, err
		}
		notesStart := func(_ context.Context, _ typed.Run, args string) (string, error) {
			mu.Lock()
			defer mu.Unlock()
			starts = append(starts, time.Now())
			return args, nil
		}
		for range 20 {
			simworker.StartBehind(s.Cluster, holdsReplies, worker.Config{Slots: 1}, s.task.By(notesStart))
		}
		keys := s.start("k", 30)
		heldUntil.Store(new(time.Now().Add(8 * time.Second)))
		s.wantDone(time.Minute, keys)
		mu.Lock()
		defer mu.Unlock()
		for i := 3; i < len(starts); i++ {
			if took := starts[i].Sub(starts[i-3]); took < time.Second {
				s.t.Fatalf("four tries have started in %v", took)
			}
		}
	})
}

func TestDistantWorkerRunsPacedTries(t *testing.T) {
	story(t, 3, job{Limit: typed.Limit{PerSecond: 2}, Retry: typed.Retry{Tries: 1}}, func(s *shop) {
		far := func(r *http.Request, next http.RoundTripper) (*http.Response, error) {
			time.Sleep(600 * time.Millisecond)
			return next.RoundTrip(r)
		}
		simworker.StartBehind(s.Cluster, far, worker.Config{}, s.task.By(s.takes(0)))
		s.wantDone(20*time.Second, s.start("k", 10))
	})
}

// One node runs a long try, and another has a backlog of short ones, which it could pass its permit to for ever.
func TestLongTryDoesNotStarveTheOtherTasksOfItsNode(t *testing.T) {
	onNodes(t, 3, job{Limit: typed.Limit{AtOnce: 2}}, func(s *shop) {
		s.order("long", order{})
		s.awaitRunning(1)
		var beside, elsewhere []string
		busy := s.Others(s.LeaderOf(service, "", "long"))[0]
		for i := 0; len(elsewhere) < 60; i++ {
			switch key := fmt.Sprint("k", i); s.LeaderOf(service, "", key) {
			case busy:
				elsewhere = append(elsewhere, key)
			case s.LeaderOf(service, "", "long"):
				beside = append(beside, key)
			}
		}
		for _, key := range elsewhere {
			s.order(key, order{Args: "1s"})
		}
		s.wantStart(5*time.Second, beside[0])
		s.wantPeak(2)
	})
}

// The worker leaves the Heartbeat to the nodes, and is cut off before it gets their verdict. Its lease lets it go on.
func TestPermitOutlastsTheLeaseOfAWorkerThatHasMissedItsCancel(t *testing.T) {
	task := job{Limit: typed.Limit{AtOnce: 1}, Heartbeat: 3 * time.Second, WorkerTimeout: 2 * time.Minute}
	for name, returns := range map[string]bool{"it stays away": false, "it returns": true} {
		t.Run(name, func(t *testing.T) {
			story(t, 1, task, func(s *shop) {
				handle := s.fetch("k")
				time.Sleep(time.Second)
				s.report(handle, `,"beat":""`, 200, `"run"`, `"lease_ms":110000`)
				time.Sleep(4 * time.Second)
				s.report(handle, "", 200, `"cancel"`)
				s.worker(worker.Config{}, s.takes(0))
				s.order("next", order{Args: "next"})
				time.Sleep(time.Minute)
				s.wantCalls(0)
				if returns {
					s.report(handle, `,"error":{"message":"stopped"}`, 200, `"done"`)
					s.want(time.Second, "next", "ok next")
					return
				}
				time.Sleep(46 * time.Second)
				s.wantCalls(0)
				s.want(40*time.Second, "next", "ok next")
			})
		})
	}
}
