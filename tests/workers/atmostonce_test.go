package workers

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/disturbance"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/worker"
	"github.com/ringcore/ringcore/workflow"
)

func TestAtMostOnceRetriesNothing(t *testing.T) {
	inBothPlaces(t, job{AtMostOnce: true, Timeout: 10 * time.Second, Heartbeat: 3 * time.Second}, behaves, func(s *shop) {
		wants := map[string]string{
			"fine": "ok fine 1", "fail once": "failed attempts=1…may=false…no luck", "busy": "failed attempts=1…may=false…later",
			"hang": "failed attempts=1…may=true…Heartbeat", "beat": "failed attempts=1…may=true",
		}
		for args := range wants {
			s.order(args, order{Args: args})
		}
		s.order("asked", order{Args: "hang", Asked: true})
		for args, want := range wants {
			s.want(15*time.Second, args, want)
		}
		s.want(0, "asked", "answer…may=true")
	})
	both := job{Name: "job", AtMostOnce: true, Retry: typed.Retry{Tries: 2}}
	if err := testcluster.Mentions(typed.Methods{both.Remote()}.CheckMethods(), "AtMostOnce", "Retry"); err != nil {
		t.Error(err)
	}
}

func TestAtMostOnceWhenItsNodeIsLost(t *testing.T) {
	var calls meter
	task := declare(job{AtMostOnce: true})
	simulate(t, 3, task, task.By(calls.takes(time.Hour)), func(s *shop) {
		for key, end := range map[string]func(){
			"killed":  func() { s.Kill(s.LeaderOf(service, "", "killed")) },
			"stopped": func() { s.Stop(s.LeaderOf(service, "", "stopped")) },
		} {
			nodes := s.Nodes()
			s.order(key, order{})
			time.Sleep(100 * time.Millisecond)
			end()
			s.want(time.Minute, key, "failed attempts=1 canceled=false may=true")
			s.Recover(nodes...)
			s.Settle()
		}
		if runs, _, _ := calls.read(); len(runs) != 2 {
			s.t.Errorf("the function has run as %+v", runs)
		}
	})
}

func TestAtMostOnceWhenItsWorkerIsLost(t *testing.T) {
	story(t, 3, job{AtMostOnce: true}, func(s *shop) {
		w := s.worker(worker.Config{Grace: time.Second}, s.until(nil))
		for key, end := range map[string]func(){"killed": w.Kill, "stopped": w.Stop} {
			s.order(key, order{})
			s.awaitRunning(1)
			end()
			w.Restart()
			s.want(35*time.Second, key, "failed attempts=1 canceled=false may=true")
		}
		s.wantCalls(2)
	})
}

func TestAtMostOnceUnderRandomFaults(t *testing.T) {
	task := declare(job{AtMostOnce: true, AtOnce: 2})
	var calls meter
	run := func(s *shop) {
		keys := s.start(s.t.Name(), 40)
		disturbance.RandomFaults(s.Cluster, disturbance.Faults, 40*time.Second)
		for _, key := range keys {
			s.want(3*time.Minute, key, "")
		}
		runs, _, _ := calls.read()
		seen := make(map[string]bool)
		for _, run := range runs {
			if seen[run.Key] {
				s.t.Errorf("%s has run twice", run.Key)
			}
			seen[run.Key] = true
		}
	}
	t.Run("node", func(t *testing.T) { simulate(t, 3, task, task.By(calls.takes(4*time.Second)), run) })
	t.Run("worker", func(t *testing.T) {
		story(t, 3, task, func(s *shop) {
			s.worker(worker.Config{}, calls.takes(4*time.Second))
			s.worker(worker.Config{}, calls.takes(4*time.Second))
			run(s)
		})
	})
}

func TestFailedAtMostOnceItemRecommendsNoRetry(t *testing.T) {
	broken := pay.By(func(context.Context, typed.Run, string) (string, error) { return "", errors.New("down") })
	pays := flows(func(w *workflow.Run, items []string) (string, error) {
		return strings.Join(batch(w, pay, items, workflow.Pace{}), " "), nil
	}, broken)
	testcluster.Simulate(t, 1, node.Config{Partitions: 8, Services: pays.Services}, func(t *testing.T, c *testcluster.Cluster) {
		testcluster.Eventually(t, "the start", func() error { return flow.Start(t.Context(), c.Node(0), "k", []string{"a"}) })
		(&shop{Cluster: c, t: t}).wantWarning("ran out of tries", "The task has AtMostOnce")
	})
}
