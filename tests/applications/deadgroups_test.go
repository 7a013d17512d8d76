package applications

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// newsletter has ten mails for each of 100 domains. Every fifth domain does the given work, and the others take 100 ms.
func newsletter(limit typed.Limit, everyFifth taskWork) *mailshot {
	m := &mailshot{send: job{Limit: limit, LimitPer: byItem, Retry: forever}, pace: workflow.Pace{AtOnce: 20, PerSecond: 100}}
	healthy := new(meter).takes(100 * time.Millisecond)
	for range 20 {
		m.work = append(m.work, everyFifth, healthy, healthy, healthy, healthy)
	}
	for i := range 1000 {
		m.items = append(m.items, i%100)
	}
	return m
}

func TestPausedGroupsStopNoBatch(t *testing.T) {
	var open atomic.Bool
	var refusals atomic.Int64
	m := newsletter(typed.Limit{AtOnce: 2}, func(context.Context, typed.Run) (string, error) {
		if open.Load() {
			return "ok", nil
		}
		refusals.Add(1)
		return "", typed.RetryAfter(errTaskDown, 15*time.Minute)
	})
	m.run(t, func(t *testing.T) {
		m.wantSucceeded(15*time.Second, 800)
		m.c.Skip(10 * time.Minute)
		if n := refusals.Load(); n != 20 {
			t.Errorf("20 paused domains have had %d calls", n)
		}
		open.Store(true)
		m.c.Skip(6 * time.Minute)
		m.wantResult(1000)
	})
}

func TestItemsThatWaitForAPermitStopNoBatch(t *testing.T) {
	t.Run("a slow rate", func(t *testing.T) {
		ok := taskReturns("ok", nil)
		m := mailshot{send: job{Limit: typed.Limit{PerSecond: 1.0 / 60}, LimitPer: byItem}, pace: workflow.Pace{AtOnce: 4}}
		m.items = itemsOfTenants(3, 3, 3, 3, 3, 3, 3, 3)
		m.work = []taskWork{ok, ok, ok, ok, ok, ok, ok, ok}
		m.run(t, func(*testing.T) {
			m.wantSucceeded(20*time.Second, 8)
			m.c.Skip(5 * time.Minute)
			m.wantResult(24)
		})
	})
	t.Run("behind a try that hangs", func(t *testing.T) {
		m := mailshot{send: job{Limit: typed.Limit{AtOnce: 1}, LimitPer: byItem}, pace: workflow.Pace{AtOnce: 8}}
		m.items = itemsOfTenants(5, 5, 5, 5, 5, 5, 5, 20)
		m.work = []taskWork{taskWaits, taskWaits, taskWaits, taskWaits, taskWaits, taskWaits, taskWaits, taskReturns("ok", nil)}
		m.run(t, func(*testing.T) { m.wantSucceeded(20*time.Second, 20) })
	})
}

// webhooks is a service whose tasks have the name of their tenant and a payload. Tenants whose name begins with "dead" fail.
type webhooks struct {
	dead  taskWork
	calls atomic.Int64 // of the other tenants
	hook  typed.Task[[]string, string]
	c     *testcluster.Cluster
}

var (
	postEvent    = typed.Command[[]string, bool]{Service: "hooks", Name: "post"}
	forwardEvent = typed.Command[[]string, bool]{Service: "hooks", Name: "forward"}
)

func (w *webhooks) run(t *testing.T, story func(*testing.T)) {
	w.hook = typed.Task[[]string, string]{
		Service: "hooks", Name: "hook", Limit: typed.Limit{AtOnce: 5},
		LimitPer: typed.GroupOf(func(_ string, event []string) string { return event[0] }),
	}
	service := typed.Service("hooks",
		postEvent.By(func(tx *ringcore.Tx, event []string) (bool, error) { return true, w.hook.Start(tx, event) }),
		forwardEvent.By(func(tx *ringcore.Tx, event []string) (bool, error) { return true, postEvent.Send(tx, event[0], event) }),
		w.hook.By(func(ctx context.Context, run typed.Run, event []string) (string, error) {
			if strings.HasPrefix(event[0], "dead") {
				return w.dead(ctx, run)
			}
			w.calls.Add(1)
			return "ok", nil
		}))
	testcluster.Simulate(t, 1, node.Config{Partitions: 8, Replicas: 1, Services: []ringcore.Service{service}}, func(t *testing.T, c *testcluster.Cluster) {
		w.c = c
		story(t)
	})
}

// keyOf returns the key that takes a tenant's i-th event. Events that are forwarded come from all partitions.
func keyOf(by typed.Command[[]string, bool], tenant string, i int) string {
	if by.Name == forwardEvent.Name {
		return fmt.Sprint("event", i)
	}
	return tenant
}

