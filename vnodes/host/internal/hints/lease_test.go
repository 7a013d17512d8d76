package hints_test

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/admission"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/clock"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/hints"
	"github.com/ringcore/ringcore/vnodes/host/internal/hosttest"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
)

// asFallback asks the node for an operation as the fallback of owner.
func asFallback(n *hosttest.Node, op wire.Op, key, body string, owner int) hosttest.Answer {
	r := hosttest.Request(op, n.World.Ring(), "kv", key, body)
	r.Flags, r.For = wire.FlagFallback, string(hosttest.NodeID(owner))
	return n.Ask(r)
}

// isolatingWorld makes a world in which node 1 has one replica of everything and seems down to
// the others, and nobody reaches it, while isolated is set.
func isolatingWorld(t *testing.T, n int) (w *hosttest.World, isolated *atomic.Bool) {
	isolated = new(atomic.Bool)
	w = hosttest.NewWorld(t, n, 1, func(n *hosttest.Node) {
		n.Tune = func(c *env.Config) {
			up := c.Up
			c.Up = func(id ring.NodeID) bool {
				return up(id) && (!isolated.Load() || id == c.Node || id != hosttest.NodeID(1) && c.Node != hosttest.NodeID(1))
			}
		}
	})
	w.Net.SetHook(func(f *hosttest.Passing) hosttest.Treatment {
		if isolated.Load() && (f.From == hosttest.NodeID(1) || f.To == hosttest.NodeID(1)) {
			return hosttest.Sever
		}
		return hosttest.Deliver
	})
	return w, isolated
}

// fallbackWorld is an isolatingWorld of three in which node 1, which is disconnected, has "old"
// under key and node 2 has taken "new" in its place.
func fallbackWorld(t *testing.T) (w *hosttest.World, isolated *atomic.Bool, key string) {
	t.Helper()
	w, isolated = isolatingWorld(t, 3)
	key = hosttest.KeyIn(1, 0)
	w.Node(1).MustPut(key, "old")
	isolated.Store(true)
	if got := asFallback(w.Node(2), wire.OpCommand, key, "put new", 1); got.Code != wire.OK {
		t.Fatal(got)
	}
	return w, isolated, key
}

// An exclusive lease is refused if the fallback or any member that it asks can reach the owner.
func TestNoLeaseWhileOwnerAnswers(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		const p = 1
		w, isolated := isolatingWorld(t, 3)
		if got := asFallback(w.Node(2), wire.OpCommand, hosttest.KeyIn(p, 0), "put x", 1); got.Code != wire.OwnerUp {
			t.Errorf("the fallback reaches the owner: %v", got)
		}
		w.Net.SetHook(func(f *hosttest.Passing) hosttest.Treatment {
			if f.From == hosttest.NodeID(2) && f.To == hosttest.NodeID(1) {
				return hosttest.Sever
			}
			return hosttest.Deliver
		})
		if got := asFallback(w.Node(2), wire.OpCommand, hosttest.KeyIn(p, 0), "put x", 1); got.Code != wire.OwnerUp || !strings.Contains(string(got.Body), string(hosttest.NodeID(1))) {
			t.Errorf("another member reaches the owner: %v", got)
		}
		w.Net.SetHook(nil)
		isolated.Store(false)
		w.Settled()
	})
}

// With one replica a fallback takes nothing unless a majority of the other members
// has noted it: the owner could not find out.
func TestExclusiveLeaseNeedsAMajority(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		const p = 1
		w := hosttest.NewWorld(t, 3, 1)
		w.Node(1).Stop()
		w.Node(3).Stop()
		if got := asFallback(w.Node(2), wire.OpCommand, hosttest.KeyIn(p, 0), "put x", 1); got.Code != wire.Unavailable || !strings.Contains(string(got.Body), "1 of 2") {
			t.Errorf("%v", got)
		}
		w.Node(3).Start()
		w.Until("the third node has noted it", func() bool {
			return asFallback(w.Node(2), wire.OpCommand, hosttest.KeyIn(p, 0), "put x", 1).Code == wire.OK
		})
		w.Node(1).Start()
		w.Settled()
		w.Node(1).MustGet(hosttest.KeyIn(p, 0), "x")
	})
}

