package hints_test

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes/host/internal/clock"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/hosttest"
)

// insist asks the node as the fallback of owner until it answers.
func insist(n *hosttest.Node, op wire.Op, key, body string, owner int) (value string) {
	n.World.T.Helper()
	var got hosttest.Answer
	n.World.Until(fmt.Sprintf("node %s stands in for %d", n.ID, owner), func() bool {
		got = asFallback(n, op, key, body, owner)
		return got.Code == wire.OK
	})
	return string(got.Body[min(8, len(got.Body)):])
}

// twoFallbacks makes a world in which node 2 has stood in for node 1, taken "first" and
// died.
func twoFallbacks(t *testing.T, change ...func(*hosttest.Node)) (w *hosttest.World, key string) {
	t.Helper()
	w, key = hosttest.NewWorld(t, 4, 1, change...), hosttest.KeyIn(1, 0)
	w.Node(1).MustPut(key, "old")
	w.Node(1).Stop()
	insist(w.Node(2), wire.OpCommand, key, "put first", 1)
	w.Node(2).Crash()
	return w, key
}

// A second fallback answers nothing while the first one, which may have newer values,
// cannot be reached; then it has those, and the first one asks for them.
func TestSecondFallbackAsksTheFirst(t *testing.T) {
	testenv.Long(t)
	sim.Bubble(t, func(t *testing.T) {
		w, key := twoFallbacks(t)
		for _, op := range []wire.Op{wire.OpCommand, wire.OpRead} {
			got := asFallback(w.Node(3), op, key, "put second", 1)
			if text := string(got.Body); got.Code != wire.Unavailable || !strings.Contains(text, string(hosttest.NodeID(2))) || !strings.Contains(text, "--accept-loss") {
				t.Errorf("operation %d while node 2 is down: %v", op, got)
			}
		}
		w.Node(2).Start()
		if got := insist(w.Node(3), wire.OpRead, key, "", 1); got != "first" {
			t.Errorf("node 3 reads %q", got)
		}
		insist(w.Node(3), wire.OpCommand, key, "put second", 1)
		if got := insist(w.Node(2), wire.OpRead, key, "", 1); got != "second" {
			t.Errorf("node 2 reads %q", got)
		}
		insist(w.Node(2), wire.OpCommand, key, "put third", 1)
		w.Node(1).Start()
		w.Settled()
		w.Node(1).MustGet(key, "third")
	})
}

// The first fallback's clock is ahead of the second's: what the second one takes is
// newer all the same.
func TestSecondFallbackStampsAboveTheFirst(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w, key := twoFallbacks(t, func(n *hosttest.Node) {
			if n.ID == hosttest.NodeID(2) {
				n.Tune = func(c *env.Config) {
					c.Now = func() time.Time { return time.Now().Add(clock.MaxAhead - 10*time.Millisecond) }
				}
			}
		})
		w.Node(2).Start()
		insist(w.Node(3), wire.OpCommand, key, "put second", 1)
		w.Node(2).Stop()
		w.Node(1).Start()
		w.Node(2).Start()
		w.Settled()
		w.Node(1).MustGet(key, "second")
	})
}

// With AcceptLoss a fallback serves although an earlier holder is unreachable.
func TestSecondFallbackAcceptsLoss(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w, key := twoFallbacks(t, func(n *hosttest.Node) { n.Tune = func(c *env.Config) { c.AcceptLoss = n.ID == hosttest.NodeID(3) } })
		if got := asFallback(w.Node(3), wire.OpCommand, key, "put second", 1); got.Code != wire.OK {
			t.Error(got)
		}
		w.Node(2).Start()
		w.Node(1).Start()
		w.Settled()
	})
}

