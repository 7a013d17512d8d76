package handoff_test

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/admission"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/hosttest"
	"github.com/ringcore/ringcore/vnodes/host/internal/journal"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// Each kind of step, under traffic: nothing acknowledged is lost, nothing is read
// that was replaced, two nodes never serve one slot, and in the end all files are
// where the ring says and nowhere else.
func TestStepsUnderTraffic(t *testing.T) {
	testenv.Long(t)
	for name, c := range map[string]struct {
		replicas int
		steps    func(p ring.Partition) []ring.Step
	}{
		"move": {1, func(p ring.Partition) []ring.Step {
			return []ring.Step{hosttest.Move(p, 0, 1, 2), hosttest.Move(p, 0, 2, 3), hosttest.Move(p, 0, 3, 1)}
		}},
		"swap": {2, func(p ring.Partition) []ring.Step {
			return []ring.Step{hosttest.Swap(p, 0, 1, 1, 2), hosttest.Swap(p, 0, 1, 2, 1)}
		}},
		"add and drop": {1, func(p ring.Partition) []ring.Step {
			return []ring.Step{hosttest.Add(p, 1, 2), hosttest.Add(p, 2, 3), hosttest.Drop(p, 2, 3), hosttest.Swap(p, 0, 1, 1, 2), hosttest.Drop(p, 1, 1), hosttest.Add(p, 1, 3)}
		}},
		"move of three": {3, func(p ring.Partition) []ring.Step {
			return []ring.Step{hosttest.Move(p, 1, 2, 4), hosttest.Move(p, 0, 1, 2), hosttest.Swap(p, 0, 2, 2, 3), hosttest.Drop(p, 2, 2)}
		}},
	} {
		for _, storage := range []string{"disk", "memory"} {
			hosttest.Subtest(t, name+" "+storage, func(t *testing.T) {
				w := hosttest.NewWorld(t, 4, c.replicas, hosttest.SmallChunks, func(n *hosttest.Node) {
					n.Memory = storage == "memory"
					n.Services = []vnodes.Service{hosttest.Service("one", 1), hosttest.Service("all", 3)}
				})
				w.GuardOwners()
				const p = 3
				one := w.StartTraffic("one", 1, hosttest.KeysIn(p, 60))
				all := w.StartTraffic("all", 3, hosttest.KeysIn(p, 60))
				for _, s := range c.steps(p) {
					one.Advance()
					all.Advance()
					w.Committed(w.Begin(s))
				}
				w.Settled()
				one.End()
				all.End()
			})
		}
	}
}

// What the source answers after a move, and what the target answers before it.
func TestMove(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 2, 1, hosttest.SmallChunks)
		const p, records = 2, 300
		a, b := w.Node(1), w.Node(2)
		a.Fill(p, records)
		file := a.Host.Load().Env.Services[wire.ServiceID("kv")].File(p)
		old := w.Ring()

		// The target serves nothing before the commit, however far the transfer is.
		var frames atomic.Int64
		w.Net.SetHook(func(f *hosttest.Passing) hosttest.Treatment {
			if f.Opened == wire.OpHandoff && frames.Add(1)%5 == 0 {
				if got := b.Get(hosttest.KeyIn(p, 0)); got.Code != wire.Moved {
					t.Errorf("the target answers a read: %v", got)
				}
			}
			return hosttest.Deliver
		})
		w.SetFate(func(*hosttest.Node, journal.Session) hosttest.Fate {
			b.MustRefuse(hosttest.KeyIn(p, 0), wire.Moved)
			if ph := a.Phase(p); ph != admission.Proposed {
				t.Errorf("the source proposes in phase %d", ph)
			}
			return hosttest.Applied
		})
		w.Do(hosttest.Move(p, 0, 1, 2))
		if frames.Load() < 10 {
			t.Errorf("only %d frames", frames.Load())
		}
		b.Filled(p, records)
		a.MustRefuse(hosttest.KeyIn(p, 0), wire.Moved)
		if got := a.Ask(hosttest.Request(wire.OpRead, old, "kv", hosttest.KeyIn(p, 0), "")); got.Code != wire.Moved || got.Epoch != uint64(w.Ring().Epoch) {
			t.Errorf("a read planned with the old ring: %v, epoch %d", got, got.Epoch)
		}
		if names, err := a.Host.Load().Env.Storage.List(); err != nil || slices.Contains(names, file) {
			t.Errorf("files of the source %v, %v", names, err)
		}
		if !a.Host.Load().Vacant() || b.Host.Load().Vacant() {
			t.Error("the source is not vacant, or the target is")
		}
	})
}

