package hints_test

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/admission"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/clock"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/hosttest"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// A fallback serves what it holds and says of everything else that it may exist.
func TestFallbackServesWhatItHolds(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 2, 1)
		const p = 1
		w.Node(1).Fill(p, 2)
		w.Node(1).Stop()
		b := w.Node(2)
		ask := func(op wire.Op, key, body string) hosttest.Answer {
			r := hosttest.Request(op, w.Ring(), "kv", key, body)
			r.Flags, r.For = wire.FlagFallback, string(hosttest.NodeID(1))
			return b.Ask(r)
		}
		held, other := hosttest.KeyIn(p, 0), hosttest.KeyIn(p, 1)
		for _, c := range []struct {
			op        wire.Op
			key, body string
			want      wire.Code
		}{
			{wire.OpRead, held, "", wire.Unavailable},
			{wire.OpCommand, held, "append x", wire.Unavailable},
			{wire.OpCommand, held, "put new", wire.OK},
			{wire.OpRead, held, "", wire.OK},
			{wire.OpRead, other, "", wire.Unavailable},
			{wire.OpCommand, other, "del", wire.OK},
			{wire.OpRead, other, "", wire.OK},
		} {
			if got := ask(c.op, c.key, c.body); got.Code != c.want {
				t.Errorf("operation %d %q: %v, want %v", c.op, c.body, got, c.want)
			}
		}
		for _, owner := range []string{"", string(b.ID), "../../etc", "00000000000000zz"} {
			r := hosttest.Request(wire.OpCommand, w.Ring(), "kv", held, "put x")
			r.Flags, r.For = wire.FlagFallback, owner
			if got := b.Ask(r); got.Code != wire.BadRequest {
				t.Errorf("a fallback for %q: %v", owner, got)
			}
		}
		w.Node(1).Start()
		w.Settled()
		w.Node(1).MustGet(held, "new")
		w.Node(1).MustGet(other, "")
	})
}

// Hints survive their holder, reach the owner when it is back, and go only when it
// has them.
func TestHintsReachTheOwner(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 2, 1, hosttest.SmallChunks)
		const p, records = 1, 50
		w.Node(1).Fill(p, records)
		w.Node(1).Stop()
		for i := range records {
			w.Node(2).MustHint(hosttest.KeyIn(p, i), fmt.Sprint("newer", i), 1)
		}
		w.Node(2).Crash()
		w.Node(2).Start()
		w.Node(2).MustHint(hosttest.KeyIn(p, 0), "newest", 1)
		if held := w.Node(2).Host.Load().Holding(); held != 1 {
			t.Fatalf("%d hint stores after the restart", held)
		}
		// The stream breaks at every point once.
		var mu sync.Mutex
		at := 0
		w.Net.SetHook(func(f *hosttest.Passing) hosttest.Treatment {
			mu.Lock()
			defer mu.Unlock()
			if f.Opened == wire.OpHandoff && f.N == at && at < 6 {
				at++
				if held := w.Node(2).Host.Load().Holding(); held != 1 {
					t.Errorf("%d hint stores although the owner has not got them", held)
				}
				return hosttest.Sever
			}
			return hosttest.Deliver
		})
		w.Node(1).Start()
		w.Node(1).MustGet(hosttest.KeyIn(p, 0), "newest") // held until the hints are here
		for i := 1; i < records; i++ {
			w.Node(1).MustGet(hosttest.KeyIn(p, i), fmt.Sprint("newer", i))
		}
		w.Settled()
		mu.Lock()
		defer mu.Unlock()
		if at < 6 {
			t.Errorf("only %d streams broke", at)
		}
	})
}

