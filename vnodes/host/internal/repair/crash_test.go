package repair_test

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/admission"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/hosttest"
	"github.com/ringcore/ringcore/vnodes/internal/storagetest"
)

var errKilled = errors.New("killed here")

// killAt lets repairs of the node fail from a step on, as if it was killed there,
// and tells when it has come.
func killAt(n *hosttest.Node, step wire.Failpoint) (reached <-chan struct{}) {
	came := make(chan struct{})
	var dead atomic.Bool
	quick := n.Tune
	n.Tune = func(c *env.Config) {
		quick(c)
		c.Failpoint = func(at wire.Failpoint) error {
			if at == step && !dead.Swap(true) {
				close(came)
			}
			if dead.Load() {
				return errKilled
			}
			return nil
		}
	}
	return came
}

func awaitStep(n *hosttest.Node, reached <-chan struct{}) {
	n.World.T.Helper()
	n.World.Until("the step is reached", func() bool {
		select {
		case <-reached:
			return true
		default:
			return false
		}
	})
}

// A node is killed behind each durable step of a repair, with writes going on: it
// comes back catching, never serves a slot that is not whole, and gets there.
func TestKillDuringRepair(t *testing.T) {
	testenv.Long(t)
	for _, step := range []wire.Failpoint{
		wire.RepairNoted, wire.RepairAside, wire.RepairUnmarked, wire.RepairFilling, wire.RepairSalvaged, wire.RepairWhole, wire.RepairEnded,
	} {
		hosttest.Subtest(t, string(step), func(t *testing.T) {
			w := repairWorld(t, 3)
			n := w.Node(2)
			places := boltPlaces(t, flushed(n))
			stop := startReaders(w)
			n.Stop()
			quick := n.Tune
			reached := killAt(n, step)
			storagetest.FlipBit(t, n.SlotPath(repairP), places["value"])
			n.Start()
			hosttest.ScrubNow(t, n.Host.Load().Env.Disk)
			awaitStep(n, reached)
			if ph := n.Phase(repairP); ph == admission.Serving && step != wire.RepairEnded {
				t.Error("the slot serves in the middle of it")
			}
			stop()
			n.Crash()
			n.Tune = quick
			n.Start()
			rebuilt := int64(1)
			if step == wire.RepairEnded {
				rebuilt = 0
			}
			heals(n, rebuilt)
			w.Settled()
		})
	}
}

// What a catching slot has acknowledged survives a kill and the rest of the repair.
func TestEffectsDuringRepair(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := repairWorld(t, 3)
		n := w.Node(2)
		places := boltPlaces(t, flushed(n))
		n.Stop()
		quick := n.Tune
		reached := killAt(n, wire.RepairSalvaged)
		storagetest.FlipBit(t, n.SlotPath(repairP), places["value"])
		n.Start()
		hosttest.ScrubNow(t, n.Host.Load().Env.Disk)
		awaitStep(n, reached)
		a := w.Node(1).Put(hosttest.KeyIn(repairP, 500), "newer")
		e := hosttest.Request(wire.OpEffect, w.Ring(), "kv", hosttest.KeyIn(repairP, 500), "")
		e.Effect = a.Effect
		if b := n.Ask(e); b.Code != wire.OK {
			t.Fatalf("a catching slot refuses an effect: %v", b)
		}
		n.MustRefuse(hosttest.KeyIn(repairP, 500), wire.NotReadable)
		n.Crash()
		n.Tune = quick
		n.Start()
		heals(n, 1)
		n.MustGet(hosttest.KeyIn(repairP, 500), "newer")
	})
}

// Two of three copies are damaged: both are rebuilt, and each of them gives the
// other what it has left, so that a write on those two alone is not lost.
func TestTwoCopiesDamaged(t *testing.T) {
	testenv.Long(t)
	sim.Bubble(t, func(t *testing.T) {
		w := repairWorld(t, 3)
		for _, i := range []int{2, 3} { // a quorum without node 1
			w.Node(i).MustPut(hosttest.KeyIn(repairP, 600), "of two")
		}
		for _, i := range []int{2, 3} {
			n := w.Node(i)
			places := boltPlaces(t, flushed(n))
			n.Stop()
			storagetest.FlipBit(t, n.SlotPath(repairP), places["value"])
		}
		w.Node(2).Start()
		w.Node(3).Start()
		stop := startReaders(w)
		for _, i := range []int{2, 3} {
			hosttest.ScrubNow(t, w.Node(i).Host.Load().Env.Disk)
		}
		heals(w.Node(2), 1)
		heals(w.Node(3), 1)
		stop()
		for _, i := range []int{2, 3} {
			w.Node(i).MustGet(hosttest.KeyIn(repairP, 600), "of two")
		}
	})
}

