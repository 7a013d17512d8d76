package applications

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/services/permits"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

type job = typed.Task[int, string]

// byTenant groups keys of the form "tenant/number".
var byTenant = typed.GroupOf(func(key string, _ int) string {
	tenant, _, _ := strings.Cut(key, "/")
	return tenant
})

// meter is another system that counts its calls.
type meter struct {
	mu            sync.Mutex
	running, peak int
	calls         []time.Time
}

func (m *meter) count(change int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.running += change
	m.peak = max(m.peak, m.running)
	if change > 0 {
		m.calls = append(m.calls, time.Now())
	}
}

func (m *meter) takes(d time.Duration) taskWork {
	return func(ctx context.Context, _ typed.Run) (string, error) {
		m.count(1)
		defer m.count(-1)
		system.Sleep(ctx, d)
		return "ok", ctx.Err()
	}
}

// read returns the peak and the calls since the last reading.
func (m *meter) read() (peak int, calls []time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	peak, calls = m.peak, m.calls
	m.peak = m.running
	m.calls = nil
	return peak, calls
}

func (m *meter) wantPeak(t *testing.T, when string, want int) {
	t.Helper()
	peak, calls := m.read()
	t.Logf("%s: a peak of %d in %d calls, at most %v apart", when, peak, len(calls), longestGap(calls))
	if peak != want || len(calls) == 0 {
		t.Errorf("%s: a peak of %d in %d calls, want %d", when, peak, len(calls), want)
	}
}

func longestGap(calls []time.Time) (gap time.Duration) {
	for i := 1; i < len(calls); i++ {
		gap = max(gap, calls[i].Sub(calls[i-1]))
	}
	return gap
}

// spread starts count tasks of a tenant, on 20 keys.
func (s *taskShop) spread(tenant string, task job, count int, work taskWork) {
	s.t.Helper()
	for i := range 20 {
		s.flood(fmt.Sprint(tenant, "/", i), task, count/20, work)
	}
}

// keeper returns the node that keeps the permits, while tasks wait.
func (s *taskShop) keeper() (keeper *node.Node) {
	s.t.Helper()
	testcluster.Eventually(s.t, "a keeper", func() error {
		keepers := slices.DeleteFunc(slices.Clone(s.c.Nodes()), func(n *node.Node) bool { return len(n.Parts().Permits.Backlogs("jobs", 1)) == 0 })
		if len(keepers) != 1 {
			return fmt.Errorf("there are %d", len(keepers))
		}
		keeper = keepers[0]
		return nil
	})
	return keeper
}

func TestLimitHoldsThroughADeployAJoinAndAResize(t *testing.T) {
	declaredStory(t, 3, node.Config{}, job{Limit: typed.Limit{AtOnce: 3}}, func(t *testing.T, s *taskShop, call job) {
		var m meter
		s.spread("a", call, 400, m.takes(1300*time.Millisecond))
		check := func(when string) {
			time.Sleep(3 * time.Second)
			m.wantPeak(t, when, 3)
		}
		for _, n := range s.c.Nodes() {
			s.c.Must(n.Admin().Drain(t.Context(), true))
			s.c.Restart(n)
			check("a deploy")
		}
		s.c.Join()
		s.c.Settle()
		check("a join")
		s.c.Resize(16)
		check("a resize")
		s.c.Leave(s.keeper())
		check("the keeper's leave")
	})
}