// The owner holds its callers as long as hints are to come, and tells them when
// these cannot come for now.
func TestOwnerWaitsForHints(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 2, 1)
		const p = 1
		a, b := w.Node(1), w.Node(2)
		a.Fill(p, 2)
		a.Stop()
		b.MustHint(hosttest.KeyIn(p, 0), "newer", 1)
		var blocked atomic.Bool
		blocked.Store(true)
		w.Net.SetHook(func(f *hosttest.Passing) hosttest.Treatment {
			if hosttest.Hinted(f) && blocked.Load() {
				return hosttest.Sever
			}
			return hosttest.Deliver
		})
		a.Start()
		early, _ := a.Send(hosttest.Request(wire.OpRead, w.Ring(), "kv", hosttest.KeyIn(p, 0), ""))
		w.Until("the slot waits", func() bool { return a.Phase(p) == admission.Recovering })
		effect := hosttest.Request(wire.OpEffect, w.Ring(), "kv", hosttest.KeyIn(p, 1), "")
		effect.Effect = storage.AppendWrites(nil, []storage.Write{{Key: []byte("e"), Record: vnodes.Record{Stamp: vnodes.Stamp{Time: 1}}}})
		if got := a.Ask(effect); got.Code != wire.OK {
			t.Errorf("an effect meanwhile: %v", got)
		}
		a.Fill(p+1, 2) // other partitions serve

		b.Stop()
		if got := <-early; got.Code != wire.Unavailable || !strings.Contains(string(got.Body), string(b.ID)) {
			t.Fatalf("the holder has fallen silent: %v", got)
		}
		a.MustRefuse(hosttest.KeyIn(p, 0), wire.Unavailable)
		b.Start()
		blocked.Store(false)
		w.Settled()
		a.MustGet(hosttest.KeyIn(p, 0), "newer")
	})
}

// With several replicas the others know: an owner whose holder falls silent serves.
func TestReplicaDoesNotWaitForSilentHolder(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 3, 2)
		const p = 1
		a, c := w.Node(1), w.Node(3)
		a.Stop()
		c.MustHint(hosttest.KeyIn(p, 0), "newer", 1)
		w.Net.SetHook(func(f *hosttest.Passing) hosttest.Treatment {
			if hosttest.Hinted(f) {
				return hosttest.Sever
			}
			return hosttest.Deliver
		})
		a.Start()
		read, _ := a.Send(hosttest.Request(wire.OpRead, w.Ring(), "kv", hosttest.KeyIn(p, 1), ""))
		w.Until("the slot waits", func() bool { return a.Phase(p) == admission.Recovering })
		c.Stop()
		if got := <-read; got.Code != wire.OK {
			t.Errorf("%v", got)
		}
		w.Net.SetHook(nil)
		c.Start()
		w.Settled()
		a.MustGet(hosttest.KeyIn(p, 0), "newer")
	})
}

// All members know a holder of hints that a quorum has counted, also while it is down, after its
// restart, and after it hands them over.
func TestCountedHintsAreNoted(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 3, 2)
		const p = 1
		known := func(holder int) bool {
			return w.Node(2).Host.Load().Counted(hosttest.NodeID(holder), wire.ServiceID("kv"), p)
		}
		w.Node(1).Stop()
		w.Node(3).MustHint(hosttest.KeyIn(p, 0), "v", 1)
		if known(3) {
			t.Error("a hint that nobody counts is noted as one")
		}
		r := hosttest.Request(wire.OpEffect, w.Ring(), "kv", hosttest.KeyIn(p, 1), "")
		r.Effect = storage.AppendWrites(nil, []storage.Write{{Key: []byte(hosttest.KeyIn(p, 1)), Record: vnodes.Record{Stamp: vnodes.Stamp{Time: 1}}}})
		r.Flags, r.For = wire.FlagFallback|wire.FlagCounts, string(hosttest.NodeID(1))
		if got := w.Node(3).Ask(r); got.Code != wire.OK || !known(3) {
			t.Fatalf("%v; noted: %v", got, known(3))
		}
		w.Node(3).Restart()
		w.Node(3).MustHint(hosttest.KeyIn(p+1, 0), "v", 1) // its note is made anew
		w.Node(3).Stop()
		if !known(3) {
			t.Error("it is forgotten when the holder is down")
		}
		w.Node(3).Start()
		w.Node(3).Leaving.Store(true)
		w.Until("node 2 has them", func() bool { return w.Node(3).Host.Load().Holding() == 0 && !known(3) })
		if !known(2) {
			t.Error("it is forgotten when they are handed on")
		}
		w.Node(3).Leaving.Store(false)
		w.Node(1).Start()
		w.Settled()
		if known(2) {
			t.Error("it is not forgotten when the owner has them")
		}
	})
}