// All copies are damaged: nobody takes an empty one for the truth. What is not
// damaged is served, the rest is refused with the place.
func TestAllCopiesDamaged(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := repairWorld(t, 3)
		for i := 1; i <= 3; i++ {
			n := w.Node(i)
			places := boltPlaces(t, flushed(n))
			n.Stop()
			storagetest.FlipBit(t, n.SlotPath(repairP), places["meta"])
		}
		for i := 1; i <= 3; i++ {
			w.Node(i).Start()
		}
		for i := 1; i <= 3; i++ {
			n := w.Node(i)
			hosttest.ScrubNow(t, n.Host.Load().Env.Disk)
			w.Until("it is known", func() bool { return len(n.Host.Load().Faults()) == 1 })
		}
		for i := 1; i <= 3; i++ {
			n := w.Node(i)
			w.Until("a repair was tried", func() bool { return n.Host.Load().FaultCounts().Failed > 1 })
			if a := n.Get(hosttest.KeyIn(repairP, 0)); a.Code != wire.Corrupt || !strings.Contains(a.String(), "kv/p0003.bolt") {
				t.Errorf("node %d: %v", i, a)
			}
			n.MustGet(hosttest.KeyIn(repairP+1, 0), "")
			if f := n.Host.Load().Faults()[0]; f.State != env.FaultCorrupt || f.Partition != repairP || f.Service != "kv" || !strings.Contains(f.Reason, "meta page") {
				t.Errorf("node %d: %+v", i, f)
			}
		}
	})
}

// The ring changes while a slot is rebuilt: another replica moves, the slot itself
// is to move, or goes away.
func TestRingChangesDuringRepair(t *testing.T) {
	testenv.Long(t)
	for what, step := range map[string]ring.Step{
		"another moves": hosttest.Move(repairP, 2, 3, 4),
		"it moves":      hosttest.Move(repairP, 1, 2, 4),
		"it swaps":      hosttest.Swap(repairP, 0, 1, 1, 2),
		"another goes":  hosttest.Drop(repairP, 2, 3),
	} {
		hosttest.Subtest(t, what, func(t *testing.T) {
			w := repairWorld(t, 4)
			n := w.Node(2)
			places := boltPlaces(t, flushed(n))
			stop := startReaders(w)
			var once atomic.Bool
			begun := make(chan struct{})
			w.Net.SetHook(func(f *hosttest.Passing) hosttest.Treatment {
				if f.Opened == wire.OpPull && !f.Answer && !once.Swap(true) {
					close(begun) // the repair has come as far as that, and has to try again
					return hosttest.Sever
				}
				return hosttest.Deliver
			})
			storagetest.FlipBit(t, n.SlotPath(repairP), places["value"])
			hosttest.ScrubNow(t, n.Host.Load().Env.Disk)
			awaitStep(n, begun)
			s := w.Begin(step)
			w.Committed(s)
			w.Settled()
			stop()
			for _, x := range w.Ring().Assignments[repairP].Replicas {
				y := w.Nodes[x.Node]
				w.Until("whole", func() bool { return healthy(y, repairP, repairRecords) })
			}
			if Faults := n.Host.Load().Faults(); len(Faults) > 0 {
				t.Errorf("%+v", Faults)
			}
			if asides, _ := n.Host.Load().Env.Disk.ListQuarantined(); len(asides) > 0 {
				t.Errorf("%v", asides)
			}
		})
	}
}

// Of two replicas one is rebuilt, and the other is to go: it stays until the records
// are where they will be alone.
func TestReplicaGoesDuringRepair(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 3, 2, hosttest.QuickRepairs)
		replicate(w, repairP, repairRecords)
		n := w.Node(1)
		places := boltPlaces(t, flushed(n))
		var blocked atomic.Bool
		blocked.Store(true)
		begun := make(chan struct{})
		var once atomic.Bool
		w.Net.SetHook(func(f *hosttest.Passing) hosttest.Treatment {
			if f.Opened != wire.OpPull || !blocked.Load() {
				return hosttest.Deliver
			}
			if !once.Swap(true) {
				close(begun)
			}
			return hosttest.Sever
		})
		storagetest.FlipBit(t, n.SlotPath(repairP), places["value"])
		hosttest.ScrubNow(t, n.Host.Load().Env.Disk)
		awaitStep(n, begun)
		w.Begin(hosttest.Drop(repairP, 1, 2))
		w.Until("the drop was tried", func() bool { return strings.Contains(w.Node(2).Log.String(), "is rebuilt first") })
		if len(w.State().Open) != 1 {
			t.Fatal("the last whole copy has gone")
		}
		blocked.Store(false)
		w.Until("it has gone", func() bool { return len(w.State().Open) == 0 })
		w.Settled()
		heals(n, 1)
	})
}

// Dropping a replica first detects unnoticed damage in the one that remains.
func TestReplicaGoesFromDamagedOne(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 3, 2, hosttest.QuickRepairs)
		replicate(w, repairP, repairRecords)
		n := w.Node(1)
		places := boltPlaces(t, flushed(n))
		replicate(w, repairP, repairRecords) // newer versions are in the tables: nobody reads the file
		storagetest.FlipBit(t, n.SlotPath(repairP), places["value"])
		w.Do(hosttest.Drop(repairP, 1, 2))
		heals(n, 1)
	})
}