// A fallback that was restarted has to lease its slots anew: without the others it
// does not know whether anybody has stood in after it.
func TestRestartedFallbackAsksAgain(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w, key := twoFallbacks(t)
		w.Node(3).Stop()
		w.Node(4).Stop()
		w.Node(2).Start()
		if got := asFallback(w.Node(2), wire.OpRead, key, "", 1); got.Code != wire.Unavailable {
			t.Errorf("with nobody to ask: %v", got)
		}
		w.Node(3).Start()
		if got := insist(w.Node(2), wire.OpRead, key, "", 1); got != "first" {
			t.Errorf("read %q", got)
		}
		w.Node(4).Start()
		w.Node(1).Start()
		w.Settled()
	})
}

// Handing over breaks at each of its frames once: nobody answers something old
// meanwhile, and nothing is lost.
func TestHandOverThatBreaks(t *testing.T) {
	testenv.Long(t)
	testenv.SlowUnderRace(t)
	sim.Bubble(t, func(t *testing.T) {
		w, key := twoFallbacks(t, hosttest.SmallChunks)
		w.Node(2).Start()
		for i := 1; i < 30; i++ {
			insist(w.Node(2), wire.OpCommand, hosttest.KeyIn(1, i), "put first", 1)
		}
		var at, broken atomic.Int32
		w.Net.SetHook(func(f *hosttest.Passing) hosttest.Treatment {
			if f.Opened == wire.OpHandoff && f.N == int(at.Load()) && broken.CompareAndSwap(at.Load(), at.Load()+1) {
				return hosttest.Sever
			}
			return hosttest.Deliver
		})
		last := "first"
		for ; at.Load() < 6; at.Add(1) {
			n := w.Node(3 - int(at.Load())%2) // each takes over from the other
			if got := insist(n, wire.OpRead, key, "", 1); got != last {
				t.Errorf("frame %d broke: node %s reads %q, want %q", at.Load(), n.ID, got, last)
			}
			last = fmt.Sprint("after frame ", at.Load())
			insist(n, wire.OpCommand, key, "put "+last, 1)
			if got := insist(n, wire.OpRead, hosttest.KeyIn(1, 29), "", 1); got != "first" {
				t.Errorf("frame %d broke: node %s reads %q", at.Load(), n.ID, got)
			}
		}
		if broken.Load() != 6 {
			t.Errorf("%d streams broke", broken.Load())
		}
		w.Node(1).Start()
		w.Settled()
		w.Node(1).MustGet(key, last)
		w.Node(1).MustGet(hosttest.KeyIn(1, 29), "first")
	})
}

// Two nodes that are taken for the fallback at the same time never answer something
// older than what either has acknowledged.
func TestTwoFallbacksAtOnce(t *testing.T) {
	testenv.Long(t)
	sim.Bubble(t, func(t *testing.T) {
		w, key := twoFallbacks(t)
		w.Node(2).Start()
		var acked atomic.Int64
		var over atomic.Bool
		var readers sync.WaitGroup
		for _, n := range []int{2, 3} {
			readers.Go(func() {
				for system.Sleep(t.Context(), testenv.Below(t, 10*time.Millisecond)) && !over.Load() {
					before := acked.Load()
					got := asFallback(w.Node(n), wire.OpRead, key, "", 1)
					var version int64
					if got.Code != wire.OK {
						continue
					}
					if _, err := fmt.Sscan(string(got.Body[8:]), &version); err == nil && version < before {
						t.Errorf("node %d answers %d, and %d was acknowledged", n, version, before)
					}
				}
			})
		}
		version, accepted := int64(0), 0
		w.Until("each has written five times", func() bool {
			time.Sleep(testenv.Below(t, 10*time.Millisecond)) // each request to the rival costs a round of the lease
			version++
			if got := asFallback(w.Node(2+accepted%2), wire.OpCommand, key, fmt.Sprint("put ", version), 1); got.Code == wire.OK {
				acked.Store(version)
				accepted++
			}
			return accepted == 10
		})
		over.Store(true)
		readers.Wait()
		w.Node(1).Start()
		w.Settled()
		w.Node(1).MustGet(key, fmt.Sprint(acked.Load()))
	})
}

