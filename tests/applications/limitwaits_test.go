package applications

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// deadTenant is a batch of 100 items, of which every fourth belongs to a tenant whose tries fail.
type deadTenant struct {
	pace   workflow.Pace
	onNode int
	fails  taskWork
}

func (d deadTenant) check(t *testing.T) {
	var done atomic.Int64
	send := job{
		Service: "jobs", Name: "send", Timeout: time.Minute, Retry: forever, AtOnce: d.onNode,
		Limit: typed.Limit{AtOnce: 2}, LimitPer: typed.GroupOf(func(_ string, item int) string { return fmt.Sprint(item % 4) }),
	}
	onSend := func(ctx context.Context, run typed.Run, item int) (string, error) {
		if item%4 == 0 {
			return d.fails(ctx, run)
		}
		done.Add(1)
		return "ok", nil
	}
	flow := workflow.Workflow[[]int, string]{Service: "jobs", Name: "flow"}
	onFlow := func(w *workflow.Run, items []int) (string, error) {
		_, err := workflow.Each(w, send, items, d.pace)
		return "ok", err
	}
	items := make([]int, 100)
	for i := range items {
		items[i] = i
	}
	cfg := node.Config{Partitions: 8, Replicas: 1, Services: []ringcore.Service{workflow.Service("jobs", flow.By(onFlow), send.By(onSend))}}
	testcluster.Simulate(t, 1, cfg, func(t *testing.T, c *testcluster.Cluster) {
		c.Must(flow.Start(t.Context(), c.Node(0), "all", items))
		began := time.Now()
		testcluster.Within(t, 50*time.Second, "the healthy tenants' items", func() error {
			if n := done.Load(); n < 75 {
				return fmt.Errorf("%d of 75 are done", n)
			}
			return nil
		})
		t.Logf("done in %v", time.Since(began))
	})
}

func TestDeadTenantInABatchDelaysNoOther(t *testing.T) {
	refuses := func(d time.Duration) taskWork { return taskReturns("", typed.RetryAfter(errTaskDown, d)) }
	for name, d := range map[string]deadTenant{
		"hangs":              {fails: taskWaits},
		"hangs under AtOnce": {fails: taskWaits, onNode: 4},
		"asks for an hour":   {fails: refuses(time.Hour)},
		"asks again, paced":  {fails: refuses(time.Millisecond), pace: workflow.Pace{PerSecond: 10}},
		"hangs, few places":  {fails: taskWaits, pace: workflow.Pace{AtOnce: 2}},
		"paused, few places": {fails: refuses(time.Hour), pace: workflow.Pace{AtOnce: 8, PerSecond: 10}},
	} {
		t.Run(name, d.check)
	}
}

// occupy keeps the partition of a key busy with one command.
func (s *taskShop) occupy(key string, d time.Duration) {
	err := s.try(key, func(*ringcore.Tx) error {
		time.Sleep(d)
		return nil
	})
	s.t.Logf("a command of %v: %v", d, err)
}

func TestStalledPartitionLeavesThePermitsToOthers(t *testing.T) {
	for _, nodes := range []int{1, 3} { // a sole replica stalls before its step, and a leader in it
		const atOnce = 2
		declaredStory(t, nodes, node.Config{}, job{Limit: typed.Limit{AtOnce: atOnce}}, func(t *testing.T, s *taskShop, call job) {
			var m meter
			tasks := 60 * atOnce
			s.spread("a", call, tasks, m.takes(100*time.Millisecond))
			s.occupy("a/0", 4500*time.Millisecond)
			time.Sleep(10 * time.Second)
			peak, calls := m.read()
			t.Logf("a peak of %d in %d calls, at most %v apart", peak, len(calls), longestGap(calls))
			if peak != atOnce || len(calls) != tasks || longestGap(calls) > 2500*time.Millisecond {
				t.Error("the other partitions must go on, within the limit")
			}
		})
	}
}