func TestLimitOutlastsLostNodes(t *testing.T) {
	testenv.Slow(t)
	faults := map[string]func(s *taskShop, keeper, other *node.Node){
		"keeper killed":   func(s *taskShop, keeper, _ *node.Node) { s.c.Kill(keeper) },
		"other killed":    func(s *taskShop, _, other *node.Node) { s.c.Kill(other) },
		"keeper isolated": func(s *taskShop, keeper, _ *node.Node) { s.c.Isolate(keeper) },
		"other isolated":  func(s *taskShop, _, other *node.Node) { s.c.Isolate(other) },
	}
	for name, fault := range faults {
		t.Run(name, func(t *testing.T) {
			declaredStory(t, 3, node.Config{}, job{Limit: typed.Limit{AtOnce: 3}}, func(t *testing.T, s *taskShop, call job) {
				var m meter
				s.spread("a", call, 200, m.takes(700*time.Millisecond))
				time.Sleep(2 * time.Second)
				keeper := s.keeper()
				fault(s, keeper, s.c.Others(keeper)[0])
				time.Sleep(15 * time.Second)
				peak, calls := m.read()
				t.Logf("the fault: a peak of %d, calls at most %v apart", peak, longestGap(calls))
				time.Sleep(2 * time.Second)
				m.wantPeak(t, "after the fault", 3)
				s.c.Heal()
				time.Sleep(5 * time.Second)
				m.wantPeak(t, "healed", 3)
			})
		})
	}
}

func TestPermitsPassABrokenLink(t *testing.T) {
	testenv.Slow(t)
	for _, cut := range []func(c *testcluster.Cluster, keeper, other *node.Node){
		(*testcluster.Cluster).Cut, (*testcluster.Cluster).CutOneWay,
		func(c *testcluster.Cluster, keeper, other *node.Node) { c.CutOneWay(other, keeper) },
	} {
		declaredStory(t, 3, node.Config{}, job{Limit: typed.Limit{AtOnce: 3}}, func(t *testing.T, s *taskShop, call job) {
			var m meter
			s.spread("a", call, 60, m.takes(500*time.Millisecond))
			keeper := s.keeper()
			cut(s.c, keeper, s.c.Others(keeper)[0])
			time.Sleep(25 * time.Second)
			if peak, calls := m.read(); peak != 3 || len(calls) < 60 {
				t.Errorf("a peak of %d in %d calls", peak, len(calls))
			}
		})
	}
}

func TestRateIsUsedAndNotExceeded(t *testing.T) {
	declaredStory(t, 5, node.Config{}, job{Limit: typed.Limit{PerSecond: 100}}, func(t *testing.T, s *taskShop, call job) {
		var m meter
		s.spread("a", call, 1100, m.takes(50*time.Millisecond))
		time.Sleep(4 * time.Second) // the lead of a new cluster moves up to twice, and each new keeper waits for a second
		m.read()
		time.Sleep(5 * time.Second)
		_, calls := m.read()
		rate := float64(len(calls)) / 5
		t.Logf("%v a second", rate)
		if rate < 95 || rate > 100 {
			t.Errorf("%v tries a second", rate)
		}
	})
}

func TestSlowRateOutlastsADeployAndCancels(t *testing.T) {
	declaredStory(t, 3, node.Config{}, job{Limit: typed.Limit{PerSecond: 1.0 / 60}, Timeout: time.Second}, func(t *testing.T, s *taskShop, call job) {
		var m meter
		s.wantStart(time.Second, "first", call)
		s.spread("purged", call, 200, m.takes(0))
		s.spread("a", call, 20, m.takes(0))
		for _, n := range s.c.Nodes() {
			s.c.Restart(n)
			time.Sleep(3 * time.Second)
		}
		for i := range 20 {
			s.do(fmt.Sprint("purged/", i), taskPurge)
		}
		time.Sleep(10 * time.Second) // the lead settles: a new keeper would not give its predecessor's unused slot out again
		s.c.Skip(10 * time.Minute)
		if _, calls := m.read(); len(calls) != 10 {
			t.Errorf("%d tries in ten minutes", len(calls))
		}
	})
}

func TestDeadTenantDelaysNoOther(t *testing.T) {
	hook := job{Limit: typed.Limit{AtOnce: 5}, LimitPer: byTenant, Timeout: 2 * time.Second, Retry: forever}
	declaredStory(t, 3, node.Config{}, hook, func(t *testing.T, s *taskShop, hook job) {
		var m meter
		for i := range testenv.Count(t, 5000) / 5000 { // more than a step reads
			s.flood(fmt.Sprint("dead/", i), hook, 5000, m.takes(time.Hour))
		}
		for i := range 20 {
			s.wantStart(time.Second, fmt.Sprint("healthy/", i), hook)
			time.Sleep(300 * time.Millisecond)
		}
		m.wantPeak(t, "the dead tenant", 5)
	})
}

