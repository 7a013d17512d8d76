package repair_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/admission"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/clock"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/hosttest"
	"github.com/ringcore/ringcore/vnodes/host/internal/journal"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// compareRound has the node compare what it drives, without rest.
func compareRound(n *hosttest.Node) {
	m := n.Host.Load()
	m.Repairer.Round()
}

// compact has the node write a file anew for its slot of p.
func compact(n *hosttest.Node, p ring.Partition, at uint64) {
	n.World.T.Helper()
	seed(n, p, old("compacted", at, "v"))
	if err := n.Host.Load().Env.Disk.Flush(); err != nil {
		n.World.T.Fatal(err)
	}
}

func sendEffect(n *hosttest.Node, w storage.Write, flags wire.Flags) hosttest.Answer {
	r := hosttest.Request(wire.OpEffect, n.World.Ring(), "kv", string(w.Key), "")
	r.Flags, r.Effect = flags, storage.AppendWrites(nil, []storage.Write{w})
	return n.Ask(r)
}

// A deletion of which a replica that is down has not heard stays until that one has
// compared; then it goes in two rounds, and nothing older comes back from anywhere.
func TestTombstonesGoWhenAllHaveCompared(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 3, 3, quickCompares)
		const p = compareP
		key := hosttest.KeyIn(p, 0)
		for i := 1; i <= 3; i++ {
			seed(w.Node(i), p, old(key, 1, "old"))
		}
		w.Node(3).Stop()
		for i := 1; i <= 2; i++ {
			seed(w.Node(i), p, old(key, 2, ""))
		}
		for range 3 {
			compareRound(w.Node(1))
		}
		compact(w.Node(1), p, 3)
		if f := w.State().Watermarks[p]; f.Watermark > 0 || w.Node(1).Tombstones(p) != 1 {
			t.Fatalf("while a replica was down: watermark %+v, %d tombstones", f, w.Node(1).Tombstones(p))
		}
		w.Node(3).Start()
		w.Node(3).MustGet(key, "old")
		w.Until("node 3 can be compared", func() bool { return w.Node(3).Phase(p) == admission.Serving })
		compareRound(w.Node(1)) // moves the tombstone, and compares again
		w.Node(3).MustGet(key, "")
		first := w.State().Watermarks[p]
		if first.Watermark == 0 || first.Reap != 0 {
			t.Fatalf("watermark %+v after the first round", first)
		}
		compact(w.Node(1), p, 4)
		if got := w.Node(1).Tombstones(p); got != 1 {
			t.Errorf("%d tombstones after one round", got)
		}
		system.Sleep(t.Context(), 2*time.Millisecond) // the next watermark has a later time
		compareRound(w.Node(1))
		if f := w.State().Watermarks[p]; f.Reap != first.Watermark {
			t.Fatalf("watermark %+v after %+v", f, first)
		}
		for i := 1; i <= 3; i++ {
			compact(w.Node(i), p, 5)
			if got := w.Node(i).Tombstones(p); got != 0 {
				t.Errorf("node %d has %d tombstones", i, got)
			}
		}
		late := old(key, 1, "old")
		for _, flags := range []wire.Flags{wire.FlagFresh, 0} {
			a := sendEffect(w.Node(2), late, flags)
			if stamp, err := wire.ParseStamp(a.Body); a.Code != wire.Superseded || err != nil || stamp.Time < first.Watermark {
				t.Errorf("a late effect: %v", a)
			}
		}
		r := hosttest.Request(wire.OpEffect, w.Ring(), "kv", key, "")
		r.Effect, r.Flags, r.For = storage.AppendWrites(nil, []storage.Write{late}), wire.FlagFallback, string(hosttest.NodeID(2))
		if a := w.Node(1).Ask(r); a.Code != wire.OK {
			t.Errorf("a late hint: %v", a)
		}
		w.Settled() // it has been delivered, and left out
		w.Node(2).MustGet(key, "")
		if got := w.Node(2).Host.Load().CompareCounts().Late; got != 3 {
			t.Errorf("%d late records were counted", got)
		}
		if a := w.Node(2).Put(key, "new"); a.Code != wire.OK {
			t.Errorf("a new write: %v", a)
		}
	})
}

