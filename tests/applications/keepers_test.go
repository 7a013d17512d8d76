package applications

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// setRoundTrip delays the links between some nodes and all others.
func setRoundTrip(c *testcluster.Cluster, trip time.Duration, far ...*node.Node) {
	for _, n := range far {
		for _, other := range c.Others(n) {
			c.SetLink(n, other, sim.Link{Delay: trip / 2})
			c.SetLink(other, n, sim.Link{Delay: trip / 2})
		}
	}
}

// watch returns the peak and the calls of the next d, and the longest time in it without a call.
func (m *meter) watch(d time.Duration) (peak, calls int, silence time.Duration) {
	m.read()
	began := time.Now()
	time.Sleep(d)
	peak, times := m.read()
	return peak, len(times), longestGap(append(append([]time.Time{began}, times...), time.Now()))
}

func TestKeeperWithOneWayLinksIsReplaced(t *testing.T) {
	for name, cut := range map[string]func(c *testcluster.Cluster, keeper, other *node.Node){
		"cannot dial":       (*testcluster.Cluster).CutOneWay,
		"cannot be dialled": func(c *testcluster.Cluster, keeper, other *node.Node) { c.CutOneWay(other, keeper) },
	} {
		t.Run(name, func(t *testing.T) {
			declaredStory(t, 3, node.Config{}, job{Limit: typed.Limit{AtOnce: 3}}, func(t *testing.T, s *taskShop, call job) {
				var m meter
				s.spread("a", call, 600, m.takes(200*time.Millisecond))
				keeper := s.keeper()
				for _, other := range s.c.Others(keeper) {
					cut(s.c, keeper, other)
				}
				peak, _, silence := m.watch(20 * time.Second)
				_, calls, _ := m.watch(5 * time.Second)
				t.Logf("a peak of %d, no call for %v, and then %d in 5 s", peak, silence, calls)
				if peak != 3 || silence > 15*time.Second || calls < 60 {
					t.Error("the task must go on at its full limit")
				}
			})
		})
	}
}

func TestBatchGoesOnWhenItsLeaderCannotDial(t *testing.T) {
	for _, takes := range []time.Duration{time.Second, 8 * time.Second, time.Hour} {
		var calls meter
		m := mailshot{send: job{Limit: typed.Limit{PerSecond: 10}}, pace: workflow.Pace{AtOnce: 2}, items: make([]int, 200)}
		m.work = []taskWork{calls.takes(takes)}
		testcluster.Simulate(t, 3, node.Config{Partitions: 8, Services: m.services()}, func(t *testing.T, c *testcluster.Cluster) {
			c.Must(mailshotFlow.Start(t.Context(), c.Node(0), "all", true))
			time.Sleep(2500 * time.Millisecond)
			leader := c.LeaderOf("jobs", "", "all")
			for _, other := range c.Others(leader) {
				c.CutOneWay(leader, other)
			}
			_, _, silence := calls.watch(20 * time.Second)
			t.Logf("tries of %v: no call for %v", takes, silence)
			if silence > 15*time.Second {
				t.Error("the next leader must start the items again")
			}
		})
	}
}

func TestDrainedKeeperIsReplaced(t *testing.T) {
	declaredStory(t, 3, node.Config{}, job{Limit: typed.Limit{AtOnce: 3}}, func(t *testing.T, s *taskShop, call job) {
		var m meter
		s.spread("a", call, 1000, m.takes(100*time.Millisecond))
		keeper := s.keeper()
		_, before, _ := m.watch(2 * time.Second)
		setRoundTrip(s.c, 800*time.Millisecond, keeper)
		// The sudden delay may break the keeper's connections once.
		testcluster.Eventually(t, "the drain", func() error { return keeper.Admin().Drain(t.Context(), true) })
		peak, after, _ := m.watch(20 * time.Second)
		share := 100 * after / (10 * before)
		t.Logf("a peak of %d, and %d %% of the work", peak, share)
		if peak != 3 || share < 70 {
			t.Error("another node must keep the permits")
		}
	})
}

func TestKeeperThatStopsIsNotWaitedFor(t *testing.T) {
	declaredStory(t, 3, node.Config{}, job{Limit: typed.Limit{AtOnce: 3}}, func(t *testing.T, s *taskShop, call job) {
		var m meter
		s.spread("a", call, 200, m.takes(300*time.Millisecond))
		s.c.Stop(s.keeper())
		if peak, _, silence := m.watch(6 * time.Second); peak != 3 || silence > 2*time.Second {
			t.Errorf("a peak of %d, and no call for %v", peak, silence)
		}
	})
}

func TestCutOffNodeKeepsItsPermitsUntilItsTriesAreInterrupted(t *testing.T) {
	for _, outage := range []time.Duration{8 * time.Second, 20 * time.Second} {
		for _, isKeeper := range []bool{false, true} {
			t.Run(fmt.Sprint(outage, " keeper ", isKeeper), func(t *testing.T) {
				hook := job{Limit: typed.Limit{AtOnce: 1}, LimitPer: byTenant}
				declaredStory(t, 3, node.Config{}, hook, func(t *testing.T, s *taskShop, hook job) {
					tenants := make([]meter, 21)
					for i := range tenants {
						for key := range 4 {
							s.start(fmt.Sprint(i, "/", key), hook, tenants[i].takes(time.Hour))
						}
					}
					victim := s.keeper()
					if !isKeeper {
						victim = s.c.Others(victim)[0]
					}
					s.c.Isolate(victim)
					time.Sleep(outage)
					s.c.Heal()
					time.Sleep(10 * time.Second)
					for i := range tenants {
						peak, _ := tenants[i].read()
						running, _ := tenants[i].read()
						if peak != 1 || running != 1 {
							t.Errorf("tenant %d has had %d tries at once, and has %d", i, peak, running)
						}
					}
				})
			})
		}
	}
}