func TestRetryAfterPausesItsGroup(t *testing.T) {
	declaredStory(t, 3, node.Config{}, job{Limit: typed.Limit{AtOnce: 3}, Retry: forever}, func(t *testing.T, s *taskShop, call job) {
		const runs = 400
		var mu sync.Mutex
		var calls int
		var done sync.WaitGroup
		served := make(map[int64]int) // by second
		done.Add(runs)
		s.spread("a", call, runs, func(context.Context, typed.Run) (string, error) {
			time.Sleep(20 * time.Millisecond)
			mu.Lock()
			defer mu.Unlock()
			calls++
			if served[time.Now().Unix()] == 10 {
				return "", typed.RetryAfter(errTaskDown, time.Second)
			}
			served[time.Now().Unix()]++
			done.Done()
			return "ok", nil
		})
		began := time.Now()
		done.Wait()
		t.Logf("%d calls in %v", calls, time.Since(began))
		if calls > runs*3/2 || time.Since(began) > time.Minute {
			t.Errorf("%d runs have made %d calls in %v", runs, calls, time.Since(began))
		}
	})
}

func TestPoisonTaskPausesItsGroupOnce(t *testing.T) {
	declaredStory(t, 1, node.Config{}, job{Limit: typed.Limit{AtOnce: 1}, LimitPer: byTenant, Retry: forever}, func(_ *testing.T, s *taskShop, call job) {
		s.start("a/poison", call, taskReturns("", typed.RetryAfter(errTaskDown, time.Hour)))
		s.c.Skip(time.Minute)
		s.ask("a/1", call, taskReturns("ok", nil))
		s.ask("a/canceled", call.Named("n"), taskReturns("ok", nil))
		s.wantStart(time.Second, "b/1", call)
		s.c.Skip(50 * time.Minute)
		s.cancel("a/canceled")
		s.want(time.Second, "a/canceled", "tag is canceled")
		s.want(time.Second, "a/1", "")
		s.c.Skip(20 * time.Minute)
		s.want(time.Second, "a/1", "tag ok")
		s.wantStart(time.Second, "a/2", call)
	})
}

func TestGroupFunctionThatFailsStopsNoTask(t *testing.T) {
	var release chan struct{}
	faulty := typed.GroupOf(func(key string, _ int) string {
		switch key {
		case "panics":
			panic("no tenant")
		case "hangs":
			<-release
		}
		return strings.Repeat("\xff", 1<<20) + key
	})
	declaredStory(t, 3, node.Config{}, job{Limit: typed.Limit{AtOnce: 1}, LimitPer: faulty}, func(_ *testing.T, s *taskShop, call job) {
		release = make(chan struct{})
		defer close(release)
		s.start("busy", call, taskWaits)
		for i := range 8 {
			s.wantStart(time.Second, fmt.Sprint(i), call)
		}
		s.wantStart(time.Second, "panics", call)
		s.ask("hangs", call, taskReturns("ok", nil))
		s.wantStart(time.Second, "hangs", taskBare)
		s.want(4*time.Second, "hangs", "tag ok")
		s.c.WantError(errors.New(fmt.Sprint(s.c.Warnings())), "LimitPer of the task call", "no tenant")
	})
}

func TestLimitHoldsForEachNodeUntilAllCanShareIt(t *testing.T) {
	held := node.Config{Hold: map[string]int{permits.Capability: 0}}
	declaredStory(t, 3, held, job{Limit: typed.Limit{AtOnce: 2}}, func(t *testing.T, s *taskShop, call job) {
		var m meter
		s.spread("a", call, 400, m.takes(time.Second))
		time.Sleep(2 * time.Second)
		m.wantPeak(t, "held", 6)
		s.c.WantError(errors.New(fmt.Sprint(s.c.Warnings())), "for each node", permits.Capability)
		for _, n := range s.c.Nodes() {
			s.c.Restart(n, func(spec *testcluster.Spec) { spec.Hold = nil })
		}
		time.Sleep(10 * time.Second)
		m.read()
		time.Sleep(3 * time.Second)
		m.wantPeak(t, "upgraded", 2)
	})
}