// A holder took its first lease with a clock an hour ahead. Its later leases still count as newer.
func TestLeaseAfterClockIsSetBack(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		var ahead atomic.Int64
		w := hosttest.NewWorld(t, 3, 1, func(n *hosttest.Node) {
			n.Tune = func(c *env.Config) {
				if n.ID == hosttest.NodeID(2) {
					c.Now = func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }
				}
			}
		})
		ahead.Store(int64(time.Hour))
		w.Node(1).Stop()
		for p := range ring.Partition(2) {
			if got := w.Node(2).Hint(hosttest.KeyIn(p, 0), "kept", 1); got.Code != wire.OK {
				t.Fatal(got)
			}
			if !w.Node(3).Host.Load().Held(hosttest.NodeID(1), wire.ServiceID("kv"), p) {
				t.Errorf("node 3 has not noted that node 2 holds hints for partition %d", p)
			}
			w.Node(2).Stop()
			ahead.Store(0)
			w.Node(2).Start()
		}
		w.Node(1).Start()
		w.Settled()
		w.Node(1).MustGet(hosttest.KeyIn(1, 0), "kept")
	})
}

// All nodes but the holder restart. The owner learns of the lease and is unavailable rather than
// stale, unless it runs with AcceptLoss.
func TestAllRestartWithoutTheHolder(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		const p = 1
		accept := false
		w := hosttest.NewWorld(t, 3, 1, func(n *hosttest.Node) {
			n.Tune = func(c *env.Config) { c.AcceptLoss = accept }
		})
		key := hosttest.KeyIn(p, 0)
		w.Node(1).MustPut(key, "old")
		w.Node(1).Stop()
		if got := asFallback(w.Node(2), wire.OpCommand, key, "put new", 1); got.Code != wire.OK {
			t.Fatal(got)
		}
		if !w.Node(3).Host.Load().Held(hosttest.NodeID(1), wire.ServiceID("kv"), p) {
			t.Fatal("node 3 has not noted that node 2 holds hints")
		}
		w.Node(2).Crash()
		w.Node(3).Crash()
		w.Node(1).Start()
		got := w.Node(1).Get(key)
		if got.Code != wire.Unavailable || !strings.Contains(string(got.Body), "--accept-loss") {
			t.Errorf("nobody else is there: %v", got)
		}
		w.Node(3).Start()
		w.Until("node 1 hears of the holder", func() bool {
			got := w.Node(1).Get(key)
			if got.Code != wire.Unavailable {
				t.Fatalf("%v", got)
			}
			return strings.Contains(string(got.Body), string(hosttest.NodeID(2)))
		})
		w.Node(1).MustRefuse(key, wire.Unavailable)
		w.Until("the other partitions serve", func() bool { return w.Node(1).Get(hosttest.KeyIn(p+1, 0)).Code == wire.OK })

		accept = true
		w.Node(1).Restart()
		w.Node(1).MustGet(key, "old")
		accept = false
		w.Node(2).Start()
		w.Settled()
		w.Node(1).MustGet(key, "new")
	})
}