// Tombstones in memory go too.
func TestTombstonesInMemoryGo(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 2, 2, func(n *hosttest.Node) { quickCompares(n); n.Memory = true })
		for i := 1; i <= 2; i++ {
			w.Until("slots serve", func() bool { return w.Node(i).Host.Load().CatchingUp() == 0 })
			seed(w.Node(i), compareP, old("deleted", 1, ""), old("live", 1, "v"))
		}
		w.Until("the tombstone is gone", func() bool { // a round may be told to come again
			compareRound(w.Node(1))
			w.Node(1).Host.Load().Repairer.CollectInMemory()
			gone := w.Node(1).Tombstones(compareP) == 0
			if gone && w.State().Watermarks[compareP].Reap == 0 {
				t.Fatal("it went too early")
			}
			return gone
		})
		if err := storeModel(w, 1, compareP).miscounts(t, w.Node(1).StoreOf(compareP)); err != nil {
			t.Error(err)
		}
		if _, moved := compareAt(w.Node(2), compareP); moved.Moved() > 0 {
			t.Errorf("moved %+v", moved)
		}
	})
}

// A lost record is restored from another replica even if it is below the GC watermark.
func TestLostRecordsBelowWatermarkAreRestored(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 3, 3, quickCompares)
		key := hosttest.KeyIn(compareP, 0)
		seed(w.Node(1), compareP, old(key, 1, "v"))
		compareRound(w.Node(1))
		if w.State().Watermarks[compareP].Watermark == 0 {
			t.Fatal("the watermark has not risen")
		}
		b := w.Node(2)
		b.Stop()
		forgetSlot(t, b, compareP)
		b.Start()
		b.MustGet(key, "")
		w.Until("node 2 can be compared", func() bool { return b.Phase(compareP) == admission.Serving })
		compareAt(w.Node(1), compareP)
		b.MustGet(key, "v")
	})
}

// forgetSlot deletes the node's file of p so that nobody notices.
func forgetSlot(t *testing.T, n *hosttest.Node, p ring.Partition) {
	t.Helper()
	d, err := storage.OpenDisk(n.Dir(), storage.Options{FS: n.Machine.Start().Files(), Logger: n.Log.Logger()})
	if err != nil {
		t.Fatal(err)
	}
	name := fmt.Sprintf("kv/p%04d.bolt", p)
	if err := d.Remove(name); err != nil {
		t.Error(err)
	}
	if err := d.Close(); err != nil {
		t.Error(err)
	}
	j, err := journal.Open(n.Dir() + "/journal.bolt")
	if err != nil {
		t.Fatal(err)
	}
	if err := j.UnmarkFile(name); err != nil {
		t.Error(err)
	}
	if err := j.Close(); err != nil {
		t.Error(err)
	}
}

// The GC watermark does not rise while a member keeps hints, is unreachable, or has a clock behind
// it.
func TestWatermarkWaits(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		var behind atomic.Int64
		w := hosttest.NewWorld(t, 4, 3, quickCompares, func(n *hosttest.Node) {
			n.TunedBy(func(c *env.Config) {
				if n.ID == hosttest.NodeID(4) {
					c.Now = func() time.Time { return time.Now().Add(-time.Duration(behind.Load())) }
				}
			})
		})
		watermark := func(p ring.Partition) uint64 { return w.State().Watermarks[p].Watermark }
		behind.Store(int64(time.Hour))
		compareRound(w.Node(1))
		if watermark(0) > 0 {
			t.Error("a watermark rose above a member's clock")
		}
		behind.Store(0)
		w.Node(4).Stop() // it has no slot
		compareRound(w.Node(1))
		if watermark(0) > 0 {
			t.Error("a watermark rose while a member was down")
		}
		w.Node(4).Start()
		w.Node(2).Stop()
		w.Node(4).MustHint(hosttest.KeyIn(compareP, 0), "kept", 2)
		w.Node(4).Stop()
		w.Node(2).Start()
		w.Net.SetHook(func(f *hosttest.Passing) hosttest.Treatment {
			if hosttest.Hinted(f) {
				return hosttest.Sever
			}
			return hosttest.Deliver
		})
		w.Node(4).Start()
		w.Node(2).AwaitComparable(0)
		compareRound(w.Node(1))
		if watermark(0) == 0 || watermark(compareP) > 0 {
			t.Errorf("watermarks %+v while hints are kept for partition %d", w.State().Watermarks, compareP)
		}
		w.Net.SetHook(nil)
		w.Settled()
		w.Node(2).AwaitComparable(compareP)
		compareRound(w.Node(1))
		if watermark(compareP) == 0 {
			t.Error("the watermark has not risen when the hints were delivered")
		}
	})
}

