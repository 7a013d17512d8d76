package leading

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
)

const service = "svc"

type none = struct{}

func services(replicas int, vnode func() ringcore.Vnode) []ringcore.Service {
	return []ringcore.Service{{Name: service, N: replicas, New: func(ringcore.Partition) ringcore.Vnode { return vnode() }}}
}

func config(replicas int, vnode func() ringcore.Vnode) node.Config {
	return node.Config{Partitions: 8, WithoutKV: true, Services: services(replicas, vnode)}
}

func withOneAndThreeReplicas(t *testing.T, test func(t *testing.T, replicas int)) {
	for _, replicas := range []int{1, 3} {
		t.Run(fmt.Sprint("replicas=", replicas), func(t *testing.T) { test(t, replicas) })
	}
}

// hooks is a vnode whose hooks may be slow or fail. One value serves all partitions.
type hooks struct {
	testcluster.Register
	takes                  time.Duration
	leadFails, openedFails atomic.Bool
	leads                  atomic.Int32
	led                    sync.Map // by partition
}

func (h *hooks) vnode() ringcore.Vnode { return h }

func (h *hooks) Opened(context.Context) error {
	if h.openedFails.Load() {
		return errors.New("no licence")
	}
	return nil
}

// unledKey returns a key whose partition has had no Lead. A starting node tries one.
func (h *hooks) unledKey(n *node.Node) int {
	for key := 0; ; key++ {
		if _, led := h.led.Load(n.Locate("", fmt.Append(nil, key))); !led {
			return key
		}
	}
}

func (h *hooks) Lead(_ context.Context, tx *ringcore.Tx) error {
	h.led.Store(tx.Partition(), nil)
	h.leads.Add(1)
	time.Sleep(h.takes)
	if h.leadFails.Load() {
		return errors.New("no index today")
	}
	return nil
}

func put(ctx context.Context, at *node.Node, key int) error {
	_, err := at.Command(ctx, service, ringcore.Call{Key: fmt.Append(nil, key), Body: []byte("v")})
	return err
}

func awaitWarning(c *testcluster.Cluster, words ...string) {
	c.AwaitStatus(c.Node(0), fmt.Sprintf("a warning with %q", words), func(s *admin.StatusView) bool {
		return testcluster.Mentions(s.Warnings, words...) == nil
	})
}

func TestLeadThatOutlastsItsCallerRunsOnce(t *testing.T) {
	withOneAndThreeReplicas(t, func(t *testing.T, replicas int) {
		h := &hooks{takes: 300 * time.Millisecond}
		testcluster.Simulate(t, 3, config(replicas, h.vnode), func(t *testing.T, c *testcluster.Cluster) {
			for _, n := range c.Nodes() {
				awaitReady(t, 5*time.Second, n)
			}
			h.leads.Store(0)
			key := h.unledKey(c.Node(0))
			failed := 0
			for range 20 {
				ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
				if err := put(ctx, c.Node(0), key); err != nil {
					failed++
				}
				cancel()
				time.Sleep(time.Second)
			}
			if failed > 1 || h.leads.Load() != 1 {
				t.Errorf("%d of 20 calls have failed, and Lead has run %d times", failed, h.leads.Load())
			}
		})
	})
}

func TestReplicaThatCannotLeadGivesWay(t *testing.T) {
	for _, hook := range []string{"Lead", "Opened"} {
		t.Run(hook, func(t *testing.T) {
			var sound, broken hooks
			testcluster.Simulate(t, 2, config(3, sound.vnode), func(t *testing.T, c *testcluster.Cluster) {
				bad := c.Join(testcluster.Services(services(3, broken.vnode)...))
				c.Settle()
				broken.leadFails.Store(hook == "Lead")
				broken.openedFails.Store(hook == "Opened")
				bad = c.Restart(bad)
				for range 20 {
					for key := range 24 {
						c.Must(put(t.Context(), c.Node(key%3), key))
					}
					time.Sleep(3 * time.Second)
				}
				if hook == "Opened" {
					awaitWarning(c, "Opened", bad.Name(), "no licence")
					return
				}
				awaitWarning(c, "Lead", bad.Name(), "no index today")
				broken.leadFails.Store(false)
				time.Sleep(90 * time.Second)
				for key := range 24 {
					c.SettledLeaderOf(service, "", fmt.Sprint(key))
				}
				c.AwaitStatus(c.Node(0), "no warning", func(s *admin.StatusView) bool { return len(s.Warnings) == 0 })
			})
		})
	}
}

// patientLead is a vnode whose first Lead lasts until its context ends.
type patientLead struct {
	testcluster.Register
	begun, interrupted atomic.Bool
}

func (v *patientLead) Lead(ctx context.Context, _ *ringcore.Tx) error {
	if v.begun.Swap(true) {
		return nil
	}
	<-ctx.Done()
	v.interrupted.Store(true)
	return ctx.Err()
}

func TestLeadThatIsInterruptedHasNotFailed(t *testing.T) {
	v := new(patientLead)
	v.begun.Store(true)
	testcluster.Simulate(t, 3, config(3, func() ringcore.Vnode { return v }), func(t *testing.T, c *testcluster.Cluster) {
		leader := c.SettledLeaderOf(service, "", "0")
		v.begun.Store(false)
		c.Kill(leader)
		for began := time.Now(); !v.interrupted.Load(); {
			if time.Since(began) > time.Minute {
				t.Fatal("the context of Lead has not ended")
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			_ = put(ctx, c.Node(0), 0) // it only asks for a leader
			cancel()
			if v.begun.Load() {
				c.Isolate(c.Node(0))
			}
		}
		c.Recover(leader)
		c.Must(put(t.Context(), c.Node(0), 0))
		for range 10 {
			time.Sleep(time.Second)
			c.AwaitStatus(c.Node(0), "a status", func(s *admin.StatusView) bool {
				if testcluster.Mentions(s.Warnings, "Lead of partition") == nil {
					t.Fatalf("the status warns: %q", s.Warnings)
				}
				return true
			})
		}
	})
}

func elections(c *testcluster.Cluster) (won int64) {
	for _, n := range c.Nodes() {
		_, counts := n.Parts().Vnodes.Groups()
		won += counts.Elections
	}
	return won
}

func TestLeadThatFailsEverywhereGoesRoundSlowly(t *testing.T) {
	var h hooks
	h.leadFails.Store(true)
	testcluster.Simulate(t, 3, config(3, h.vnode), func(t *testing.T, c *testcluster.Cluster) {
		keepCalling := func(d time.Duration) {
			for began := time.Now(); time.Since(began) < d; {
				c.WantError(put(t.Context(), c.Node(0), 0), "no index today")
			}
		}
		keepCalling(90 * time.Second)
		before := elections(c)
		keepCalling(150 * time.Second)
		const mostTries = 4 * 3 * 3 // the called partition and one that each node has tried, on three replicas, once a minute
		if more := elections(c) - before; more > mostTries {
			t.Errorf("%d more elections", more)
		}
		awaitWarning(c, "Lead", "no index today")
		h.leadFails.Store(false)
		c.Must(put(t.Context(), c.Node(0), 0))
	})
}