func TestSecondStallLeavesThePermitsToOthers(t *testing.T) {
	declaredStory(t, 1, node.Config{}, job{Limit: typed.Limit{AtOnce: 1}}, func(t *testing.T, s *taskShop, call job) {
		const stall = 40 * time.Second
		var m meter
		s.flood("a/0", call, 200, m.takes(time.Second))
		s.flood("a/1", call, 400, m.takes(time.Second))
		for range 4 {
			time.Sleep(600 * time.Millisecond) // time for a quick step or two
			// A task is started just before the stall. Otherwise the stalled step would time out, and not count as slow.
			var starter sync.WaitGroup
			work := s.number(m.takes(time.Second))
			starter.Go(func() {
				_ = s.try("a/0", func(tx *ringcore.Tx) error { // its answer may wait for the stall
					time.Sleep(2 * time.Millisecond)
					return call.Start(tx, work)
				})
			})
			time.Sleep(time.Millisecond)
			began := time.Now()
			s.occupy("a/0", stall) // returns at its timeout
			starter.Wait()
			_, _, silence := m.watch(stall - time.Since(began))
			t.Logf("no call for %v", silence)
			if silence > 2*time.Second {
				t.Error("the other partitions must go on")
			}
		}
	})
}

func TestPartitionThatIsAlwaysSlowUsesPermits(t *testing.T) {
	declaredStory(t, 1, node.Config{}, job{Limit: typed.Limit{AtOnce: 1}}, func(t *testing.T, s *taskShop, call job) {
		var m meter
		s.flood("a", call, 100, m.takes(50*time.Millisecond))
		s.occupy("a", 2*time.Second)
		m.read()
		for range 15 {
			s.occupy("a", 2*time.Second)
		}
		m.wantPeak(t, "between slow commands", 1)
	})
}

func TestListingFindsTheGroupsOnlyOfTheTasksThatItShows(t *testing.T) {
	var asked atomic.Int64
	counted := typed.GroupOf(func(key string, _ int) string {
		asked.Add(1)
		return key
	})
	declaredStory(t, 1, node.Config{}, job{Limit: typed.Limit{AtOnce: 1}, LimitPer: counted}, func(t *testing.T, s *taskShop, call job) {
		s.flood("a", call, 200, taskWaits)
		time.Sleep(5 * time.Second)
		asked.Store(0)
		view, err := s.c.Node(0).Admin().(admin.ServiceOperator).DeferredCalls(t.Context(), "jobs", admin.DeferredQuery{Limit: 5})
		s.c.Must(err)
		waiting := 0
		for _, c := range view.Calls {
			if c.WaitsFor == `the limit of 1 at once in the group "a"` {
				waiting++
			}
		}
		if asked.Load() > 5 || view.Total != 200 || waiting < 4 {
			t.Errorf("%d calls of the group function for %+v", asked.Load(), view)
		}
	})
}

func TestDeployAddsChangesAndRemovesALimit(t *testing.T) {
	testenv.Slow(t)
	declaredStory(t, 3, node.Config{}, job{AtOnce: 1}, func(t *testing.T, s *taskShop, call job) {
		var m meter
		s.spread("a", call, 200, m.takes(time.Second))
		s.spread("b", call, 200, m.takes(time.Second))
		deploy := func(next job) {
			next.Service, next.Name = call.Service, call.Name
			for _, n := range s.c.Nodes() {
				s.c.Restart(n, func(spec *testcluster.Spec) { spec.Services = []ringcore.Service{s.service(next.By(s.work))} })
			}
			time.Sleep(8 * time.Second)
			m.read()
			time.Sleep(2 * time.Second)
		}
		deploy(job{Limit: typed.Limit{AtOnce: 1}})
		m.wantPeak(t, "added", 1)
		deploy(job{Limit: typed.Limit{AtOnce: 2}, LimitPer: byTenant})
		m.wantPeak(t, "raised and grouped", 4)
		deploy(job{})
		s.wantCalls(0, 0)
	})
}

func TestTryThatLosesItsLatePermitIsNotInterrupted(t *testing.T) {
	declaredStory(t, 1, node.Config{}, job{Limit: typed.Limit{AtOnce: 1, PerSecond: 10}}, func(t *testing.T, s *taskShop, call job) {
		var m meter
		work := func(ctx context.Context, run typed.Run) (string, error) {
			if run.Interrupted > 0 || run.Attempt != 1 {
				t.Errorf("a first try is told %+v", run)
			}
			return m.takes(7*time.Second)(ctx, run) // longer than an exchange may take
		}
		for i := range 4 {
			s.flood(fmt.Sprint(i), call, 3, work)
		}
		for range 25 { // its permits come too late, and go to the other keys
			s.occupy("0", 3*time.Second)
		}
		time.Sleep(time.Minute)
		if _, calls := m.read(); len(calls) != 12 {
			t.Errorf("%d calls, want 12", len(calls))
		}
	})
}
