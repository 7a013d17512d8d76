package host_test

import (
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/hosttest"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// With the log stalled a node answers reads; commands that wait in its queue are
// told when their deadline has passed.
func TestStalledNodeReads(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 1, 1)
		n := w.Node(1)
		n.MustPut("a", "1")
		n.SetDisk(func(d *sim.Disk) { d.Hung = true })
		defer n.HealDisk()
		waits, _ := n.Send(hosttest.Request(wire.OpCommand, w.Ring(), "kv", "a", "put 2"))
		time.Sleep(time.Millisecond)
		if got := n.Get("a"); string(got.Body) != "1" {
			t.Errorf("read: %v", got)
		}
		late := hosttest.Request(wire.OpCommand, w.Ring(), "kv", "a", "put 3")
		late.Deadline = time.Now().Add(-time.Millisecond)
		if got := n.Ask(late); got.Code != wire.Deadline {
			t.Errorf("%v", got)
		}
		n.HealDisk()
		if got := <-waits; got.Code != wire.OK {
			t.Errorf("%v", got)
		}
		if got := n.Get("a"); string(got.Body) != "2" {
			t.Errorf("read: %v", got)
		}
	})
}

// setFree says how much of its disk is free, and returns when the node has seen it.
func setFree(n *hosttest.Node, free int64) {
	n.World.T.Helper()
	n.SetDisk(func(d *sim.Disk) { d.Free = free })
	n.World.Until("the room is seen", func() bool { return n.Host.Load().Env.Disk.Space().Free == free })
}

// lowRoom is below the default low mark, and above the critical one.
const lowRoom = sim.DiskSize * 9 / 100

// With hardly any room writes are refused and leave no trace, reads and deletes go on; with
// room all goes on, without a restart. The operator is told once each.
func TestFullDiskRefusesWrites(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 1, 1)
		n := w.Node(1)
		m := n.Host.Load()
		n.MustPut("a", "1")
		ran := n.Command("a", "ran")
		digest, at := m.Slots.WithFallbacks()[0].Store.Digest(), m.Env.Disk.Stats().LogEnd

		setFree(n, 1<<20)
		w.Until("the level is critical", func() bool { return m.Env.Disk.Space().Level == storage.Critical })
		for _, cmd := range []string{"put 2", "append x", "fail"} {
			got := n.Command("a", cmd)
			if got.Code != wire.DiskFull || got.Effect != nil || !strings.Contains(string(got.Body), "1024 KiB free") {
				t.Errorf("%s: %v", cmd, got)
			}
		}
		if got := n.Effect("a", vnodes.Record{Stamp: vnodes.Stamp{Time: m.Env.Clock.Latest() + 1, Node: 9}, Value: []byte("3")}, 0); got.Code != wire.DiskFull {
			t.Errorf("effect: %v", got)
		}
		if got := n.Get("a"); string(got.Body) != "1" {
			t.Errorf("read: %v", got)
		}
		if err := m.Slots.WithFallbacks()[0].MergeFrom(slot.FromHints, []storage.Write{hosttest.Write("a", "4", 1<<60)}); env.AsError(err).Code != wire.DiskFull {
			t.Errorf("chunk: %v", err)
		}
		if d, p := m.Slots.WithFallbacks()[0].Store.Digest(), m.Env.Disk.Stats().LogEnd; d != digest || p.Segment() == at.Segment() && p != at && m.Env.Disk.Stats().Checkpoints == 0 {
			t.Errorf("%+v at %v, was %+v at %v", d, p, digest, at)
		}
		if got := m.Env.Disk.Stats().Refused; got != 5 {
			t.Errorf("%d refusals are counted", got)
		}

		if got := n.Command("a", "del"); got.Code != wire.OK {
			t.Errorf("del: %v", got)
		}

		n.HealDisk()
		w.Until("there is room", func() bool { return m.Env.Disk.Space().Level == storage.Roomy })
		n.MustPut("a", "5")
		// The user's vnode keeps no trace of what was refused: it is a new one, which has run the delete, the put and this.
		if got := n.Command("a", "ran"); string(ran.Body) != "2" || string(got.Body) != "3" {
			t.Errorf("the vnode counts %s commands", got.Body)
		}
		for text, times := range map[string]int{"disk almost full": 1, "the disk has room again": 1} {
			if got := strings.Count(n.Log.String(), text); got != times {
				t.Errorf("%q is logged %d times", text, got)
			}
		}
	})
}