// A node that leaves hands the hints that it holds to another one.
func TestLeaverHandsHintsOver(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 3, 1)
		const p = 1
		w.Node(1).Stop()
		w.Node(2).MustHint(hosttest.KeyIn(p, 0), "kept", 1)
		w.Node(2).Leaving.Store(true)
		w.Until("node 3 has them", func() bool {
			return w.Node(2).Host.Load().Holding() == 0 && w.Node(3).Host.Load().Holding() == 1 && w.Node(2).Host.Load().Vacant()
		})
		w.Node(2).Stop()
		w.Node(3).Crash()
		w.Node(3).Start()
		w.Node(1).Start()
		w.Node(1).MustGet(hosttest.KeyIn(p, 0), "kept")
		w.Node(2).Leaving.Store(false)
		w.Node(2).Start()
		w.Settled()
	})
}

// The first node that a leaver offers its hints to does not take them: it has not got the
// service. The next one does.
func TestLeaverFindsAnotherHolder(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 4, 1, func(n *hosttest.Node) {
			if n.ID == hosttest.NodeID(3) {
				n.Services = []vnodes.Service{hosttest.Service("other", 0)}
			}
		})
		const p = 1
		w.Node(1).Stop()
		w.Node(2).MustHint(hosttest.KeyIn(p, 0), "kept", 1)
		w.Node(2).Leaving.Store(true)
		w.Until("node 4 has them", func() bool {
			return w.Node(2).Host.Load().Holding() == 0 && w.Node(4).Host.Load().Holding() == 1
		})
		w.Node(2).Leaving.Store(false)
		w.Node(1).Start()
		w.Settled()
		w.Node(1).MustGet(hosttest.KeyIn(p, 0), "kept")
	})
}

// Hints for a slot that has gone to another node follow it there; to this node
// itself, if it is the one.
func TestHintsFollowTheSlot(t *testing.T) {
	for _, to := range []int{2, 3} {
		hosttest.Subtest(t, fmt.Sprint("to node ", to), func(t *testing.T) {
			var away atomic.Bool
			away.Store(true)
			w := hosttest.NewWorld(t, 3, 1, func(n *hosttest.Node) {
				n.Tune = func(c *env.Config) {
					up := c.Up
					c.Up = func(id ring.NodeID) bool { return up(id) && !(id == hosttest.NodeID(1) && away.Load()) }
				}
			})
			const p = 1
			w.Node(1).Fill(p, 3)
			w.Node(2).MustHint(hosttest.KeyIn(p, 0), "newer", 1)
			s := w.Begin(hosttest.Move(p, 0, 1, to))
			w.Committed(s)
			w.Node(to).MustGet(hosttest.KeyIn(p, 1), "value1")
			w.Settled()
			w.Node(to).MustGet(hosttest.KeyIn(p, 0), "newer")
		})
	}
}

// Hints that reach the owner while its slot is sealed for a move are not
// acknowledged there: they would stay behind.
func TestHintsMeetASealedSlot(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		var away atomic.Bool
		away.Store(true)
		w := hosttest.NewWorld(t, 3, 1, func(n *hosttest.Node) {
			n.Tune = func(c *env.Config) {
				up := c.Up
				c.Up = func(id ring.NodeID) bool { return up(id) && !(id == hosttest.NodeID(1) && away.Load()) }
				c.SealTimeout = 10 * time.Second
			}
		})
		const p = 1
		w.Node(1).Fill(p, 3)
		w.Node(2).MustHint(hosttest.KeyIn(p, 0), "newer", 1)
		answered := make(chan wire.Code, 100)
		w.Net.SetHook(func(f *hosttest.Passing) hosttest.Treatment {
			switch {
			case f.Opened != wire.OpHandoff:
			case f.Ready() && f.From == hosttest.NodeID(1): // the target's READY to the source
				away.Store(false)
				select {
				case code := <-answered:
					if code == wire.OK {
						t.Error("a sealed slot has acknowledged a hint")
					}
				case <-f.Link.Closed:
				}
			case f.Answer && f.From == hosttest.NodeID(2) && f.N > 1:
				answered <- f.Code
			}
			return hosttest.Deliver
		})
		w.Committed(w.Begin(hosttest.Move(p, 0, 1, 3)))
		w.Settled()
		w.Node(3).MustGet(hosttest.KeyIn(p, 0), "newer")
	})
}