// No member stamps below a GC watermark, even after a restart with its clock set back.
func TestNoStampBelowWatermark(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		var behind atomic.Int64
		w := hosttest.NewWorld(t, 2, 2, quickCompares, func(n *hosttest.Node) {
			n.TunedBy(func(c *env.Config) {
				c.Now = func() time.Time { return time.Now().Add(-time.Duration(behind.Load())) }
			})
		})
		if _, err := w.Node(2).Host.Load().Repairer.Keeps(clock.Time(time.Now().Add(-time.Second))); err != nil {
			t.Fatal(err)
		}
		passed := w.Node(2).Host.Load().Env.Clock.Latest()
		behind.Store(int64(time.Hour))
		w.Node(2).Crash()
		w.Node(2).Start()
		if at, err := w.Node(2).Host.Load().Env.Clock.Now(); at <= passed || err != nil {
			t.Errorf("time %d after %d was passed, %v", at, passed, err)
		}
	})
}

// fate of what a coordinator has sent to another slot.
type effectOnItsWay struct {
	to int
	w  storage.Write
}

// resurrection runs random writes and deletions on replicas that come and go, with
// effects that arrive at any time later, hints, comparisons and compaction.
type resurrection struct {
	w     *hosttest.World
	rng   *rand.Rand
	clock *atomic.Int64 // ms
	want  map[string]vnodes.Record
	late  []effectOnItsWay
	step  uint64
}

func (x *resurrection) up() (up []int) {
	for i := 1; i <= 3; i++ {
		if x.w.Node(i).Up() {
			up = append(up, i)
		}
	}
	return up
}

func (x *resurrection) any() *hosttest.Node {
	up := x.up()
	return x.w.Node(up[x.rng.IntN(len(up))])
}

func (x *resurrection) write() {
	key := hosttest.KeyIn(compareP, x.rng.IntN(5))
	body := "del"
	if x.rng.IntN(2) == 0 {
		body = fmt.Sprint("put ", x.step)
	}
	c := x.any()
	a := c.Ask(hosttest.Request(wire.OpCommand, x.w.Ring(), "kv", key, body))
	if a.Code != wire.OK {
		return // it waits for hints still
	}
	writes, err := storage.ParseWrites(a.Effect)
	if err != nil {
		x.w.T.Fatal(err)
	}
	if have := x.want[key]; newer(&writes[0].Record, &have) {
		x.want[key] = writes[0].Record
	}
	for i := 1; i <= 3; i++ {
		to := x.w.Node(i)
		switch chance := x.rng.IntN(10); {
		case to == c:
		case chance < 5 && to.Up():
			sendEffect(to, writes[0], wire.FlagFresh)
		case chance < 8:
			r := hosttest.Request(wire.OpEffect, x.w.Ring(), "kv", key, "")
			r.Effect, r.Flags, r.For = a.Effect, wire.FlagFallback, string(to.ID)
			if k := x.any(); k != to {
				k.Ask(r)
				continue
			}
			fallthrough
		default:
			x.late = append(x.late, effectOnItsWay{i, writes[0]})
		}
	}
}

