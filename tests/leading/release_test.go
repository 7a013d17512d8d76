package leading

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
)

// release is a vnode of one release of a program. Its Lead calls fault until mended is set.
type release struct {
	testcluster.Register
	fault  func() error
	mended atomic.Bool
}

func sound() *release { return &release{fault: func() error { return nil }} }

func broken() *release { return &release{fault: func() error { return errors.New("no index today") }} }

func (r *release) Lead(context.Context, *ringcore.Tx) error {
	if r.mended.Load() {
		return nil
	}
	return r.fault()
}

func (r *release) vnode() ringcore.Vnode { return r }

// working adds a WhileLeading to a release.
type working struct{ *release }

func (r *release) workingVnode() ringcore.Vnode { return working{r} }

func (working) WhileLeading(_ context.Context, lead *ringcore.Leadership) error {
	<-lead.Resigning()
	return nil
}

func running(replicas int, vnode func() ringcore.Vnode) testcluster.Option {
	return testcluster.Services(services(replicas, vnode)...)
}

func readiness(n *node.Node) error {
	if ready, checks := n.Admin().Ready(); !ready {
		return fmt.Errorf("%+v", slices.DeleteFunc(checks, func(c admin.Check) bool { return c.OK }))
	}
	return nil
}

func awaitReady(t *testing.T, limit time.Duration, n *node.Node) {
	t.Helper()
	testcluster.Within(t, limit, n.Name()+" is ready", func() error { return readiness(n) })
}

// wantReadiness fails unless a node's readiness is as wanted for the whole time d.
func wantReadiness(t *testing.T, n *node.Node, ready bool, d time.Duration) {
	t.Helper()
	for began := time.Now(); time.Since(began) < d; time.Sleep(20 * time.Millisecond) {
		if err := readiness(n); (err == nil) != ready {
			t.Fatalf("after %s, %s is ready: %t (%v)", time.Since(began), n.Name(), !ready, err)
		}
	}
}

func putAll(t *testing.T, c *testcluster.Cluster) {
	t.Helper()
	for key := range 24 {
		c.Must(put(t.Context(), c.Node(0), key))
	}
}

func simulateReady(t *testing.T, nodes int, cfg node.Config, story func(t *testing.T, c *testcluster.Cluster)) {
	testcluster.Simulate(t, nodes, cfg, func(t *testing.T, c *testcluster.Cluster) {
		for _, n := range c.Nodes() {
			awaitReady(t, 5*time.Second, n)
		}
		story(t, c)
	})
}

func TestReleaseWhoseLeadFailsStopsAtItsFirstNode(t *testing.T) {
	panics := &release{fault: func() error { panic("no index today") }}
	failsSlowly := &release{fault: func() error {
		time.Sleep(8 * time.Second)
		return errors.New("no index today")
	}}
	for name, x := range map[string]struct {
		replicas int
		vnode    func() ringcore.Vnode
	}{
		"error":        {3, broken().vnode},
		"two replicas": {2, broken().vnode},
		"WhileLeading": {3, broken().workingVnode},
		"panic":        {3, panics.vnode},
		"slow error":   {3, failsSlowly.vnode},
	} {
		t.Run(name, func(t *testing.T) {
			simulateReady(t, 3, config(x.replicas, sound().vnode), func(t *testing.T, c *testcluster.Cluster) {
				canary := c.Restart(c.Node(2), running(x.replicas, x.vnode)) // it waits for Node.Ready
				wantReadiness(t, canary, false, 150*time.Second)
				c.WantError(readiness(canary), "Lead of service svc", "no index today")
				c.AwaitLevel(c.Node(0), admin.Degraded, "Lead", "service svc", "fails on "+canary.Name())
				if name != "slow error" { // calls fail while a Lead of seconds runs
					putAll(t, c)
				}
				awaitReady(t, 5*time.Second, c.Restart(canary, running(x.replicas, sound().vnode)))
				c.AwaitLevel(c.Node(0), admin.Healthy)
			})
		})
	}
}

func TestNewNodeWhoseLeadFailsIsNotReady(t *testing.T) {
	simulateReady(t, 3, config(3, sound().vnode), func(t *testing.T, c *testcluster.Cluster) {
		putAll(t, c)
		wantReadiness(t, c.Join(running(3, broken().vnode)), false, 90*time.Second)
		c.Settle()
		awaitReady(t, 20*time.Second, c.Join(running(3, sound().vnode)))
	})
}

func TestNodeWhoseLeadRecoversBecomesReadyAndStaysSo(t *testing.T) {
	simulateReady(t, 3, config(3, sound().vnode), func(t *testing.T, c *testcluster.Cluster) {
		r := broken()
		canary := c.Restart(c.Node(2), running(3, r.vnode))
		wantReadiness(t, canary, false, 10*time.Second)
		c.Must(canary.Admin().Drain(t.Context(), true))
		time.Sleep(70 * time.Second)
		c.Must(canary.Admin().Drain(t.Context(), false))
		wantReadiness(t, canary, false, 10*time.Second)

		r.mended.Store(true)
		awaitReady(t, 65*time.Second, canary)
		c.AwaitLevel(c.Node(0), admin.Healthy)

		r.mended.Store(false)
		c.Must(canary.Admin().Drain(t.Context(), true)) // so that each Lead is due again
		putAll(t, c)
		c.Must(canary.Admin().Drain(t.Context(), false))
		awaitReady(t, time.Second, canary)
		time.Sleep(5 * time.Second)
		putAll(t, c)
		c.AwaitLevel(c.Node(0), admin.Degraded, "fails on "+canary.Name())
		wantReadiness(t, canary, true, 30*time.Second)
	})
}