// An owner that was disconnected polls for hints before it answers a request forwarded by a member that
// knows of a lease.
func TestOwnerHearsOfHolderWithTheRequest(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w, isolated, key := fallbackWorld(t)
		w.Net.SetHook(func(f *hosttest.Passing) hosttest.Treatment { // its questions pass, nothing else does
			if (f.From == hosttest.NodeID(1) || f.To == hosttest.NodeID(1)) && (f.Opened != wire.OpHintsFor || f.From != hosttest.NodeID(1)) {
				return hosttest.Sever
			}
			return hosttest.Deliver
		})
		w.Node(1).MustGet(key, "old") // a client of its side of the broken links
		ask := func() hosttest.Answer {
			r := hosttest.Request(wire.OpRead, w.Ring(), "kv", key, "")
			r.Flags = wire.FlagHeld
			r.Deadline = time.Now().Add(100 * time.Millisecond)
			return w.Node(1).Ask(r)
		}
		if got := ask(); got.Code != wire.Deadline {
			t.Errorf("hints are to come: %v", got)
		}
		isolated.Store(false)
		w.Net.SetHook(nil)
		w.Settled()
		w.Node(1).MustGet(key, "new")
	})
}

// A holder tells the owner of itself when it reaches it again, before it delivers.
func TestOwnerHearsOfHolderWhenItIsBack(t *testing.T) {
	testenv.Long(t)
	sim.Bubble(t, func(t *testing.T) {
		w, isolated, key := fallbackWorld(t)
		w.Net.SetHook(func(f *hosttest.Passing) hosttest.Treatment {
			if f.Opened == wire.OpHandoff {
				return hosttest.Sever
			}
			return hosttest.Deliver
		})
		isolated.Store(false)
		w.Until("the slot waits", func() bool {
			_ = w.Node(1).Get(hosttest.KeyIn(hosttest.PartitionOf(key), 1))
			return w.Node(1).Phase(hosttest.PartitionOf(key)) == admission.Recovering
		})
		w.Net.SetHook(nil)
		w.Settled()
		w.Node(1).MustGet(key, "new")
	})
}

// After a pause a node polls the members before it answers for a slot with one replica.
func TestPausedOwnerPollsForHints(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		const p = 1
		w := hosttest.NewWorld(t, 2, 1)
		w.Node(1).MustPut(hosttest.KeyIn(p, 0), "old")
		m := w.Node(1).Host.Load()
		var asked atomic.Int32
		w.Net.SetHook(func(f *hosttest.Passing) hosttest.Treatment {
			if f.Opened == wire.OpHintsFor && f.From == hosttest.NodeID(1) && !f.Answer {
				asked.Add(1)
			}
			return hosttest.Deliver
		})
		before := asked.Load()
		m.Hints.Pause(func() { before = asked.Load() })
		w.Node(1).MustGet(hosttest.KeyIn(p, 0), "old")
		if asked.Load() == before {
			t.Error("it has asked nobody")
		}
	})
}

// What a fallback acknowledges is later than what the owner has, although the owner's
// clock is ahead as far as is allowed.
func TestFallbackStampsAboveTheOwner(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		const p = 1
		w := hosttest.NewWorld(t, 2, 1, func(n *hosttest.Node) {
			n.Tune = func(c *env.Config) {
				if n.ID == hosttest.NodeID(1) {
					c.Now = func() time.Time { return time.Now().Add(clock.MaxAhead - 10*time.Millisecond) }
				}
			}
		})
		key := hosttest.KeyIn(p, 0)
		w.Node(1).MustPut(key, "old")
		w.Node(1).Stop()
		for _, value := range []string{"new", "newer", "newest"} {
			if got := asFallback(w.Node(2), wire.OpCommand, key, "put "+value, 1); got.Code != wire.OK {
				t.Fatal(got)
			}
		}
		if ahead := int64(w.Node(2).Host.Load().Env.Clock.Latest()>>16) - time.Now().UnixMilli(); ahead > 100 {
			t.Errorf("the fallback's clock has run %d ms ahead", ahead)
		}
		w.Node(1).Start()
		w.Settled()
		w.Node(1).MustGet(key, "newest")
	})
}

