package applications

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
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

// mailshot is one batch, whose items are the numbers of their tenants. Its result counts the items that have succeeded.
type mailshot struct {
	send  job
	pace  workflow.Pace
	items []int
	work  []taskWork // by tenant

	t *testing.T
	c *testcluster.Cluster
}

var (
	mailshotFlow = workflow.Workflow[bool, int]{Service: "jobs", Name: "mailshot"}
	byItem       = typed.GroupOf(func(_ string, item int) string { return fmt.Sprint(item) })
)

// itemsOfTenants returns so many items of each tenant, one tenant after the other.
func itemsOfTenants(counts ...int) (items []int) {
	for tenant, n := range counts {
		items = append(items, slices.Repeat([]int{tenant}, n)...)
	}
	return items
}

func (m *mailshot) services() []ringcore.Service {
	send := m.send
	send.Service = "jobs"
	send.Name = "send"
	onSend := func(ctx context.Context, run typed.Run, tenant int) (string, error) { return m.work[tenant](ctx, run) }
	onFlow := func(w *workflow.Run, _ bool) (sent int, _ error) {
		outcomes, err := workflow.Each(w, send, m.items, m.pace)
		for _, o := range outcomes {
			if o.Err == nil {
				sent++
			}
		}
		return sent, err
	}
	return []ringcore.Service{workflow.Service("jobs", mailshotFlow.By(onFlow), send.By(onSend), asRelease6.By(onAsRelease6))}
}

// asRelease6 drops the fields of a batch that release 6 does not know, and reports whether that would wake the batch.
var asRelease6 = typed.Command[struct{}, bool]{Service: "jobs", Name: "as-release-6"}

func onAsRelease6(tx *ringcore.Tx, _ struct{}) (wakes bool, _ error) {
	values := tx.Map("workflow.values")
	key := []byte("\x00\x00\x00\x00b")
	stored, found := values.Get(key)
	if !found {
		return false, errors.New("the first step is no batch")
	}
	wakes = strings.Contains(string(stored), `"waking":`)
	values.Put(key, regexp.MustCompile(`,"(grouped|untried)":\w+`).ReplaceAll(stored, nil))
	return wakes, nil
}

func (m *mailshot) run(t *testing.T, story func(*testing.T)) {
	t.Helper()
	testcluster.Simulate(t, 1, node.Config{Partitions: 8, Replicas: 1, Services: m.services()}, func(t *testing.T, c *testcluster.Cluster) {
		m.t = t
		m.c = c
		c.Must(mailshotFlow.Start(t.Context(), c.Node(0), "all", true))
		story(t)
	})
}

func (m *mailshot) wantSucceeded(within time.Duration, items int) (b *workflow.BatchStatus) {
	m.t.Helper()
	began := time.Now()
	testcluster.Within(m.t, within, "the items", func() error {
		status, err := mailshotFlow.Status().Do(m.t.Context(), m.c.Node(0), "all", struct{}{})
		if err != nil {
			return err
		}
		b = status.Steps[0].Batch
		if b.Succeeded != items {
			return fmt.Errorf("%+v, want %d", *b, items)
		}
		return nil
	})
	m.t.Logf("%+v after %v", *b, time.Since(began))
	return b
}

func (m *mailshot) wake() {
	_, err := typed.Command[struct{}, struct{ Woken int }]{Service: "jobs", Name: "workflow.wake"}.Do(m.t.Context(), m.c.Node(0), "all", struct{}{})
	m.c.Must(err)
}

func (m *mailshot) result() (int, error) {
	ctx, cancel := context.WithTimeout(m.t.Context(), 2*time.Minute)
	defer cancel()
	return mailshotFlow.Result(ctx, m.c.Node(0), "all")
}

func (m *mailshot) wantResult(want int) {
	m.t.Helper()
	if sent, err := m.result(); sent != want || err != nil {
		m.t.Errorf("%d items have succeeded, want %d: %v", sent, want, err)
	}
}