// A request held while the switch is on is answered MOVED as soon as it is done.
func TestHeldRequestsMove(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 2, 1)
		const p = 2
		a := w.Node(1)
		a.Fill(p, 3)
		var held []<-chan hosttest.Answer
		w.SetFate(func(*hosttest.Node, journal.Session) hosttest.Fate {
			for _, op := range []wire.Op{wire.OpCommand, wire.OpRead, wire.OpEffect} {
				r := hosttest.Request(op, w.Ring(), "kv", hosttest.KeyIn(p, 0), "put held")
				r.Effect = storage.AppendWrites(nil, []storage.Write{{Key: []byte("x"), Record: vnodes.Record{Stamp: vnodes.Stamp{Time: 1}}}})
				done, _ := a.Send(r)
				held = append(held, done)
			}
			return hosttest.Applied
		})
		w.Do(hosttest.Move(p, 0, 1, 2))
		for i, h := range held {
			if got := <-h; got.Code != wire.Moved {
				t.Errorf("request %d: %v", i, got)
			}
		}
	})
}

// The stream breaks after any number of frames, in both directions: the transfer is
// tried again and loses nothing.
func TestBrokenStreams(t *testing.T) {
	testenv.Long(t)
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 2, 1, hosttest.SmallChunks)
		const p, records = 5, 40
		w.Node(1).Fill(p, records)
		for at, broke := 0, true; broke; at++ {
			var severed atomic.Bool
			w.Net.SetHook(func(f *hosttest.Passing) hosttest.Treatment {
				if f.Opened != wire.OpHandoff || f.N != at || severed.Swap(true) {
					return hosttest.Deliver
				}
				return hosttest.Sever
			})
			from, to := 1+at%2, 2-at%2
			w.Do(hosttest.Move(p, 0, from, to))
			w.Node(to).Filled(p, records)
			if broke = severed.Load(); !broke && at < 8 {
				t.Errorf("a transfer of %d frames", at)
			}
		}
	})
}

// The target's copy differs from the source: it is not READY, and the whole is sent
// again.
func TestDigestMismatch(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 2, 1, hosttest.SmallChunks)
		const p, records = 5, 60
		w.Node(1).Fill(p, records)
		var chunks, refused atomic.Int64
		w.Net.SetHook(func(f *hosttest.Passing) hosttest.Treatment {
			if f.Opened == wire.OpHandoff && f.Kind == wire.KindChunk && !f.Answer && chunks.Add(1) == 2 {
				// A record that the fold has passed and no tail has noted.
				v := hosttest.VnodeOf(w.Node(1).Host.Load(), p)
				if err := hosttest.AppendWait(v.Store, []storage.Write{{Key: []byte("!"), Record: vnodes.Record{Stamp: vnodes.Stamp{Time: 1}, Value: []byte("late")}}}); err != nil {
					t.Error(err)
				}
			}
			if f.Ready() && f.Code == wire.Conflict {
				refused.Add(1)
			}
			return hosttest.Deliver
		})
		w.Do(hosttest.Move(p, 0, 1, 2))
		if refused.Load() != 1 {
			t.Errorf("refused %d times", refused.Load())
		}
		w.Node(2).Filled(p, records)
		v := hosttest.VnodeOf(w.Node(2).Host.Load(), p)
		if r, ok, err := v.Store.Get([]byte("!")); !ok || err != nil || string(r.Value) != "late" {
			t.Errorf("the late record: %q, %v, %v", r.Value, ok, err)
		}
	})
}

// The leader aborts the session at each point before the commit: the source serves
// on, the target keeps nothing, and the next session goes through.
func TestAbort(t *testing.T) {
	testenv.Long(t)
	const p, records = 4, 60
	for _, at := range []string{"open", "fold", "sealed", "ready", "proposed"} {
		hosttest.Subtest(t, at, func(t *testing.T) {
			w := hosttest.NewWorld(t, 2, 1, hosttest.SmallChunks)
			w.Node(1).Fill(p, records)
			var aborted atomic.Bool
			abort := func() {
				if aborted.CompareAndSwap(false, true) {
					w.Abort("s001")
				}
			}
			w.Net.SetHook(func(f *hosttest.Passing) hosttest.Treatment {
				switch {
				case f.Opened != wire.OpHandoff || aborted.Load():
				case at == "open" && f.N == 0, at == "fold" && f.N == 5, at == "sealed" && f.End(), at == "ready" && f.Ready():
					abort()
				}
				return hosttest.Deliver
			})
			w.SetFate(func(*hosttest.Node, journal.Session) hosttest.Fate {
				if at == "proposed" {
					abort()
				}
				return hosttest.Applied
			})
			w.Begin(hosttest.Move(p, 0, 1, 2))
			w.Until("aborted", aborted.Load)
			w.Settled()
			if w.State().Ended["s001"] {
				t.Fatal("the session was committed")
			}
			w.Node(1).Filled(p, records)
			w.Node(2).MustRefuse(hosttest.KeyIn(p, 0), wire.Moved)
			w.Do(hosttest.Move(p, 0, 1, 2))
			w.Node(2).Filled(p, records)
		})
	}
}

