package applications

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/disturbance"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// endpoint is a tenant of the random program, as its provider sees it.
type endpoint struct {
	meter
	trouble string // empty if it is healthy
	takes   time.Duration
	all     []time.Time // the calls up to the last check
}

func (e *endpoint) serve(ctx context.Context, run typed.Run) (string, error) {
	if e.trouble == "hangs" {
		return e.meter.takes(time.Hour)(ctx, run)
	}
	_, err := e.meter.takes(e.takes)(ctx, run)
	switch {
	case err != nil:
	case e.trouble == "fails":
		err = errTaskDown
	case e.trouble == "pauses":
		err = typed.RetryAfter(errTaskDown, 100*e.takes)
	}
	return "ok", err
}

// limitedProgram is a task with a limit for each tenant. The first tenants start it as tasks, and the others share a batch.
type limitedProgram struct {
	call    job
	pace    workflow.Pace
	tenants [10]endpoint
}

const (
	tenantsWithTasks = 4
	callsOfATenant   = 600 // enough for a healthy one to outlast the program
)

var (
	startCalls = typed.Command[int, bool]{Service: "jobs", Name: "start"}
	batchCalls = workflow.Workflow[bool, bool]{Service: "jobs", Name: "batch"}
)

func drawLimitedProgram(r *rand.Rand) *limitedProgram {
	p := &limitedProgram{call: job{Service: "jobs", Name: "call", LimitPer: byItem, Retry: forever}}
	p.call.Limit = testcluster.Pick(r, []typed.Limit{{AtOnce: 1}, {AtOnce: 2}, {PerSecond: 4}, {AtOnce: 2, PerSecond: 3}})
	p.call.Timeout = testcluster.Between(r, 5*time.Second, time.Minute)
	p.pace = workflow.Pace{AtOnce: 6 + r.IntN(6), PerSecond: float64(r.IntN(2) * 10)}
	for i, trouble := range []string{"", "", "hangs", "pauses", "", "", "hangs", "fails", "pauses", "pauses"} {
		p.tenants[i].trouble = trouble
		p.tenants[i].takes = testcluster.Between(r, 500*time.Millisecond, 1500*time.Millisecond)
	}
	return p
}

func (p *limitedProgram) service() ringcore.Service {
	onStart := func(tx *ringcore.Tx, tenant int) (_ bool, err error) {
		for i := 0; i < callsOfATenant/20 && err == nil; i++ {
			err = p.call.Start(tx, tenant)
		}
		return true, err
	}
	onBatch := func(w *workflow.Run, _ bool) (bool, error) {
		var items []int
		for range callsOfATenant {
			for tenant := tenantsWithTasks; tenant < len(p.tenants); tenant++ {
				items = append(items, tenant)
			}
		}
		_, err := workflow.Each(w, p.call, items, p.pace)
		return true, err
	}
	onCall := func(ctx context.Context, run typed.Run, tenant int) (string, error) {
		return p.tenants[tenant].serve(ctx, run)
	}
	return workflow.Service("jobs", startCalls.By(onStart), batchCalls.By(onBatch), p.call.By(onCall))
}

// checkLimits judges the calls so far.
func (p *limitedProgram) checkLimits(t *testing.T, when string) {
	t.Helper()
	limit := p.call.Limit
	for i := range p.tenants {
		e := &p.tenants[i]
		peak, calls := e.read()
		e.all = append(e.all, calls...)
		if limit.AtOnce > 0 && peak > limit.AtOnce {
			t.Fatalf("%s: tenant %d has had %d calls at once under %+v", when, i, peak, limit)
		}
		// Two nodes may differ a little on when a second begins.
		if most := busiestSecond(e.all); limit.PerSecond > 0 && most > int(limit.PerSecond)+1 {
			t.Fatalf("%s: tenant %d has had %d calls in a second under %+v", when, i, most, limit)
		}
	}
}

// wantProgress waits until each healthy tenant has had another call.
func (p *limitedProgram) wantProgress(t *testing.T, when string) {
	t.Helper()
	const patience = 10 * time.Second
	began := time.Now()
	for i := range p.tenants {
		e := &p.tenants[i]
		p.checkLimits(t, when)
		for e.trouble == "" && (len(e.all) == 0 || e.all[len(e.all)-1].Before(began)) {
			if time.Since(began) > patience {
				t.Fatalf("%s: the healthy tenant %d has had no call for %v under %+v and %+v", when, i, patience, p.call.Limit, p.pace)
			}
			time.Sleep(time.Second)
			p.checkLimits(t, when)
		}
	}
}

func TestRandomFaultsKeepLimitsAndHealthyGroupsGoing(t *testing.T) {
	testenv.Slow(t)
	p := drawLimitedProgram(testenv.NewRand(testenv.Seed(t), "limits"))
	faults := slices.DeleteFunc(disturbance.NodeFaults(), func(f disturbance.Row) bool {
		return f.Reach == disturbance.Disrupts || f.Kind&(disturbance.Crashes|disturbance.Pauses|disturbance.BadLinks) == 0
	})
	cfg := node.Config{Partitions: 8, Services: []ringcore.Service{p.service()}}
	testcluster.Simulate(t, 3, cfg, func(t *testing.T, c *testcluster.Cluster) {
		r := testenv.Rand(t)
		for i := range 20 * tenantsWithTasks {
			_, err := startCalls.Do(t.Context(), c.Node(0), fmt.Sprint(i), i%tenantsWithTasks)
			c.Must(err)
		}
		c.Must(batchCalls.Start(t.Context(), c.Node(0), "all", true))
		shop := taskShop{t: t, c: c}
		for range 2 {
			nodes := c.Nodes()
			victim := testcluster.Pick(r, append([]*node.Node{shop.keeper()}, nodes...))
			fault := testcluster.Pick(r, faults)
			if r.IntN(4) == 0 {
				_ = victim.Admin().Drain(t.Context(), true) // it may time out behind the tries that hang
			}
			disturbance.InjectAt(c, r, fault, disturbance.Victim{Node: victim})
			if r.IntN(3) == 0 {
				time.Sleep(testcluster.Between(r, time.Second, 14*time.Second))
			} else {
				time.Sleep(15 * time.Second)
				p.wantProgress(t, fault.Name)
			}
			c.Recover(nodes...)
			for _, n := range c.Nodes() {
				testcluster.Eventually(t, "the end of the drain", func() error { return n.Admin().Drain(t.Context(), false) })
			}
			time.Sleep(5 * time.Second)
			p.wantProgress(t, "after "+fault.Name)
		}
	})
}

// The random program counts calls at the provider. The simulator must not let a dead process go on with one, or it
// would overlap with the call that the restarted node rightly makes.
func TestPowerFailureEndsTheTriesOfANode(t *testing.T) {
	declaredStory(t, 3, node.Config{}, job{Limit: typed.Limit{AtOnce: 1}}, func(t *testing.T, s *taskShop, call job) {
		var m meter
		s.start("k", call, m.takes(time.Hour))
		time.Sleep(time.Second)
		m.wantPeak(t, "before the failure", 1)
		s.c.Kill(s.c.LeaderOf("jobs", "", "k"))
		time.Sleep(time.Millisecond)
		m.read()
		if running, _ := m.read(); running != 0 {
			t.Errorf("%d calls go on after the failure", running)
		}
	})
}