// flood offers half a MiB for each event, and returns the last refusal.
func (w *webhooks) flood(ctx context.Context, by typed.Command[[]string, bool], events int, tenants ...string) (refusal error) {
	payload := strings.Repeat("x", 512<<10)
	for i := range events {
		if _, err := by.Do(ctx, w.c.Node(0), keyOf(by, "dead", i), []string{tenants[i%len(tenants)], payload}); err != nil {
			refusal = err
		}
		time.Sleep(20 * time.Millisecond)
	}
	return refusal
}

func (w *webhooks) wantOthersServed(t *testing.T, by typed.Command[[]string, bool]) {
	t.Helper()
	refused := 0
	for i := range 80 {
		tenant := fmt.Sprint("tenant", i)
		if _, err := by.Do(t.Context(), w.c.Node(0), keyOf(by, tenant, i), []string{tenant, "hello"}); err != nil {
			refused++
		}
	}
	time.Sleep(time.Second)
	if refused > 0 || w.calls.Load() != 80 {
		t.Errorf("%d of 80 other tenants are refused, and %d are served", refused, w.calls.Load())
	}
}

func TestDeadEndpointGetsNoOtherTenantRefused(t *testing.T) {
	testenv.Slow(t)
	testenv.SlowUnderRace(t)
	t.Run("its events come as messages", func(t *testing.T) {
		w := webhooks{dead: taskWaits}
		w.run(t, func(t *testing.T) {
			w.c.Must(w.flood(t.Context(), forwardEvent, 150, "dead"))
			w.wantOthersServed(t, postEvent)
			if pending := w.c.Pending("hooks"); pending.Tasks != 150 {
				t.Errorf("of 150 events, these are left: %+v", pending)
			}
			w.c.WantError(errors.New(fmt.Sprint(w.c.Warnings())), `group "dead"`, "service pending")
		})
	})
	for name, w := range map[string]*webhooks{
		"it fails at once":     {dead: taskReturns("", errTaskDown)},
		"its tasks are parked": {dead: taskReturns("", typed.Permanent(errTaskDown))},
	} {
		t.Run(name, func(t *testing.T) {
			w.run(t, func(t *testing.T) {
				refusal := w.flood(t.Context(), postEvent, 150, "dead")
				w.wantOthersServed(t, postEvent)
				w.c.WantError(refusal, `group "dead"`)
			})
		})
	}
	t.Run("ten are dead", func(t *testing.T) {
		w := webhooks{dead: taskReturns("", errTaskDown)}
		w.run(t, func(t *testing.T) {
			refusal := w.flood(t.Context(), postEvent, 150, strings.Fields("dead0 dead1 dead2 dead3 dead4 dead5 dead6 dead7 dead8 dead9")...)
			w.wantOthersServed(t, postEvent)
			w.c.WantError(refusal, `group "dead`)
		})
	})
}

func TestDeadEndpointHoldsUpNoMessage(t *testing.T) {
	testenv.Slow(t)
	testenv.SlowUnderRace(t)
	const events = 560 // 280 MiB, which is more than a partition takes of other messages' calls
	w := webhooks{dead: taskWaits}
	w.run(t, func(t *testing.T) {
		w.c.Must(w.flood(t.Context(), forwardEvent, events, "dead"))
		w.wantOthersServed(t, forwardEvent)
		if pending := w.c.Pending("hooks"); pending.Tasks != events || pending.Messages != 0 {
			t.Errorf("of %d events, these are left: %+v", events, pending)
		}
		w.c.WantError(errors.New(fmt.Sprint(w.c.Warnings())), `group "dead"`)
	})
}

func TestHangingTenantUnderARateLeavesPlacesOnItsNode(t *testing.T) {
	hook := job{Limit: typed.Limit{PerSecond: 5000}, LimitPer: byTenant}
	declaredStory(t, 1, node.Config{}, hook, func(t *testing.T, s *taskShop, hook job) {
		var m meter
		s.flood("dead/1", hook, 4200, m.takes(time.Hour))
		time.Sleep(3 * time.Second)
		s.wantStart(time.Second, "healthy/1", hook)
		m.wantPeak(t, "the dead tenant", 4096-512)
	})
}

func TestLoneGroupUnderARateGetsAllOfATasksAtOnce(t *testing.T) {
	hook := job{Limit: typed.Limit{PerSecond: 100}, LimitPer: byTenant, AtOnce: 2}
	declaredStory(t, 1, node.Config{}, hook, func(t *testing.T, s *taskShop, hook job) {
		var m meter
		s.flood("a/1", hook, 10, m.takes(time.Second))
		time.Sleep(3 * time.Second)
		m.wantPeak(t, "a lone tenant", 2)
	})
}