func TestStepsAndItemsShareALimitAndWakeLiftsItsPause(t *testing.T) {
	var m meter
	var refusals sync.Map
	send := job{Service: "jobs", Name: "send", Limit: typed.Limit{AtOnce: 2}, LimitPer: byTenant, Timeout: time.Second, Retry: typed.Retry{Tries: 1}}
	onSend := func(ctx context.Context, run typed.Run, _ int) (string, error) {
		_, refused := refusals.LoadOrStore(run.Key, true)
		if strings.HasSuffix(run.Key, "refused") && !refused {
			return "", typed.RetryAfter(errTaskDown, time.Hour)
		}
		return m.takes(300*time.Millisecond)(ctx, run)
	}
	flow := workflow.Workflow[int, string]{Service: "jobs", Name: "flow"}
	onFlow := func(w *workflow.Run, items int) (string, error) {
		if items == 0 {
			return workflow.Do(w, send, 0).Wait()
		}
		outcomes, err := workflow.Each(w, send, make([]int, items), workflow.Pace{AtOnce: items})
		for _, o := range outcomes {
			err = errors.Join(err, o.Err)
		}
		return "ok", err
	}
	cfg := node.Config{Partitions: 8, Services: []ringcore.Service{workflow.Service("jobs", flow.By(onFlow), send.By(onSend))}}
	testcluster.Simulate(t, 3, cfg, func(t *testing.T, c *testcluster.Cluster) {
		runs := map[string]int{"/step": 0, "/other step": 0, "/batch": 12}
		wakes := map[string]string{"a": "/step", "b": "/batch"}
		for tenant := range wakes {
			c.Must(flow.Start(t.Context(), c.Node(0), tenant+"/refused", 0))
			time.Sleep(time.Second)
			for key, items := range runs {
				c.Must(flow.Start(t.Context(), c.Node(0), tenant+key, items))
			}
		}
		for _, n := range c.Nodes() {
			c.Restart(n)
			time.Sleep(3 * time.Second)
		}
		for _, tenant := range []string{"a", "b"} {
			if _, calls := m.read(); len(calls) > 0 {
				t.Fatalf("%d calls during the pause", len(calls))
			}
			reply, err := typed.Command[struct{}, struct{ Woken int }]{Service: "jobs", Name: "workflow.wake"}.Do(t.Context(), c.Node(0), tenant+wakes[tenant], struct{}{})
			if err != nil || reply.Woken == 0 {
				t.Fatalf("wake: %+v, %v", reply, err)
			}
			for key := range runs {
				_, err := flow.Result(t.Context(), c.Node(0), tenant+key)
				c.Must(err)
			}
			m.wantPeak(t, "woken", 2)
		}
	})
}

func TestLimitsOutOfRangeAreRefused(t *testing.T) {
	for task, field := range map[job]string{
		{Limit: typed.Limit{AtOnce: -1}}:             "Limit.AtOnce",
		{Limit: typed.Limit{PerSecond: 1.0 / 61}}:    "one a minute",
		{Limit: typed.Limit{PerSecond: -1}}:          "Limit.PerSecond",
		{Limit: typed.Limit{PerSecond: math.NaN()}}:  "Limit.PerSecond",
		{Limit: typed.Limit{PerSecond: math.Inf(1)}}: "Limit.PerSecond",
		{LimitPer: byTenant}:                         "without a Limit",
	} {
		if err := testcluster.Mentions(typed.Methods{task.By(nil)}.CheckMethods(), field); err != nil {
			t.Error(err)
		}
	}
}