func TestTenantWithMoreItemsThanPlacesDelaysNoOther(t *testing.T) {
	for _, limit := range []typed.Limit{{AtOnce: 5}, {PerSecond: 1}} {
		dead := testenv.Count(t, 1100)
		m := mailshot{
			send:  job{Limit: limit, LimitPer: byItem, Timeout: time.Minute, Retry: forever},
			items: itemsOfTenants(dead, 1), work: []taskWork{taskWaits, taskReturns("ok", nil)},
		}
		m.run(t, func(t *testing.T) {
			if b := m.wantSucceeded(10*time.Second, 1); b.Retrying != 0 {
				t.Error("untried items count as retrying")
			}
			operator := m.c.Node(0).Admin().(admin.ServiceOperator)
			view, err := operator.DeferredCalls(t.Context(), "jobs", admin.DeferredQuery{Limit: 100})
			if err != nil || view.Total < dead || len(view.Groups) != 1 || view.Calls[99].WaitsFor == "" {
				t.Errorf("pending: %+v, %v", view, err)
			}
			view, err = operator.DeferredCalls(t.Context(), "jobs", admin.DeferredQuery{Limit: 100, Retrying: true})
			if err != nil || view.Total != 0 {
				t.Errorf("retrying: %+v, %v", view, err)
			}
			m.c.Must(mailshotFlow.Cancel(t.Context(), m.c.Node(0), "all"))
			if _, err := m.result(); !errors.Is(err, workflow.ErrCanceled) {
				t.Errorf("after a cancel: %v", err)
			}
		})
	}
}

func TestTenantsQueuedItemsRunOnce(t *testing.T) {
	deploy := func(groups typed.Grouping[int]) func(*mailshot) {
		return func(m *mailshot) {
			m.send.LimitPer = groups
			m.c.Must(m.c.Node(0).Admin().Drain(m.t.Context(), true))
			m.c.Restart(m.c.Node(0), func(spec *testcluster.Spec) { spec.Services = m.services() })
		}
	}
	for name, event := range map[string]func(*mailshot){
		"other groups": deploy(byTenant),
		"no groups":    deploy(typed.Grouping[int]{}),
		"panics":       deploy(typed.GroupOf(func(string, int) string { panic("no tenant") })),
		"wake":         (*mailshot).wake,
	} {
		t.Run(name, func(t *testing.T) {
			var provider meter
			work := provider.takes(100 * time.Millisecond)
			m := mailshot{send: job{Limit: typed.Limit{AtOnce: 2}, LimitPer: byItem}, items: itemsOfTenants(20, 20), work: []taskWork{work, work}}
			m.run(t, func(t *testing.T) {
				time.Sleep(350 * time.Millisecond)
				event(&m)
				m.wantResult(40)
				if peak, calls := provider.read(); peak != 4 || len(calls) != 40 {
					t.Errorf("a peak of %d in %d calls", peak, len(calls))
				}
			})
		})
	}
}

func TestTenantsQueuedItemCanBeDropped(t *testing.T) {
	m := mailshot{send: job{Limit: typed.Limit{AtOnce: 1}, LimitPer: byItem}, items: itemsOfTenants(5), work: []taskWork{new(meter).takes(time.Second)}}
	m.run(t, func(t *testing.T) {
		operator := m.c.Node(0).Admin()
		view, err := operator.(admin.ServiceOperator).DeferredCalls(t.Context(), "jobs", admin.DeferredQuery{Limit: 10})
		i := slices.IndexFunc(view.Calls, func(c admin.DeferredCall) bool { return c.Name == "items[2]" })
		if i < 0 {
			t.Fatalf("%+v, %v", view, err)
		}
		_, err = operator.(admin.ServiceBrake).Withdraw(t.Context(), "jobs", admin.WithdrawRequest{IDs: []string{view.Calls[i].ID}}, true)
		m.c.Must(err)
		m.wantResult(4)
	})
}

func TestTenantsQueuedItemsOutlastARollback(t *testing.T) {
	m := mailshot{send: job{Limit: typed.Limit{AtOnce: 1}, LimitPer: byItem}, items: itemsOfTenants(10), work: []taskWork{new(meter).takes(time.Second)}}
	m.run(t, func(t *testing.T) {
		if wakes, err := asRelease6.Do(t.Context(), m.c.Node(0), "all", struct{}{}); !wakes {
			t.Errorf("release 6 would leave the items queued: %v", err)
		}
		if b := m.wantSucceeded(time.Minute, 2); b.Retrying != 0 {
			t.Error("untried items count as retrying")
		}
		m.wantResult(10)
	})
}