func TestRunsThatHaveBegunGoFirstUnderALimit(t *testing.T) {
	const runs, steps = 300, 3
	var calls, complete, atHalf atomic.Int64
	step := job{Service: "jobs", Name: "step", Limit: typed.Limit{AtOnce: 3}}
	onStep := func(_ context.Context, _ typed.Run, i int) (string, error) {
		time.Sleep(200 * time.Millisecond)
		if i == steps-1 {
			complete.Add(1)
		}
		if calls.Add(1) == runs*steps/2 {
			atHalf.Store(complete.Load())
		}
		return "ok", nil
	}
	flow := workflow.Workflow[int, string]{Service: "jobs", Name: "flow"}
	onFlow := func(w *workflow.Run, _ int) (result string, err error) {
		for i := 0; i < steps && err == nil; i++ {
			result, err = workflow.Do(w, step, i).Wait()
		}
		return result, err
	}
	cfg := node.Config{Partitions: 8, Services: []ringcore.Service{workflow.Service("jobs", flow.By(onFlow), step.By(onStep))}}
	testcluster.Simulate(t, 3, cfg, func(t *testing.T, c *testcluster.Cluster) {
		testcluster.ForEach(t, runs, func(i int) error { return flow.Start(t.Context(), c.Node(0), fmt.Sprint(i), 0) })
		for calls.Load() < runs*steps/2 {
			time.Sleep(time.Second)
		}
		t.Logf("%d of %d runs are complete after half of the calls", atHalf.Load(), runs)
		if atHalf.Load() < 100 {
			t.Error("want 100")
		}
	})
}

func TestRetryForCountsTheWaitForAPermit(t *testing.T) {
	task := job{Limit: typed.Limit{AtOnce: 1}, LimitPer: byTenant, Retry: typed.Retry{For: 5 * time.Second}}
	var tries atomic.Int64
	fails := func(context.Context, typed.Run) (string, error) {
		tries.Add(1)
		return "", errTaskDown
	}
	wantOneTry := func(t *testing.T) {
		t.Helper()
		if n := tries.Swap(0); n != 1 {
			t.Errorf("%d tries, want 1", n)
		}
	}
	wantOneFailure := func(m *mailshot) func(*testing.T) {
		return func(t *testing.T) {
			time.Sleep(7 * time.Second)
			if b := m.wantSucceeded(time.Second, 0); b.Failed != 1 {
				t.Errorf("%+v, want one failure", *b)
			}
		}
	}
	t.Run("a late first try", func(t *testing.T) {
		blocks := new(meter).takes(6 * time.Second)
		declaredStory(t, 1, node.Config{}, task, func(_ *testing.T, s *taskShop, call job) {
			s.start("k", call, blocks)
			s.start("k", call, fails)
			time.Sleep(7 * time.Second)
			s.wantCalls(0, 1)
		})
		wantOneTry(t)
		m := mailshot{send: task, items: itemsOfTenants(1, 1), work: []taskWork{blocks, fails}}
		m.run(t, func(*testing.T) { m.wantResult(1) })
		wantOneTry(t)
	})
	t.Run("a retry that gets no permit", func(t *testing.T) {
		task.Else = taskElse
		declaredStory(t, 1, node.Config{}, task, func(_ *testing.T, s *taskShop, call job) {
			s.start("k", call, fails)
			s.start("k", call, taskWaits)
			s.want(6*time.Second, "k", "failed 1")
		})
		wantOneTry(t)
		task.Else = nil
		for _, places := range []int{0, 2} {
			m := mailshot{send: task, pace: workflow.Pace{AtOnce: places}, items: itemsOfTenants(1, 3), work: []taskWork{fails, taskWaits}}
			m.run(t, wantOneFailure(&m))
			wantOneTry(t)
		}
	})
	t.Run("the For of a batch's call", func(t *testing.T) {
		declared := job{Limit: task.Limit, LimitPer: byTenant}
		m := mailshot{send: declared.With(typed.TaskOptions{Retry: task.Retry}), items: itemsOfTenants(1, 3), work: []taskWork{fails, taskWaits}}
		m.run(t, wantOneFailure(&m))
		wantOneTry(t)
	})
}

func TestRetryForEndsAGroupThatIsAlwaysRefused(t *testing.T) {
	task := job{Limit: typed.Limit{AtOnce: 1}, Retry: typed.Retry{For: time.Hour}}
	declaredStory(t, 1, node.Config{}, task, func(t *testing.T, s *taskShop, call job) {
		s.flood("k", call, 10, taskReturns("", typed.RetryAfter(errTaskDown, 5*time.Minute)))
		s.c.Skip(time.Hour + time.Second)
		time.Sleep(2 * time.Second)
		if pending := s.c.Pending("jobs"); pending.Parked != 10 {
			t.Errorf("after an hour: %+v", pending)
		}
	})
}