func TestLimitedTryOutlastsALongRestartOfTheOnlyOtherNode(t *testing.T) {
	for restarted := range 2 {
		declaredStory(t, 2, node.Config{}, job{Limit: typed.Limit{AtOnce: 1}}, func(t *testing.T, s *taskShop, call job) {
			var m meter
			n := s.c.Node(restarted)
			s.c.Must(n.Admin().Drain(t.Context(), true))
			s.start("k", call, m.takes(time.Hour))
			time.Sleep(time.Second)
			s.c.Stop(n)
			time.Sleep(20 * time.Second)
			m.read()
			if running, _ := m.read(); running != 1 {
				t.Errorf("%d tries run", running)
			}
		})
	}
}

func TestFormerNamesShareTheLimit(t *testing.T) {
	declaredStory(t, 3, node.Config{}, job{Limit: typed.Limit{AtOnce: 3}}, func(t *testing.T, s *taskShop, call job) {
		var m meter
		s.spread("a", call, 200, m.takes(time.Second))
		renamed := call
		renamed.Name = "post"
		for _, n := range s.c.Nodes() {
			s.c.Must(n.Admin().Drain(t.Context(), true))
			s.c.Restart(n, testcluster.Services([]ringcore.Service{s.service(renamed.By(s.work).Formerly("call"))}...))
			time.Sleep(8 * time.Second)
			m.wantPeak(t, "a rename", 3)
		}
	})
}

// busiestSecond returns the most calls in any second.
func busiestSecond(calls []time.Time) (most int) {
	first := 0
	for i, at := range calls {
		for at.Sub(calls[first]) >= time.Second {
			first++
		}
		most = max(most, i-first+1)
	}
	return most
}

// wantRate checks all calls, from the first to the last.
func (m *meter) wantRate(t *testing.T, tasks, most int, least float64) {
	t.Helper()
	var all []time.Time
	testcluster.Within(t, 2*time.Minute, "the calls", func() error {
		_, calls := m.read()
		all = append(all, calls...)
		if len(all) < tasks {
			return fmt.Errorf("%d of %d are made", len(all), tasks)
		}
		return nil
	})
	rate := float64(len(all)) / all[len(all)-1].Sub(all[0]).Seconds()
	t.Logf("%d calls in the busiest second, and %.1f on average", busiestSecond(all), rate)
	if busiestSecond(all) > most || rate < least {
		t.Errorf("want at most %d, and at least %v", most, least)
	}
}

func TestRateHoldsOverLongLinks(t *testing.T) {
	declaredStory(t, 3, node.Config{}, job{Limit: typed.Limit{PerSecond: 100}}, func(t *testing.T, s *taskShop, call job) {
		var m meter
		setRoundTrip(s.c, 150*time.Millisecond, s.c.Nodes()...)
		time.Sleep(3 * time.Second)
		s.spread("a", call, 2000, m.takes(50*time.Millisecond))
		m.wantRate(t, 2000, 102, 80)
	})
}

func TestRateHoldsAfterASlowCommit(t *testing.T) {
	for _, stall := range []time.Duration{400 * time.Millisecond, 3 * time.Second} {
		declaredStory(t, 3, node.Config{}, job{Limit: typed.Limit{PerSecond: 100}}, func(t *testing.T, s *taskShop, call job) {
			var m meter
			s.spread("a", call, 1000, m.takes(50*time.Millisecond))
			for i := range 2 {
				s.occupy(fmt.Sprint("a/", i), stall)
			}
			m.wantRate(t, 1000, 102, 80)
		})
	}
}

func TestRateHoldsInABatchWithAPace(t *testing.T) {
	r := []int{0, 0, 1, 0, 2, 2, 0, 1, 0, 0, 0, 3}
	var tenants [4]meter
	var all meter
	m := mailshot{send: job{Limit: typed.Limit{PerSecond: 10}, LimitPer: byItem}}
	m.pace.PerSecond = 20
	for i := range tenants {
		m.work = append(m.work, func(ctx context.Context, run typed.Run) (string, error) {
			all.count(1)
			return tenants[i].takes(0)(ctx, run)
		})
	}
	for range 40 {
		m.items = append(m.items, r...)
	}
	m.run(t, func(t *testing.T) {
		tenants[0].wantRate(t, 280, 10, 7)
		all.wantRate(t, 480, 20, 12)
	})
}

func TestSlowRateGoesOnInABusyPartition(t *testing.T) {
	declaredStory(t, 1, node.Config{}, job{Limit: typed.Limit{PerSecond: 0.1}}, func(t *testing.T, s *taskShop, call job) {
		var m meter
		s.flood("k", call, 20, func(ctx context.Context, run typed.Run) (string, error) {
			if run.Interrupted > 0 {
				t.Error("a first try is told of an interruption")
			}
			return m.takes(0)(ctx, run)
		})
		for range 70 {
			s.occupy("k", 1500*time.Millisecond)
		}
		_, calls := m.read()
		if len(calls) < 10 {
			t.Errorf("%d calls in 105 s, want 10", len(calls))
		}
		for i := 1; i < len(calls); i++ {
			if gap := calls[i].Sub(calls[i-1]); gap < 10*time.Second {
				t.Errorf("two calls are %v apart", gap)
			}
		}
	})
}