func TestTenantsQueueGoesOnAfterItsRunningItemsAreDropped(t *testing.T) {
	m := mailshot{send: job{Limit: typed.Limit{AtOnce: 1}, LimitPer: byTenant}, items: itemsOfTenants(2, 5), work: []taskWork{taskWaits, taskReturns("ok", nil)}}
	m.run(t, func(t *testing.T) {
		time.Sleep(time.Second)
		_, err := m.c.Node(0).Admin().(admin.ServiceBrake).Withdraw(t.Context(), "jobs", admin.WithdrawRequest{All: true, Method: "send"}, true)
		m.c.Must(err)
		m.wantResult(5)
	})
}

func TestTenantsItemsAllEndAmongFailuresAndWakes(t *testing.T) {
	r := testenv.Rand(t)
	var calls atomic.Int64
	flaky := func(context.Context, typed.Run) (string, error) {
		n := calls.Add(1)
		time.Sleep(time.Duration(n%7) * 20 * time.Millisecond)
		return "ok", []error{nil, errTaskDown, nil, typed.RetryAfter(errTaskDown, 50*time.Millisecond), nil}[n%5]
	}
	m := mailshot{
		send: job{Limit: typed.Limit{AtOnce: 1 + r.IntN(3)}, LimitPer: byItem, Retry: typed.Retry{For: typed.Forever, MaxPause: 200 * time.Millisecond}},
		pace: workflow.Pace{AtOnce: r.IntN(8), PerSecond: float64(r.IntN(2) * 30)}, work: []taskWork{flaky, flaky, flaky},
	}
	for range 60 {
		m.items = append(m.items, r.IntN(3))
	}
	m.run(t, func(*testing.T) {
		for range r.IntN(4) {
			time.Sleep(200 * time.Millisecond)
			m.wake()
		}
		m.wantResult(60)
	})
}

func TestSlowGroupFunctionStopsNoBatch(t *testing.T) {
	slow := typed.GroupOf(func(_ string, item int) string {
		time.Sleep(time.Duration(item) * 4 * time.Second)
		return "a"
	})
	work := new(meter).takes(3 * time.Second)
	m := mailshot{send: job{Limit: typed.Limit{AtOnce: 5}, LimitPer: slow}, items: itemsOfTenants(1, 4), work: []taskWork{work, work}}
	m.run(t, func(*testing.T) { m.wantResult(5) })
}

func TestOnlyTenantOfABatchGetsAllPlaces(t *testing.T) {
	var provider meter
	m := mailshot{
		send: job{Limit: typed.Limit{AtOnce: 50}, LimitPer: byItem}, pace: workflow.Pace{AtOnce: 8},
		items: itemsOfTenants(40), work: []taskWork{provider.takes(time.Second)},
	}
	m.run(t, func(t *testing.T) {
		m.wantResult(40)
		provider.wantPeak(t, "alone", 8)
	})
}

func TestTenantsBadItemsAlternateWithItsOthers(t *testing.T) {
	m := mailshot{
		send:  job{Limit: typed.Limit{AtOnce: 1}, LimitPer: byTenant, Timeout: time.Second, Retry: typed.Retry{For: typed.Forever, MaxPause: time.Second}},
		items: itemsOfTenants(5, 10), work: []taskWork{taskWaits, taskReturns("ok", nil)},
	}
	m.run(t, func(*testing.T) { m.wantSucceeded(time.Minute, 10) })
}

func TestDeadTenantLeavesRoomInTheBacklog(t *testing.T) {
	testenv.Slow(t)
	hook := typed.Task[[]string, string]{
		Service: "jobs", Name: "hook", Limit: typed.Limit{AtOnce: 1},
		LimitPer: typed.GroupOf(func(_ string, event []string) string { return event[0] }),
	}
	onHook := func(ctx context.Context, run typed.Run, _ []string) (string, error) { return taskWaits(ctx, run) }
	s := new(taskShop)
	cfg := node.Config{Partitions: 8, Replicas: 1, Services: []ringcore.Service{s.service(hook.By(onHook))}}
	testcluster.Simulate(t, 1, cfg, func(t *testing.T, c *testcluster.Cluster) {
		s.t = t
		s.c = c
		post := func(tenant string) error {
			return s.try("k", func(tx *ringcore.Tx) error { return hook.Start(tx, []string{tenant, strings.Repeat("x", 500<<10)}) })
		}
		var refused error
		for i := 0; i < 200 && refused == nil; i++ {
			refused = post("dead")
		}
		c.Must(post("healthy"))
		s.wantStart(time.Second, "k", taskBare)
		c.WantError(refused, `"dead"`, "service pending")
	})
}
