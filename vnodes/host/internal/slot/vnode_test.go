package slot_test

import (
	"fmt"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/admission"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/clock"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/hosttest"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// Which code answers which request.
func TestRequestsRefused(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 1, 1)
		n := w.Node(1)
		n.MustPut("a", "1")
		change := func(f func(*wire.Request)) *wire.Request {
			r := hosttest.Request(wire.OpCommand, w.Ring(), "kv", "a", "put wrong")
			f(r)
			return r
		}
		for name, c := range map[string]struct {
			req  *wire.Request
			want wire.Code
		}{
			"service":        {change(func(r *wire.Request) { r.Service++ }), wire.BadRequest},
			"partition":      {change(func(r *wire.Request) { r.Partition = hosttest.Q }), wire.BadRequest},
			"operation":      {change(func(r *wire.Request) { r.Op = wire.OpPing }), wire.BadRequest},
			"late":           {change(func(r *wire.Request) { r.Deadline = time.Now().Add(-time.Second) }), wire.Deadline},
			"unknown gen":    {change(func(r *wire.Request) { r.Gen, r.Epoch = 9, 9 }), wire.Behind},
			"no effect":      {change(func(r *wire.Request) { r.Op, r.Effect = wire.OpEffect, []byte{1, 2} }), wire.BadRequest},
			"command":        {change(func(r *wire.Request) { r.Call.Body = []byte("what") }), wire.BadRequest},
			"failed command": {change(func(r *wire.Request) { r.Call.Body = []byte("fail") }), wire.Refused},
		} {
			if got := n.Ask(c.req); got.Code != c.want {
				t.Errorf("%s: %v, want %v", name, got, c.want)
			}
			if got := n.Get("a"); string(got.Body) != "1" {
				t.Fatalf("%s has changed the record: %v", name, got)
			}
		}
	})
}

// A request planned with a newer ring makes the node fetch that.
func TestNewerRingIsFetched(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 2, 1)
		const p = 1
		b := w.Node(2)
		b.View.Load().Deaf.Store(true)
		w.Committed(w.Begin(hosttest.Move(p, 0, 1, 2)))
		if b.Phase(p) == admission.Serving {
			t.Fatal("the target has heard of the commit")
		}
		if got := b.Put(hosttest.KeyIn(p, 0), "1"); got.Code != wire.OK {
			t.Fatal(got)
		}
		b.View.Load().Deaf.Store(false)
		w.Settled()
	})
}

// A request planned before the list grew or shrank is STALE: its quorum may not meet
// those of newer plans.
func TestStale(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 3, 1, func(n *hosttest.Node) { n.Services = []vnodes.Service{hosttest.Service("kv", 3)} })
		const p = 1
		w.Node(1).Fill(p, 3)
		for _, step := range []ring.Step{hosttest.Add(p, 1, 2), hosttest.Add(p, 2, 3), hosttest.Drop(p, 2, 3)} {
			old := w.Ring()
			w.Do(step)
			for _, op := range []wire.Op{wire.OpCommand, wire.OpRead} {
				if got := w.Node(1).Ask(hosttest.Request(op, old, "kv", hosttest.KeyIn(p, 0), "put wrong")); got.Code != wire.Stale || got.Epoch != uint64(w.Ring().Epoch) {
					t.Errorf("after %v: operation %d: %v, epoch %d", step, op, got, got.Epoch)
				}
			}
			w.Node(2).Filled(p, 3)
		}
		old := w.Ring()
		w.Do(hosttest.Swap(p, 0, 1, 1, 2))
		if got := w.Node(1).Ask(hosttest.Request(wire.OpRead, old, "kv", hosttest.KeyIn(p, 0), "")); got.Code != wire.OK {
			t.Errorf("planned before a swap: %v", got)
		}
	})
}

// An added slot takes effects while it is filled, and answers nothing.
func TestCatchingSlot(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 2, 1, func(n *hosttest.Node) { n.Services = []vnodes.Service{hosttest.Service("kv", 3)} })
		const p = 1
		w.Node(1).Fill(p, 3)
		var pulled atomic.Bool
		release := make(chan struct{})
		w.Net.SetHook(func(f *hosttest.Passing) hosttest.Treatment {
			if f.Opened == wire.OpPull && !pulled.Swap(true) {
				<-release
			}
			return hosttest.Deliver
		})
		s := w.Begin(hosttest.Add(p, 1, 2))
		w.Until("the slot is being filled", pulled.Load)
		w.Node(2).MustRefuse(hosttest.KeyIn(p, 0), wire.NotReadable)
		stamp := vnodes.Stamp{Time: clock.Time(time.Now()), Node: 9}
		if got := w.Node(2).Effect(hosttest.KeyIn(p, 7), vnodes.Record{Stamp: stamp, Value: []byte("meanwhile")}, wire.FlagFresh); got.Code != wire.OK {
			t.Errorf("an effect: %v", got)
		}
		close(release)
		w.Committed(s)
		w.Settled()
		w.Node(2).Filled(p, 3)
		w.Node(2).MustGet(hosttest.KeyIn(p, 7), "meanwhile")
	})
}