// A target that does not answer the end of a transfer keeps the writers waiting for
// no longer than the seal's time.
func TestSealEnds(t *testing.T) {
	testenv.Long(t)
	for _, silent := range []string{"ready", "chunk"} {
		hosttest.Subtest(t, silent, func(t *testing.T) {
			w := hosttest.NewWorld(t, 2, 1, func(n *hosttest.Node) {
				n.Tune = func(c *env.Config) { c.SealTimeout, c.ChunkBytes = 250*time.Millisecond, 1 }
			})
			const p = 4
			a := w.Node(1)
			a.Fill(p, 40)
			var stalled atomic.Int64
			w.Net.SetHook(func(f *hosttest.Passing) hosttest.Treatment {
				if f.Opened != wire.OpHandoff || !f.Answer || stalled.Load() > 2 {
					return hosttest.Deliver
				}
				// From the seal on the target says nothing.
				if silent == "ready" && f.Ready() || silent == "chunk" && a.Phase(p) == admission.Sealed {
					stalled.Add(1)
					return hosttest.Lose
				}
				return hosttest.Deliver
			})
			s := w.Begin(hosttest.Move(p, 0, 1, 2))
			began := time.Now()
			for i := 0; !w.State().Ended[s.ID]; i++ {
				if got := a.Put(hosttest.KeyIn(p, i%40), fmt.Sprint("value", i%40)); got.Code != wire.OK && got.Code != wire.Moved {
					t.Fatalf("put: %v", got)
				}
			}
			if took := time.Since(began); took > 15*time.Second {
				t.Errorf("took %v", took)
			}
			if silent == "ready" && stalled.Load() == 0 {
				t.Error("nothing was lost")
			}
			w.Settled()
			w.Node(2).Filled(p, 40)
		})
	}
}

// A switch is proposed only by a source that has just heard of a leader.
func TestNoProposalWithoutLeader(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 2, 1)
		const p = 1
		w.Node(1).Fill(p, 3)
		w.Node(1).View.Load().Contact.Store(int64(time.Hour))
		w.SetFate(func(n *hosttest.Node, _ journal.Session) hosttest.Fate {
			if n.View.Load().Contact.Load() > 0 {
				t.Error("proposed although no leader is there")
			}
			return hosttest.Applied
		})
		s := w.Begin(hosttest.Move(p, 0, 1, 2))
		w.Until("the transfer waits for a leader", func() bool {
			all := w.Node(1).Host.Load().Progress()
			return len(all) == 1 && all[0].Phase == "tail" && all[0].Records == 3
		})
		w.Node(1).MustPut(hosttest.KeyIn(p, 0), "value0")
		w.Node(1).View.Load().Contact.Store(0)
		w.Committed(s)
		w.Settled()
		w.Node(2).Filled(p, 3)
	})
}

// A slot that waits for its hints can be asked to move: it does when they are here.
func TestRecoveringSlotMoves(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 3, 1)
		const p = 1
		w.Node(1).Fill(p, 3)
		w.Node(1).Stop()
		w.Node(2).MustHint(hosttest.KeyIn(p, 0), "newer", 1)
		var blocked atomic.Bool
		blocked.Store(true)
		w.Net.SetHook(func(f *hosttest.Passing) hosttest.Treatment {
			if hosttest.Hinted(f) && blocked.Load() {
				return hosttest.Sever
			}
			return hosttest.Deliver
		})
		w.Node(1).Start()
		s := w.Begin(hosttest.Move(p, 0, 1, 3))
		w.Until("an attempt has ended", func() bool { return strings.Contains(w.Node(1).Log.String(), "transfer attempt ended") })
		if ph := w.Node(1).Phase(p); ph != admission.Recovering {
			t.Errorf("phase %d", ph)
		}
		blocked.Store(false)
		w.Committed(s)
		w.Settled()
		w.Node(3).MustGet(hosttest.KeyIn(p, 0), "newer")
		w.Node(3).MustGet(hosttest.KeyIn(p, 1), "value1")
	})
}
