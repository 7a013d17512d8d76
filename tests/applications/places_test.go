package applications

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/typed"
)

// declaredStory is taskStory with a further task, which it passes to the story under the name "call".
func declaredStory(t *testing.T, nodes int, cfg node.Config, task job, story func(*testing.T, *taskShop, job)) {
	t.Helper()
	task.Service = "jobs"
	task.Name = "call"
	s := new(taskShop)
	cfg.Partitions = 8
	cfg.Replicas = min(nodes, 3)
	cfg.Services = []ringcore.Service{s.service(task.By(s.work))}
	testcluster.Simulate(t, nodes, cfg, func(t *testing.T, c *testcluster.Cluster) {
		s.t = t
		s.c = c
		story(t, s, task)
	})
}

// flood starts count tasks for one key.
func (s *taskShop) flood(key string, task job, count int, work taskWork) {
	s.t.Helper()
	n := s.number(work)
	s.do(key, func(tx *ringcore.Tx) (err error) {
		for i := 0; i < count && err == nil; i++ {
			err = task.Start(tx, n)
		}
		return err
	})
}

// wantStart starts a task, which must begin within a time.
func (s *taskShop) wantStart(within time.Duration, key string, task job) {
	s.t.Helper()
	began := make(chan struct{}, 1)
	asked := time.Now()
	s.start(key, task, func(context.Context, typed.Run) (string, error) {
		system.Wake(began)
		return "ok", nil
	})
	select {
	case <-began:
		s.t.Logf("the task of %s has waited for %v", key, time.Since(asked))
	case <-time.After(within):
		s.t.Fatalf("the task of %s has not begun in %v", key, within)
	}
}

var forever = typed.Retry{For: typed.Forever}

func TestProviderThatHangsDelaysNoOtherTask(t *testing.T) {
	const orders = 720
	outage := testenv.Length(t, 10*time.Second)
	declaredStory(t, 1, node.Config{}, job{Timeout: 30 * time.Second, Retry: forever}, func(_ *testing.T, s *taskShop, charge job) {
		s.c.Limit(time.Hour)
		for order := range orders {
			s.start(fmt.Sprint(order), charge, taskWaits)
			time.Sleep(outage / orders)
		}
		for order := range 8 {
			s.wantStart(time.Second, fmt.Sprint(order), taskBare)
		}
	})
}

func TestTasksThatNeverReturnLeaveRoomForOtherNames(t *testing.T) {
	declaredStory(t, 1, node.Config{HandlerLimit: time.Second}, job{}, func(t *testing.T, s *taskShop, call job) {
		var running atomic.Int64
		s.flood("k", call, 300, func(ctx context.Context, run typed.Run) (string, error) {
			running.Add(1)
			return taskWaits(ctx, run)
		})
		time.Sleep(30 * time.Second)
		if n := running.Load(); n != 256 {
			t.Errorf("%d tasks of one name run", n)
		}
		s.wantStart(time.Second, "k", taskBare)
	})
}

func TestFirstTriesAndRetriesAlternate(t *testing.T) {
	for _, task := range []job{{}, {AtOnce: 4}} {
		task.Timeout = time.Second
		task.Retry = forever
		declaredStory(t, 1, node.Config{}, task, func(_ *testing.T, s *taskShop, call job) {
			failsFirst := func(then taskWork) taskWork {
				return func(ctx context.Context, run typed.Run) (string, error) {
					if run.Attempt == 1 {
						return "", errTaskDown
					}
					return then(ctx, run)
				}
			}
			s.flood("k", call, 200, failsFirst(taskWaits))
			time.Sleep(3 * time.Second)
			s.wantStart(3*time.Second, "k", call)

			s.do("k", taskPurge)
			s.ask("k", call, failsFirst(taskReturns("retried", nil)))
			s.flood("k", call, 200, taskWaits)
			s.want(5*time.Second, "k", "tag retried")
		})
	}
}

func TestTimeoutOutranksTheDefaultTaskLimit(t *testing.T) {
	testenv.Slow(t)
	declaredStory(t, 1, node.Config{}, job{Timeout: 2 * time.Hour}, func(_ *testing.T, s *taskShop, call job) {
		s.c.Limit(time.Hour)
		s.ask("k", call, func(ctx context.Context, run typed.Run) (string, error) {
			system.Sleep(ctx, 31*time.Minute)
			return fmt.Sprint("attempt ", run.Attempt), ctx.Err()
		})
		time.Sleep(31 * time.Minute)
		s.want(time.Second, "k", "tag attempt 1")
	})
}

func TestTaskLimitBelowATimeoutWarnsAtTheStart(t *testing.T) {
	for limit, warns := range map[time.Duration]bool{0: false, -1: false, 30 * time.Minute: true, time.Hour: true, 2 * time.Hour: false} {
		declaredStory(t, 1, node.Config{TaskLimit: limit}, job{Timeout: 2 * time.Hour}, func(t *testing.T, s *taskShop, _ job) {
			if all := fmt.Sprint(s.c.Warnings()); strings.Contains(all, "--task-limit") != warns {
				t.Errorf("with a limit of %v: %s", limit, all)
			}
		})
	}
}