// A partition does not move to a node whose disk is low; it does when there is room.
func TestLowDiskRefusesHandoff(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 2, 1)
		a, b := w.Node(1), w.Node(2)
		const p = 2
		a.Fill(p, 50)
		setFree(b, lowRoom)
		s := w.Begin(hosttest.Move(p, 0, 1, 2))
		w.Until("the target has refused", func() bool { return strings.Contains(a.Log.String(), "disk_full: the partition was not taken") })
		if w.State().Ended[s.ID] {
			t.Fatal("the partition has moved")
		}
		a.MustPut(hosttest.KeyIn(p, 0), "meanwhile")
		if got := b.Host.Load().Env.Disk.Stats(); got.Refused == 0 || got.Space.Level != storage.Low {
			t.Errorf("%+v", got)
		}
		b.HealDisk()
		w.Committed(s)
		w.Settled()
		if got := b.Get(hosttest.KeyIn(p, 0)); string(got.Body) != "meanwhile" {
			t.Errorf("%v", got)
		}
	})
}

// A node whose disk is full can hand off partitions, which frees space.
func TestFullDiskHandsOff(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 2, 1)
		a, b := w.Node(1), w.Node(2)
		const p = 2
		a.Fill(p, 50)
		setFree(a, 1)
		if got := a.Put(hosttest.KeyIn(p, 0), "refused"); got.Code != wire.DiskFull {
			t.Fatal(got)
		}
		w.Do(hosttest.Move(p, 0, 1, 2))
		b.Filled(p, 50)
		b.MustPut(hosttest.KeyIn(p, 0), "taken")
	})
}

// A command that was run, and whose writes found no room, leaves a new vnode: what
// the old one has in its fields may not be so.
func TestVnodeIsRenewedWithoutRoom(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 1, 1)
		n := w.Node(1)
		noRoom := func(op, path string) error {
			if op == "rename" && strings.HasSuffix(path, ".bolt") {
				return syscall.ENOSPC
			}
			return nil
		}
		n.SetDisk(func(d *sim.Disk) { d.Fault = noRoom })
		if got := n.Command("a", "put 1"); got.Code != wire.DiskFull {
			t.Fatal(got)
		}
		n.HealDisk()
		if got := n.Command("a", "ran"); string(got.Body) != "1" {
			t.Errorf("the vnode counts %s commands", got.Body)
		}
		n.MustPut("a", "2")
	})
}

// A slot is not filled on a node whose disk is low, until there is room.
func TestLowDiskIsNotFilled(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 2, 1, func(n *hosttest.Node) { n.Services = []vnodes.Service{hosttest.Service("kv", 3)} })
		const p = 1
		w.Node(1).Fill(p, 20)
		b := w.Node(2)
		setFree(b, lowRoom)
		s := w.Begin(hosttest.Add(p, 1, 2))
		w.Until("the slot was not filled", func() bool { return strings.Contains(b.Log.String(), "the slot was not filled") })
		b.HealDisk()
		w.Committed(s)
		w.Settled()
		b.Filled(p, 20)
	})
}

// Hints wait while their owner's disk is full, and come when it has room.
func TestHintsWaitForRoom(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 2, 1)
		a, b := w.Node(1), w.Node(2)
		setFree(a, 1<<20)
		key := hosttest.KeyIn(3, 0)
		req := hosttest.Request(wire.OpEffect, w.Ring(), "kv", key, "")
		req.Flags, req.For = wire.FlagFallback, string(a.ID)
		req.Effect = storage.AppendWrites(nil, []storage.Write{{Key: []byte(key), Record: vnodes.Record{Stamp: vnodes.Stamp{Time: 1 << 50, Node: 9}, Value: []byte("hint")}}})
		if got := b.Ask(req); got.Code != wire.OK {
			t.Fatal(got)
		}
		w.Until("the owner has refused", func() bool { return strings.Contains(a.Log.String(), "the records were not taken") })
		if b.Host.Load().Holding() != 1 {
			t.Fatal("the hint is gone")
		}
		a.HealDisk()
		w.Settled()
		if got := a.Get(key); string(got.Body) != "hint" {
			t.Errorf("%v", got)
		}
	})
}