// Hints that come while their store is being delivered and dropped are either
// refused or delivered too, and survive a restart in between.
func TestHintsWhileDropping(t *testing.T) {
	testenv.Long(t)
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 2, 1)
		const p = 1
		var mu sync.Mutex
		var acked []string
		var writers sync.WaitGroup
		deadline := time.Now().Add(700 * time.Millisecond)
		for writer := range 4 {
			writers.Go(func() {
				for i := 0; time.Now().Before(deadline); i++ {
					key := fmt.Sprint("key", writer, "#", i)
					r := hosttest.Request(wire.OpEffect, w.Ring(), "kv", key, "")
					r.Partition, r.Gen = p, 1
					r.Effect = storage.AppendWrites(nil, []storage.Write{{Key: []byte(key), Record: vnodes.Record{Stamp: vnodes.Stamp{Time: clock.Time(time.Now()), ID: uint64(i)}}}})
					r.Flags, r.For = wire.FlagFallback, string(hosttest.NodeID(1))
					switch got := w.Node(2).Ask(r); got.Code {
					case wire.OK:
						mu.Lock()
						acked = append(acked, key)
						mu.Unlock()
					case wire.Moved:
					default:
						t.Errorf("hint: %v", got)
					}
					time.Sleep(testenv.Below(t, 4*time.Millisecond))
				}
			})
		}
		writers.Wait()
		w.Node(2).Crash()
		w.Node(2).Start()
		w.Settled()
		v := hosttest.VnodeOf(w.Node(1).Host.Load(), p)
		missing := 0
		for _, key := range acked {
			if _, ok, err := v.Store.Get([]byte(key)); !ok || err != nil {
				missing++
			}
		}
		if missing > 0 || len(acked) < 100 {
			t.Errorf("%d of %d acknowledged hints are missing", missing, len(acked))
		}
	})
}

// With storage in memory a restarted replica takes everything from the others
// before it counts for reads.
func TestMemoryReplicaCatchesUp(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 3, 3, hosttest.InMemory)
		const p = 1
		tr := w.StartTraffic("kv", 3, hosttest.KeysIn(p, 50))
		for i := 1; i <= 3; i++ {
			w.Node(i).Restart()
			w.Until("it serves again", func() bool {
				a := w.Node(i).Get(hosttest.KeyIn(p, 0))
				return a.Code == wire.OK && len(a.Body) > 0
			})
		}
		tr.End()
	})
}

// A service on fewer places than the list has catches up from those alone: the
// others have nothing of it, and nobody waits for them.
func TestMemorySlotOfSmallerServiceCatchesUp(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 3, 3, hosttest.InMemory, func(n *hosttest.Node) { n.Services = []vnodes.Service{hosttest.Service("kv", 2)} })
		for i := 1; i <= 2; i++ {
			w.Until("it serves", func() bool { return w.Node(i).Host.Load().CatchingUp() == 0 })
			w.Node(i).MustPut(hosttest.KeyIn(2, 0), "kept")
		}
		w.Node(2).Restart()
		w.Until("it has caught up", func() bool { return w.Node(2).Host.Load().CatchingUp() == 0 })
		w.Node(2).MustGet(hosttest.KeyIn(2, 0), "kept")
	})
}

// Hints go to their owner no faster than HintBytes says.
func TestHintsKeepToTheirRate(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		const p, records, chunk = 1, 50, 1 << 10
		w := hosttest.NewWorld(t, 2, 1, hosttest.InMemory, func(n *hosttest.Node) {
			n.Tune = func(c *env.Config) { c.ChunkBytes, c.HintBytes = chunk, chunk }
		})
		w.Node(1).Stop()
		value := strings.Repeat("v", 100)
		for i := range records {
			w.Node(2).MustHint(hosttest.KeyIn(p, i), value, 1)
		}
		begun := time.Now()
		w.Node(1).Start()
		w.Settled()
		w.Node(1).MustGet(hosttest.KeyIn(p, records-1), value)
		least := records * len(value) / chunk // whoever comes first need not wait
		if took := time.Since(begun); took < time.Duration(least-1)*time.Second || took > 2*time.Duration(least)*time.Second {
			t.Errorf("%d bytes came in %v, at %d a second", records*len(value), took, chunk)
		}
	})
}
