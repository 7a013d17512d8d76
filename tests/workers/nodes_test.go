package workers

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/services/work"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/worker"
)

// until returns a function that returns its arguments when release is closed.
func (s *shop) until(release <-chan none) jobFunc {
	return func(ctx context.Context, run typed.Run, args string) (string, error) {
		defer s.enter(run)()
		select {
		case <-release:
			return args, nil
		case <-ctx.Done():
			s.Logf("the function of %s is cancelled: %v", run.Key, context.Cause(ctx))
			return "", context.Cause(ctx)
		}
	}
}

func TestLongTriesRunOnceWhateverHappensToTheNodes(t *testing.T) {
	events := map[string]func(s *shop){
		"deploy": func(s *shop) {
			for _, n := range s.Nodes() {
				s.Restart(n)
			}
		},
		"power failure of each": func(s *shop) {
			for _, n := range s.Nodes() {
				s.Kill(n)
				time.Sleep(25 * time.Second)
				s.Restart(n)
				s.Settle()
			}
		},
		"power failure of all": func(s *shop) {
			nodes := s.Nodes()
			for _, n := range nodes {
				s.Kill(n)
			}
			s.Recover(nodes...)
		},
		"isolation": func(s *shop) {
			s.Isolate(s.LeaderOf(service, "", "k0"))
			time.Sleep(time.Minute)
			s.Heal()
		},
		"move": func(s *shop) {
			s.Join()
			s.Settle()
			s.Leave(s.Node(0))
		},
		"resize": func(s *shop) { s.Resize(16) },
	}
	for name, event := range events {
		t.Run(name, func(t *testing.T) {
			story(t, 3, job{Timeout: time.Hour}, func(s *shop) {
				release := make(chan none)
				s.worker(worker.Config{}, s.until(release))
				keys := s.start("k", 8)
				s.awaitRunning(8)
				event(s)
				time.Sleep(work.LossTime + 5*time.Second)
				close(release)
				s.wantDone(10*time.Second, keys)
				s.wantCalls(8)
			})
		})
	}
}

// The worker knows only n1. Through a broken link n2 goes on leading, since n3 reaches both. Through a one-way link it often does.
func TestWorkerServesALeaderThatItsNodeCannotReach(t *testing.T) {
	for name, cut := range map[string]func(s *shop, n1, n2 *node.Node){
		"broken link":   func(s *shop, n1, n2 *node.Node) { s.Cut(n1, n2) },
		"one way, to":   func(s *shop, n1, n2 *node.Node) { s.CutOneWay(n1, n2) },
		"one way, from": func(s *shop, n1, n2 *node.Node) { s.CutOneWay(n2, n1) },
	} {
		t.Run(name, func(t *testing.T) {
			story(t, 3, job{Timeout: time.Hour}, func(s *shop) {
				n1, n2 := s.Node(0), s.Node(1)
				release := make(chan none)
				s.worker(worker.Config{Endpoints: []string{"http://" + n1.Info().HTTPAddr}, Slots: 64}, s.until(release))
				keys := s.start("before", 24)
				s.awaitRunning(24)

				cut(s, n1, n2)
				time.Sleep(work.LossTime + 5*time.Second)
				keys = append(keys, s.start("during", 24)...)
				isLedByN2 := func(key string) bool { return s.LeaderOf(service, "", key) == n2 }
				if name == "broken link" && !slices.ContainsFunc(keys[24:], isLedByN2) {
					s.t.Fatal("n2 leads none of the keys")
				}
				close(release)
				s.wantDone(5*time.Second, keys)
				s.wantCalls(48)
			})
		})
	}
}

func TestResultWaitsForNodesThatAreDown(t *testing.T) {
	story(t, 3, job{AtMostOnce: true}, func(s *shop) {
		s.worker(worker.Config{}, s.takes(5*time.Second))
		keys := s.start("k", 4)
		s.awaitRunning(4)
		nodes := s.Nodes()
		for _, n := range nodes {
			s.Kill(n)
		}
		time.Sleep(2 * time.Minute)
		s.Recover(nodes...)
		s.wantDone(time.Minute, keys)
		s.wantCalls(4)
	})
}

func TestCancelReachesAWorkerDuringAChangeOfLeader(t *testing.T) {
	story(t, 3, job{}, func(s *shop) {
		s.worker(worker.Config{}, s.until(nil))
		for _, key := range []string{"before", "after"} {
			s.order(key, order{})
			s.awaitRunning(1)
			leader := s.LeaderOf(service, "", key)
			if key == "before" {
				s.cancel(key)
				s.Kill(leader)
			} else {
				s.Kill(leader)
				s.cancel(key)
			}
			s.want(15*time.Second, key, "failed attempts=1 canceled=true")
			if _, running, _ := s.read(); running > 0 {
				s.t.Fatal("Else has run while the function still did")
			}
			s.Restart(leader)
			s.Settle()
		}
		s.wantCalls(2)
	})
}

func TestTaskMovesToWorkersAndBackUnderLoad(t *testing.T) {
	var onNodes meter
	task := declare(job{Retry: typed.Retry{Tries: 1}})
	local := jobs(task, task.By(onNodes.takes(time.Second)))
	held := func(spec *testcluster.Spec) { spec.Hold = map[string]int{work.Capability: 0} }
	lifted := func(spec *testcluster.Spec) { spec.Hold = nil }
	simulate(t, 3, task, task.By(onNodes.takes(time.Second)), func(s *shop) {
		s.worker(worker.Config{}, s.takes(8*time.Second))
		_, err := start.Do(s.t.Context(), s.caller, "queued", order{Queue: "q"})
		s.WantError(err, work.Capability, "--hold")
		var keys []string
		roll := func(release string, opts ...testcluster.Option) {
			for _, n := range s.Nodes() {
				keys = append(keys, s.start(release+n.Name()+"-", 4)...)
				s.Restart(n, opts...)
			}
		}
		roll("held", testcluster.Services(jobs(task, task.Remote())))
		s.wantCalls(0)
		roll("lifted", lifted)
		s.wantDone(time.Minute, keys)
		roll("back", testcluster.Services(local))
		s.wantDone(time.Minute, keys)
		seen := make(map[string]bool)
		onWorker, _, _ := s.read()
		for _, run := range onWorker {
			if seen[run.Key] {
				s.t.Errorf("%s has run twice on the worker", run.Key)
			}
			seen[run.Key] = true
		}
		here, _, _ := onNodes.read()
		for _, run := range here { // the tries of the first release were interrupted by its restarts
			if seen[run.Key] && strings.HasPrefix(run.Key, "lifted") {
				s.t.Errorf("%s has run on a node and on the worker", run.Key)
			}
		}
		s.wantDone(time.Minute, s.start("last", 4))
		s.wantCalls(len(onWorker))
	}, held)
}