// A fallback's stamps, which are ahead, move no clock: not the next fallback's, the owner's, or its
// own after a restart.
func TestFallbackStampsMoveNoClock(t *testing.T) {
	testenv.Long(t)
	sim.Bubble(t, func(t *testing.T) {
		w, key := twoFallbacks(t)
		check := func(when string) {
			t.Helper()
			for i, n := range w.Nodes {
				if m := n.Host.Load(); m != nil {
					if ahead := int64(m.Env.Clock.Latest()>>16) - time.Now().UnixMilli(); ahead > 50 {
						t.Errorf("%s the clock of node %s is %d ms ahead", when, i, ahead)
					}
				}
			}
		}
		w.Node(2).Start()
		insist(w.Node(2), wire.OpRead, key, "", 1)
		check("when a fallback has restarted,")
		insist(w.Node(2), wire.OpCommand, key, "put again", 1)
		insist(w.Node(3), wire.OpCommand, key, "put second", 1)
		check("when another one has taken over,")
		w.Node(1).Start()
		w.Until("the hints are delivered", func() bool { return w.Node(3).Host.Load().Holding() == 0 })
		check("when the owner has the hints,")
		w.Do(hosttest.Move(1, 0, 1, 4))
		w.Node(4).MustPut(key, "third")
		check("when the slot has moved,")
		w.Settled()
		w.Node(4).MustGet(key, "third")
	})
}

// An owner serves only when the clocks have nearly reached its fallbacks' stamps, even across a
// restart, so that the next fallback stamps above the owner's writes.
func TestOwnerWaitsOutFallbackStamps(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w, key := twoFallbacks(t)
		w.Node(2).Start()
		insist(w.Node(2), wire.OpCommand, key, "put again", 1)
		w.Node(1).Start()
		w.Until("it has its hints", func() bool { return w.Node(2).Host.Load().Holding() == 0 })
		w.Node(1).Crash()
		w.Node(1).Start()
		w.Node(1).MustPut(key, "third")
		wall := clock.Time(time.Now())
		r, _, err := hosttest.VnodeOf(w.Node(1).Host.Load(), 1).Store.Latest([]byte(key))
		if err != nil || r.Stamp.Time > wall+clock.Span(clock.MaxAhead) {
			t.Errorf("the owner stamps %d ms ahead, %v", int64(r.Stamp.Time-wall)>>16, err)
		}
		w.Node(1).Stop()
		insist(w.Node(3), wire.OpCommand, key, "put fourth", 1)
		w.Node(1).Start()
		w.Settled()
		w.Node(1).MustGet(key, "fourth")
	})
}

// Hints that a leaver hands to another node are noted by a majority: the owner hears
// of them, whoever it asks.
func TestHandedHintsNeedAMajority(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 4, 1)
		key := hosttest.KeyIn(1, 0)
		w.Node(1).Stop()
		insist(w.Node(2), wire.OpCommand, key, "put kept", 1)
		w.Net.SetHook(func(f *hosttest.Passing) hosttest.Treatment {
			if f.Opened == wire.OpHolds && f.From != hosttest.NodeID(2) {
				return hosttest.Sever
			}
			return hosttest.Deliver
		})
		w.Node(2).Leaving.Store(true)
		w.Until("it has been tried", func() bool { return strings.Contains(w.Node(2).Log.String(), "not delivered yet") })
		if held := w.Node(2).Host.Load().Holding(); held != 1 {
			t.Errorf("the leaver holds %d stores", held)
		}
		w.Net.SetHook(nil)
		w.Until("another has them", func() bool { return w.Node(2).Host.Load().Holding() == 0 })
		w.Node(2).Leaving.Store(false)
		w.Node(1).Start()
		w.Settled()
		w.Node(1).MustGet(key, "kept")
	})
}