func (x *resurrection) arrive() {
	if len(x.late) == 0 {
		return
	}
	i := x.rng.IntN(len(x.late))
	if e := x.late[i]; x.w.Node(e.to).Up() {
		sendEffect(x.w.Node(e.to), e.w, wire.FlagFresh)
		x.late = slices.Delete(x.late, i, i+1)
	}
}

func (x *resurrection) one() {
	x.step++
	switch op := x.rng.IntN(20); {
	case op < 8:
		x.write()
	case op < 12:
		x.arrive()
	case op < 14:
		x.clock.Add(5000)
	case op < 17:
		compareRound(x.any())
	case op == 17 && len(x.up()) == 3:
		x.reap()
	case op == 18 && len(x.up()) == 3:
		x.any().Stop()
	default:
		x.startAll()
	}
}

// reap lets hints arrive, and two watermarks rise.
func (x *resurrection) reap() {
	x.w.Settled()
	for range 2 {
		x.clock.Add(5000)
		compareRound(x.w.Node(1))
	}
	for i := 1; i <= 3; i++ {
		compact(x.w.Node(i), compareP, x.step)
	}
}

func (x *resurrection) startAll() {
	for i := 1; i <= 3; i++ {
		if n := x.w.Node(i); !n.Up() {
			n.Start()
		}
	}
}

// end lets everything arrive and be compared.
func (x *resurrection) end() {
	x.startAll()
	for len(x.late) > 0 {
		x.arrive()
	}
	x.w.Settled()
	x.clock.Add(5000)
	for i := 1; i <= 3; i++ {
		x.w.Node(i).AwaitComparable(compareP)
	}
	compareAt(x.w.Node(1), compareP)
}

// Whatever is lost or late on its way, however often tombstones are collected: each key
// ends as its newest write has left it, on every replica.
func TestNothingResurrects(t *testing.T) {
	testenv.Long(t)
	sim.Bubble(t, func(t *testing.T) {
		var clock atomic.Int64
		clock.Store(time.Now().UnixMilli())
		w := hosttest.NewWorld(t, 3, 3, quickCompares, func(n *hosttest.Node) {
			n.TunedBy(func(c *env.Config) {
				c.WatermarkLag = time.Second
				c.Now = func() time.Time { return time.UnixMilli(clock.Load()) }
			})
		})
		seed := testenv.Rand(t).Uint64()
		x := &resurrection{w: w, rng: rand.New(rand.NewPCG(seed, 1)), clock: &clock, want: make(map[string]vnodes.Record)}
		for range 6 {
			for range 60 {
				x.one()
			}
			x.end()
			live := alike(w, compareP, 1, 2, 3)
			for key, r := range x.want {
				if got, has := live[key]; has == r.Deleted() || has && got != fmt.Sprint(r.Stamp, string(r.Value)) {
					t.Fatalf("seed %d: key %s is %q, its newest write %+v", seed, key, got, r)
				}
			}
		}
		// When all is quiet every tombstone goes.
		for range 2 {
			clock.Add(time.Hour.Milliseconds())
			compareRound(w.Node(1))
		}
		for i := 1; i <= 3; i++ {
			compact(w.Node(i), compareP, x.step+1)
			if got := w.Node(i).Tombstones(compareP); got > 0 {
				t.Errorf("seed %d: %d tombstones are left on node %d", seed, got, i)
			}
		}
	})
}

// Replicas that differ in records far ahead of the time compare them like any others.
func TestRecordsFarAheadAreCompared(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 2, 2, quickCompares)
		key := hosttest.KeyIn(compareP, 0)
		far := storage.Write{Key: []byte(key), Record: vnodes.Record{Stamp: vnodes.Stamp{Time: clock.Time(time.Now().Add(time.Hour)), Node: 1, ID: 1}, Value: []byte("ahead")}}
		w.Node(1).MustPut(key, "older")
		w.Node(2).MustPut(key, "older too")
		seed(w.Node(1), compareP, far)
		w.Until("a round brings the record", func() bool { // the first may find the other too young to judge
			compareRound(w.Node(1))
			return string(w.Node(2).Get(key).Body) == "ahead"
		})
	})
}