// A replica that holds something newer refuses a fresh effect and says what it
// holds; any other effect is merged silently.
func TestSuperseded(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 1, 1)
		n := w.Node(1)
		now := clock.Time(time.Now())
		newer, older := vnodes.Record{Stamp: vnodes.Stamp{Time: now, Node: 2, ID: 5}, Value: []byte("newer")}, vnodes.Record{Stamp: vnodes.Stamp{Time: now - 1, Node: 9, ID: 9}, Value: []byte("older")}
		if got := n.Effect("a", newer, wire.FlagFresh); got.Code != wire.OK {
			t.Fatal(got)
		}
		got := n.Effect("a", older, wire.FlagFresh)
		if stamp, err := wire.ParseStamp(got.Body); got.Code != wire.Superseded || err != nil || stamp != newer.Stamp {
			t.Errorf("fresh: %v, %v, %v", got, stamp, err)
		}
		if got := n.Effect("a", older, 0); got.Code != wire.OK {
			t.Errorf("not fresh: %v", got)
		}
		if got := n.Effect("a", newer, wire.FlagFresh); got.Code != wire.OK {
			t.Errorf("once more: %v", got)
		}
		n.MustGet("a", "newer")

		// Several records: all or none.
		req := hosttest.Request(wire.OpEffect, w.Ring(), "kv", "a", "")
		req.Flags = wire.FlagFresh
		req.Effect = storage.AppendWrites(nil, []storage.Write{{Key: []byte("b"), Record: newer}, {Key: []byte("a"), Record: older}})
		if got := n.Ask(req); got.Code != wire.Superseded {
			t.Errorf("two records: %v", got)
		}
		v := hosttest.VnodeOf(n.Host.Load(), hosttest.PartitionOf("a"))
		if _, ok, _ := v.Store.Get([]byte("b")); ok {
			t.Error("one of two records was written")
		}
	})
}

// A stamp far ahead is refused if it is new; one that the cluster has accepted
// before is not, and what replaces it is newer still.
func TestClockAhead(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 1, 1)
		n := w.Node(1)
		ahead := vnodes.Record{Stamp: vnodes.Stamp{Time: clock.Time(time.Now().Add(time.Hour))}, Value: []byte("from the future")}
		if got := n.Effect("a", ahead, wire.FlagFresh); got.Code != wire.ClockAhead {
			t.Errorf("fresh: %v", got)
		}
		if got := n.Effect("a", ahead, 0); got.Code != wire.OK {
			t.Fatalf("not fresh: %v", got)
		}
		n.MustGet("a", "from the future")
		n.MustPut("a", "newer still")
		n.MustGet("a", "newer still")
		if got := n.Effect("a", ahead, 0); got.Code != wire.OK {
			t.Fatal(got)
		}
		n.MustGet("a", "newer still")
	})
}

// A wall clock that is wrong changes stamps, not deadlines: those are counted by a
// clock that nobody sets.
func TestWrongClockKeepsDeadlines(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		for _, off := range []time.Duration{time.Hour, -time.Hour} {
			w := hosttest.NewWorld(t, 1, 1, func(n *hosttest.Node) {
				n.Tune = func(c *env.Config) { c.Now = func() time.Time { return time.Now().Add(off) } }
			})
			put := hosttest.Request(wire.OpCommand, w.Ring(), "kv", "a", "put 1")
			put.Deadline = time.Now().Add(time.Minute)
			if got := w.Node(1).Ask(put); got.Code != wire.OK {
				t.Errorf("clock %s off, a minute left: %v", off, got)
			}
			put.Deadline = time.Now().Add(-time.Second)
			if got := w.Node(1).Ask(put); got.Code != wire.Deadline {
				t.Errorf("clock %s off, late: %v", off, got)
			}
		}
	})
}

// slowVnode takes until a deadline for what is late.
type slowVnode struct {
	hosttest.Vnode
	deadline time.Time
}