// A holder that has left the cluster is forgotten, and its owner waits for nobody.
func TestHolderThatHasLeftIsForgotten(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		const p = 1
		w := hosttest.NewWorld(t, 3, 1)
		m := w.Node(3).Host.Load()
		gone := hosttest.NodeID(9) // no member
		n := &hints.HolderNote{ID: 1, Epoch: w.Ring().Epoch, Slots: map[string][]ring.Partition{"kv": {p}}}
		if err := m.Hints.PutNote(hosttest.NodeID(1), gone, n); err != nil {
			t.Fatal(err)
		}
		w.Until("it is forgotten", func() bool { return len(m.Hints.Owners()) == 0 })
		if err := m.Hints.PutNote(hosttest.NodeID(1), gone, n); err != nil {
			t.Fatal(err)
		}
		w.Node(1).Restart()
		w.Node(1).MustGet(hosttest.KeyIn(p, 0), "")
	})
}

// An owner that keeps being told of a hung holder is unavailable, or serves with AcceptLoss.
func TestRepeatedLeaseOfHungHolder(t *testing.T) {
	t.Parallel()
	for _, accept := range []bool{false, true} {
		hosttest.Subtest(t, fmt.Sprint("accept loss ", accept), func(t *testing.T) {
			w := hosttest.NewWorld(t, 3, 1, func(n *hosttest.Node) { n.TunedBy(func(c *env.Config) { c.AcceptLoss = accept }) })
			key := hosttest.KeyIn(1, 0)
			w.Node(1).MustPut(key, "old")
			w.Node(1).Stop()
			if got := asFallback(w.Node(2), wire.OpCommand, key, "put new", 1); got.Code != wire.OK {
				t.Fatal(got)
			}
			w.Net.SetHook(func(f *hosttest.Passing) hosttest.Treatment {
				if f.From == hosttest.NodeID(2) || f.To == hosttest.NodeID(2) {
					return hosttest.Lose
				}
				return hosttest.Deliver
			})
			w.Node(1).Start()
			want := wire.Unavailable
			if accept {
				want = wire.OK
			}
			w.Until("node 1 says how it is", func() bool { return w.Node(1).Get(key).Code == want })
			w.Net.SetHook(nil)
			w.Node(2).Restart() // its pipes would wait long for what was lost
			w.Settled()
			w.Node(1).MustGet(key, "new")
		})
	}
}

// After a pause, a poll that reaches no member does not release the slots.
func TestPausedOwnerReachesNoMember(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		var alone atomic.Bool
		w := hosttest.NewWorld(t, 3, 1, func(n *hosttest.Node) {
			n.Tune = func(c *env.Config) {
				up := c.Up
				c.Up = func(id ring.NodeID) bool { return up(id) && (c.Node != hosttest.NodeID(1) || !alone.Load()) }
			}
		})
		key := hosttest.KeyIn(1, 0)
		w.Node(1).MustPut(key, "old")
		m := w.Node(1).Host.Load()
		w.Until("it has seen the others", func() bool { return m.Hints.UpBefore() == 2 })
		w.Net.SetHook(func(f *hosttest.Passing) hosttest.Treatment {
			if alone.Load() && (f.From == hosttest.NodeID(1) || f.To == hosttest.NodeID(1)) {
				return hosttest.Sever
			}
			return hosttest.Deliver
		})
		alone.Store(true)
		m.Hints.Pause(func() {})
		w.Node(1).MustRefuse(key, wire.Unavailable)
		alone.Store(false)
		w.Until("it answers when it has asked", func() bool { return w.Node(1).Get(key).Code == wire.OK })
	})
}

// Every lease request to a closed node is refused.
func TestLeasesWhileClosing(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 2, 1)
		m := w.Node(1).Host.Load()
		id := service.VnodeID{Service: wire.ServiceID("kv"), Partition: 1, Fallback: hosttest.NodeID(2)}
		w.Node(1).Stop()
		for range 3 {
			if err := m.Hints.AwaitLease(id); !errors.Is(err, &wire.Error{Code: wire.ShuttingDown}) {
				t.Errorf("a lease of a node that is closed: %v", err)
			}
		}
	})
}