func TestItemsWhosePermitsAreSlowToComeGetThem(t *testing.T) {
	slow := new(meter).takes(5 * time.Second)
	m := mailshot{send: job{Limit: typed.Limit{AtOnce: 1}, LimitPer: byItem}, pace: workflow.Pace{AtOnce: 2}}
	m.items = itemsOfTenants(3, 3)
	m.work = []taskWork{slow, slow}
	m.run(t, func(t *testing.T) {
		for i := range 6 { // other runs, on other partitions, compete for the same permits
			m.c.Must(mailshotFlow.Start(t.Context(), m.c.Node(0), fmt.Sprint("rival", i), true))
		}
		time.Sleep(3 * time.Minute)
		for i := range 6 {
			status, err := mailshotFlow.Status().Do(t.Context(), m.c.Node(0), fmt.Sprint("rival", i), struct{}{})
			if err != nil || status.State != workflow.Completed {
				t.Errorf("rival %d: %+v, %v", i, status, err)
			}
		}
	})
}

func TestRetryThatIsLateAfterAnOutageTakesAFreePermit(t *testing.T) {
	task := job{Limit: typed.Limit{AtOnce: 5}, LimitPer: byTenant, Retry: typed.Retry{For: 10 * time.Second}}
	failsOnce := func() taskWork {
		var failed atomic.Bool
		return func(context.Context, typed.Run) (string, error) {
			if failed.Swap(true) {
				return "ok", nil
			}
			return "", errTaskDown
		}
	}
	outage := func(c *testcluster.Cluster) {
		time.Sleep(100 * time.Millisecond)
		n := c.Node(0)
		c.Stop(n)
		time.Sleep(15 * time.Second)
		c.Restart(n)
	}
	t.Run("a task", func(t *testing.T) {
		declaredStory(t, 1, node.Config{}, task, func(_ *testing.T, s *taskShop, call job) {
			s.start("k", call, failsOnce())
			outage(s.c)
			time.Sleep(5 * time.Second)
			s.wantCalls(0, 0)
		})
	})
	t.Run("an item", func(t *testing.T) {
		m := mailshot{send: task, items: itemsOfTenants(1), work: []taskWork{failsOnce()}}
		m.run(t, func(*testing.T) {
			outage(m.c)
			m.wantResult(1)
		})
	})
}

func TestGroupsOfABatchUseTheirSlowRate(t *testing.T) {
	for _, gap := range []time.Duration{2 * time.Second, 5 * time.Second} {
		t.Run(gap.String(), func(t *testing.T) {
			work := new(meter).takes(100 * time.Millisecond)
			m := mailshot{send: job{Limit: typed.Limit{PerSecond: 1 / gap.Seconds()}, LimitPer: byItem}, pace: workflow.Pace{AtOnce: 8}}
			m.items = itemsOfTenants(20, 20, 20, 20)
			m.work = []taskWork{work, work, work, work}
			m.run(t, func(*testing.T) { m.wantSucceeded(23*gap, 80) })
		})
	}
}

func TestGroupOfABatchGoesOnSoonAfterItsPermitIsFree(t *testing.T) {
	for _, blocked := range []time.Duration{8 * time.Second, 21 * time.Second} {
		var began atomic.Bool
		var later meter
		send := job{Service: "jobs", Name: "send", Limit: typed.Limit{AtOnce: 1}, LimitPer: byItem}
		onSend := func(ctx context.Context, run typed.Run, tenant int) (string, error) {
			switch {
			case tenant != 0:
				return taskWaits(ctx, run)
			case began.Swap(true):
				return later.takes(0)(ctx, run)
			}
			return new(meter).takes(blocked)(ctx, run)
		}
		flow := workflow.Workflow[[]int, bool]{Service: "jobs", Name: "flow"}
		onFlow := func(w *workflow.Run, items []int) (bool, error) {
			_, err := workflow.Each(w, send, items, workflow.Pace{AtOnce: 2})
			return true, err
		}
		cfg := node.Config{Partitions: 8, Services: []ringcore.Service{workflow.Service("jobs", flow.By(onFlow), send.By(onSend))}}
		testcluster.Simulate(t, 1, cfg, func(t *testing.T, c *testcluster.Cluster) {
			c.Must(flow.Start(t.Context(), c.Node(0), "takes the permit", []int{0}))
			time.Sleep(100 * time.Millisecond)
			c.Must(flow.Start(t.Context(), c.Node(0), "waits for it", []int{1, 0, 0, 0}))
			time.Sleep(blocked + 3*time.Second)
			if _, calls := later.read(); len(calls) != 3 {
				t.Errorf("%d of 3 items have run, 3 s after a wait of %v", len(calls), blocked)
			}
		})
	}
}