func (v *slowVnode) Command(tx *vnodes.Tx, cmd []byte) ([]byte, error) {
	reply, err := v.Vnode.Command(tx, cmd)
	if string(cmd) == "put late" {
		<-time.After(time.Until(v.deadline))
	}
	return reply, err
}

// A command whose deadline passes while it runs, as in a process that is stopped,
// writes nothing: its caller has asked another node, and newer writes may have followed.
func TestDeadlinePassesWhileRunning(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		deadline := time.Now().Add(100 * time.Millisecond)
		w, n := hosttest.OneNode(t, 1, func(ring.Partition) vnodes.Vnode { return &slowVnode{deadline: deadline} })
		n.MustPut("a", "in time")
		req := hosttest.Request(wire.OpCommand, w.Ring(), "kv", "a", "put late")
		req.Deadline = deadline
		if got := n.Ask(req); got.Code != wire.Deadline {
			t.Errorf("%v", got)
		}
		n.MustGet("a", "in time")
		n.MustPut("a", "later")
		n.MustGet("a", "later")
	})
}

// A command that reads is refused where it cannot be right.
func TestReadingCommands(t *testing.T) {
	for name, c := range map[string]struct {
		n    int
		want wire.Code
	}{"one replica": {1, wire.OK}, "three": {3, wire.Refused}} {
		hosttest.Subtest(t, name, func(t *testing.T) {
			_, n := hosttest.OneNode(t, c.n, hosttest.Service("", 0).New)
			if got := n.Command("a", "append x"); got.Code != c.want {
				t.Errorf("%v", got)
			}
		})
	}
	hosttest.Subtest(t, "three with a merge", func(t *testing.T) {
		_, n := hosttest.OneNode(t, 3, func(ring.Partition) vnodes.Vnode { return &mergingVnode{} })
		for range 2 {
			if got := n.Command("a", "append x"); got.Code != wire.OK {
				t.Errorf("%v", got)
			}
		}
		n.MustGet("a", "xx")
	})
}

// mergingVnode keeps the longer value, and panics over a value that says so.
type mergingVnode struct{ hosttest.Vnode }

func (*mergingVnode) Merge(_ []byte, have, incoming vnodes.Record) vnodes.Record {
	if string(incoming.Value) == "panic" {
		panic("as told")
	}
	if len(incoming.Value) > len(have.Value) {
		return incoming
	}
	return have
}

// The service's own merge decides, and no stamp is ever too old for it.
func TestMerge(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		_, n := hosttest.OneNode(t, 3, func(ring.Partition) vnodes.Vnode { return &mergingVnode{} })
		now := clock.Time(time.Now())
		for i, c := range []struct{ value, want string }{{"ab", "ab"}, {"a", "ab"}, {"abc", "abc"}, {"x", "abc"}} {
			r := vnodes.Record{Stamp: vnodes.Stamp{Time: now - uint64(i)}, Value: []byte(c.value)}
			if got := n.Effect("a", r, wire.FlagFresh); got.Code != wire.OK {
				t.Errorf("%q: %v", c.value, got)
			}
			n.MustGet("a", c.want)
		}
		if got := n.Effect("a", vnodes.Record{Stamp: vnodes.Stamp{Time: now}, Value: []byte("panic")}, 0); got.Code != wire.Internal {
			t.Errorf("a panic in Merge: %v", got)
		}
		n.MustGet("a", "abc")
	})
}

// A panic ends the call, not the node: the vnode is a new one, its records are as before.
func TestPanic(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 1, 1)
		n := w.Node(1)
		n.MustPut("a", "before")
		if got := n.Command("a", "ran"); string(got.Body) != "2" {
			t.Fatalf("%v", got)
		}
		got := n.Command("a", "panic")
		if got.Code != wire.Internal || got.Effect != nil {
			t.Errorf("%v, effect %q", got, got.Effect)
		}
		if got := n.Command("a", "ran"); string(got.Body) != "1" {
			t.Errorf("not renewed: %v", got)
		}
		n.MustGet("a", "before")
		if got := n.Ask(hosttest.Request(wire.OpRead, w.Ring(), "kv", "a", "panic")); got.Code != wire.Internal {
			t.Errorf("query: %v", got)
		}
		n.MustGet("a", "before")
		n.Restart()
		n.MustGet("a", "before")
	})
}

// blocker's commands wait.
type blocker struct {
	hosttest.Vnode
	release chan struct{}
	begun   chan struct{} // nil, or told of each that waits
}

func (b *blocker) Command(tx *vnodes.Tx, cmd []byte) ([]byte, error) {
	if string(cmd) == "wait" {
		if b.begun != nil {
			b.begun <- struct{}{}
		}
		<-b.release
		return nil, nil
	}
	return b.Vnode.Command(tx, cmd)
}