func TestLeadThatFailsEverywhereKeepsNoNodeUnready(t *testing.T) {
	r := broken()
	testcluster.Simulate(t, 3, config(3, r.vnode), func(t *testing.T, c *testcluster.Cluster) {
		time.Sleep(62 * time.Second)
		for _, n := range c.Nodes() {
			c.Must(readiness(n))
		}
		c.AwaitLevel(c.Node(0), admin.Unavailable, "Lead", "no other replica")
		r.mended.Store(true)
		time.Sleep(70 * time.Second)
		c.AwaitLevel(c.Node(0), admin.Healthy)
	})
}

func TestFailingLeadOfTheOnlyReplica(t *testing.T) {
	simulateReady(t, 3, config(1, sound().vnode), func(t *testing.T, c *testcluster.Cluster) {
		r := broken()
		owner := c.Restart(c.Node(2), running(1, r.vnode))
		awaitReady(t, time.Second, owner)
		for key := 0; put(t.Context(), c.Node(0), key) == nil; {
			key++
		}
		c.AwaitLevel(c.Node(0), admin.Unavailable, "fails on "+owner.Name(), "no other replica")
		c.Must(readiness(owner))
		r.mended.Store(true)
		time.Sleep(10 * time.Second)
		c.AwaitLevel(c.Node(0), admin.Healthy)
	})
}

func TestStartWaitsForASlowLeadAtMostAMinute(t *testing.T) {
	simulateReady(t, 3, config(3, sound().vnode), func(t *testing.T, c *testcluster.Cluster) {
		slow := &release{fault: func() error {
			time.Sleep(10 * time.Second)
			return nil
		}}
		n := c.Restart(c.Node(2), running(3, slow.vnode))
		wantReadiness(t, n, false, 9*time.Second)
		awaitReady(t, 6*time.Second, n)

		released := make(chan struct{})
		defer close(released)
		hung := &release{fault: func() error {
			<-released
			return nil
		}}
		n = c.Restart(n, running(3, hung.vnode))
		wantReadiness(t, n, false, 59*time.Second)
		awaitReady(t, 3*time.Second, n)
		c.AwaitLevel(c.Node(0), admin.Degraded, "Lead", "hangs on "+n.Name())
		time.Sleep(70 * time.Second) // it is abandoned
		c.AwaitLevel(c.Node(0), admin.Degraded, "fails on "+n.Name())
	})
}

// In each case the node's Lead would fail, so a node that waited for it would not be ready.
func TestStartWaitsForNoLeadThatIsNotDue(t *testing.T) {
	for name, prepare := range map[string]func(*testing.T, *testcluster.Cluster){
		"paused service": func(t *testing.T, c *testcluster.Cluster) {
			_, err := c.Node(0).Admin().(admin.ServiceBrake).SetPaused(t.Context(), service, true)
			c.Must(err)
		},
		"passive cluster": func(t *testing.T, c *testcluster.Cluster) {
			c.Must(c.BackupClient().BeginRestore(t.Context(), "backup", []string{service}))
		},
		"outside the leader zones": func(_ *testing.T, c *testcluster.Cluster) {
			c.Change(admin.ChangeRequest{Kind: "set", Node: c.Node(0).Name(), Zone: new("near")})
			c.Settle()
			c.Change(admin.ChangeRequest{Kind: "set", LeaderZones: &[]string{"near"}})
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulateReady(t, 3, config(3, sound().vnode), func(t *testing.T, c *testcluster.Cluster) {
				prepare(t, c)
				c.Settle()
				awaitReady(t, 2*time.Second, c.Restart(c.Node(2), running(3, broken().vnode)))
			})
		})
	}
}

func TestMendedReplicaTakesOverFromABrokenLeader(t *testing.T) {
	for _, works := range []bool{false, true} {
		t.Run(fmt.Sprint("WhileLeading=", works), func(t *testing.T) {
			testcluster.Simulate(t, 3, config(3, sound().vnode), func(t *testing.T, c *testcluster.Cluster) {
				releases := []*release{broken(), broken(), broken()}
				for i, n := range c.Nodes() {
					vnode := releases[i].vnode
					if works {
						vnode = releases[i].workingVnode
					}
					c.Restart(n, running(3, vnode))
				}
				for began := time.Now(); time.Since(began) < 100*time.Second; time.Sleep(3 * time.Second) {
					for key := range 24 {
						ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
						_ = put(ctx, c.Node(0), key) // it only has Lead called
						cancel()
					}
				}
				releases[0].mended.Store(true)
				releases[1].mended.Store(true)
				time.Sleep(65 * time.Second)
				putAll(t, c)
				c.AwaitLevel(c.Node(0), admin.Degraded, "fails on "+c.Node(2).Name())
			})
		})
	}
}