// A full queue answers OVERLOAD at once; reads go past it.
func TestInboxOverload(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		release := make(chan struct{})
		w, n := hosttest.OneNode(t, 1, func(ring.Partition) vnodes.Vnode { return &blocker{release: release} })
		n.MustPut("a", "1")
		var pending []<-chan hosttest.Answer
		over := 0
		for range slot.InboxSize + 10 {
			done, _ := n.Send(hosttest.Request(wire.OpCommand, w.Ring(), "kv", "a", "wait"))
			select {
			case got := <-done:
				if over++; got.Code != wire.Overload {
					t.Fatalf("%v", got)
				}
			default:
				pending = append(pending, done)
			}
		}
		if over < 9 || over > 10 {
			t.Errorf("%d refused", over)
		}
		n.MustGet("a", "1")
		close(release)
		for _, done := range pending {
			if got := <-done; got.Code != wire.OK {
				t.Fatalf("%v", got)
			}
		}
	})
}

// What a switch holds is bounded; each is answered at its deadline, and the rest runs
// in order when the switch came to nothing.
func TestHeldRequests(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 1, 1)
		n := w.Node(1)
		n.MustPut("a", "0")
		n.SealSlot(hosttest.PartitionOf("a"), admission.Serving, admission.Sealed)
		hurried := hosttest.Request(wire.OpCommand, w.Ring(), "kv", "a", "put hurried")
		hurried.Deadline = time.Now().Add(30 * time.Millisecond)
		late, _ := n.Send(hurried)
		patient := hosttest.Request(wire.OpCommand, w.Ring(), "kv", "a", "put patient")
		patient.Deadline = time.Now().Add(time.Hour)
		kept, _ := n.Send(patient)
		if got := <-late; got.Code != wire.Deadline || time.Now().Before(hurried.Deadline) {
			t.Errorf("%v", got)
		}
		n.MustGet("a", "0") // reads go on
		var pending []<-chan hosttest.Answer
		for i := range slot.HeldMax - 1 {
			if i%500 == 0 { // not faster than the worker
				w.Until("the inbox is empty", func() bool {
					return hosttest.VnodeOf(n.Host.Load(), hosttest.PartitionOf("a")).InboxLen() == 0
				})
			}
			done, _ := n.Send(hosttest.Request(wire.OpCommand, w.Ring(), "kv", "a", fmt.Sprint("put ", i)))
			pending = append(pending, done)
		}
		if got := n.Command("a", "put one too many"); got.Code != wire.Overload {
			t.Errorf("%v", got)
		}
		n.SealSlot(hosttest.PartitionOf("a"), admission.Sealed, admission.Serving)
		for _, done := range append(pending, kept) {
			if got := <-done; got.Code != wire.OK {
				t.Fatalf("%v", got)
			}
		}
		n.MustGet("a", fmt.Sprint(slot.HeldMax-2))
	})
}

// Once hints may exist for a slot, reads wait for its new gate: the old one would admit stale
// reads.
func TestReadsWaitForGateRefresh(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 2, 1)
		n, key := w.Node(1), hosttest.KeyIn(1, 0)
		n.MustPut(key, "old")
		m := n.Host.Load()
		id := service.VnodeID{Service: wire.ServiceID("kv"), Partition: 1}
		v := m.Slots.Get(m.Env.Services[id.Service], id.Partition)
		m.Slots.Update(id, func(s *slot.State) { s.Waits = true })
		v.Doubt()
		m.Slots.Mutex().Lock() // the gate waits for it
		first, _ := n.Send(hosttest.Request(wire.OpCommand, w.Ring(), "kv", key, "put new"))
		for v.InboxLen() > 0 { // no sleep: virtual time stands still while the worker waits for the mutex
			runtime.Gosched()
		}
		var reads []<-chan hosttest.Answer
		for range 200 { // some come while it is at the gate
			read, _ := n.Send(hosttest.Request(wire.OpRead, w.Ring(), "kv", key, ""))
			reads = append(reads, read)
		}
		early := 0
		for _, read := range reads {
			select {
			case <-read:
				early++
			default:
			}
		}
		m.Slots.Mutex().Unlock()
		if early > 0 {
			t.Errorf("%d reads were answered meanwhile", early)
		}
		m.Slots.Update(id, func(s *slot.State) { s.Waits = false })
		m.Slots.RefreshGate(v.Service, id.Partition)
		<-first
	})
}
