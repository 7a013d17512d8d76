package slot_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/hosttest"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
)

// sticky is a vnode whose command "stick" takes as long as its test wants.
type sticky struct {
	begun chan struct{}
	until chan struct{}
}

func newSticky() *sticky { return &sticky{begun: make(chan struct{}), until: make(chan struct{})} }

func (s *sticky) Command(tx *vnodes.Tx, cmd []byte) ([]byte, error) {
	if string(cmd) == "stick" {
		close(s.begun)
		<-s.until
	}
	tx.Put(tx.Key(), cmd)
	return nil, nil
}

func (s *sticky) Query(tx *vnodes.Tx, _ []byte) ([]byte, error) {
	v, _ := tx.Get(tx.Key())
	return v, nil
}

func (s *sticky) Cover(tx *vnodes.Tx, req []byte, emit func(vnodes.Item) error) error {
	var err error
	tx.Ascend(nil, func(key []byte, r vnodes.Record) bool {
		if string(req) != "nothing" {
			err = emit(vnodes.Item{Key: key, Stamp: r.Stamp, Value: r.Value})
		}
		return err == nil
	})
	return err
}

// queueAt sends a command and returns where its answer will come.
func queueAt(n *hosttest.Node, key, cmd string) <-chan hosttest.Answer {
	come, _ := n.Send(hosttest.Request(wire.OpCommand, n.World.Ring(), "kv", key, cmd))
	return come
}

// A vnode that is busy for long refuses at once what comes then, answers reads and
// coverage queries, holds up no other vnode, and goes on by itself.
func TestStuckVnode(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		s := newSticky()
		w, n := hosttest.OneNode(t, 1, func(ring.Partition) vnodes.Vnode { return s })
		key, other := hosttest.KeyIn(1, 0), hosttest.KeyIn(2, 0)
		n.MustPut(key, "before")
		n.MustPut(other, "before")
		stuck := queueAt(n, key, "stick")
		<-s.begun
		waits := queueAt(n, key, "waits")
		v := hosttest.VnodeOf(n.Host.Load(), 1)
		w.Until("the vnode counts as stuck", v.Stuck)
		select {
		case got := <-queueAt(n, key, "more"):
			if got.Code != wire.Overload {
				t.Errorf("a command for the stuck vnode: %v", got)
			}
		case <-time.After(time.Minute):
			t.Fatal("no answer")
		}
		if got := n.Get(key); got.Code != wire.OK {
			t.Errorf("a read beside it: %v", got)
		}
		if got := n.Put(other, "after"); got.Code != wire.OK {
			t.Errorf("another vnode: %v", got)
		}
		if err := coverKeys(n, 1, "", nil, func(string) error { return nil }); err != nil {
			t.Errorf("coverage of the stuck vnode: %v", err)
		}
		close(s.until)
		for _, c := range []<-chan hosttest.Answer{stuck, waits} {
			if got := <-c; got.Code != wire.OK {
				t.Errorf("what was queued: %v", got)
			}
		}
		if got := n.Put(key, "after"); got.Code != wire.OK {
			t.Errorf("when it goes on: %v", got)
		}
	})
}

// The queue of a vnode that does not move is bounded, and what does not fit is refused
// at once. What is for the worker itself does, and nobody waits for room.
func TestFullQueue(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		s := newSticky()
		_, n := hosttest.OneNode(t, 1, func(ring.Partition) vnodes.Vnode { return s })
		key := hosttest.KeyIn(1, 0)
		n.MustPut(key, "before")
		first := queueAt(n, key, "stick")
		<-s.begun
		var queued []<-chan hosttest.Answer
		refused := 0
		for i := range slot.InboxSize + 500 {
			come := queueAt(n, key, fmt.Sprint(i))
			select {
			case got := <-come:
				if refused++; got.Code != wire.Overload {
					t.Fatal(got)
				}
			default:
				queued = append(queued, come)
			}
		}
		if len(queued) != slot.InboxSize || refused != 500 {
			t.Errorf("%d queued, %d refused", len(queued), refused)
		}
		v := hosttest.VnodeOf(n.Host.Load(), 1)
		if !v.Post(func(slot.Turn) {}) {
			t.Fatal("the worker has stopped")
		}
		if got := <-queueAt(n, key, "late"); got.Code != wire.Overload {
			t.Errorf("behind something for the worker itself: %v", got)
		}
		close(s.until)
		for _, c := range append(queued, first) {
			if got := <-c; got.Code != wire.OK {
				t.Fatal(got)
			}
		}
	})
}

// Dispatch does not block while another goroutine waits to stop the vnode.
func TestRequestWhileAStuckVnodeIsStopped(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		s := newSticky()
		w, n := hosttest.OneNode(t, 1, func(ring.Partition) vnodes.Vnode { return s })
		key := hosttest.KeyIn(1, 0)
		n.MustPut(key, "before")
		first := queueAt(n, key, "stick")
		<-s.begun
		v := hosttest.VnodeOf(n.Host.Load(), 1)
		stopped := make(chan struct{})
		go func() { v.Stop(); close(stopped) }()
		w.Until("somebody waits to stop it", func() bool { return !v.Post(func(slot.Turn) {}) })
		if got := <-queueAt(n, key, "late"); got.Code != wire.Moved {
			t.Errorf("while it is being stopped: %v", got)
		}
		close(s.until)
		<-stopped
		if got := <-first; got.Code != wire.OK {
			t.Error(got)
		}
	})
}

// A coverage call that finds nothing to emit ends all the same when its caller has gone.
func TestCoverOfNothingEnds(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		s := newSticky()
		_, n := hosttest.OneNode(t, 1, func(ring.Partition) vnodes.Vnode { return s })
		for i := range 2 * slot.StopEvery {
			n.MustPut(hosttest.KeyIn(1, i), "v")
		}
		ctx, cancel := context.WithCancel(t.Context())
		c := &wire.CoverCall{Service: wire.ServiceID("kv"), Partition: 1, Gen: 1, Epoch: 1, Body: []byte("nothing")}
		if err := n.Cover(ctx, c, func(*wire.Item) error { return nil }); err != nil {
			t.Error(err)
		}
		cancel()
		if err := n.Cover(ctx, c, func(*wire.Item) error { return nil }); !errors.Is(err, &wire.Error{Code: wire.Deadline}) {
			t.Errorf("the caller has gone: %v", err)
		}
	})
}

// What a node keeps for others is listed, as long as it is there.
func TestHintStoresAreListed(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 2, 1)
		n := w.Node(1)
		ask := func() []wire.HintStore {
			r := hosttest.Request(wire.OpHintStores, w.Ring(), "kv", "k", "")
			got := n.Ask(r)
			list, err := wire.ParseHintStores(got.Body)
			if got.Code != wire.OK || err != nil {
				t.Fatal(got, err)
			}
			return list
		}
		if got := ask(); len(got) != 0 {
			t.Errorf("nothing is kept: %v", got)
		}
		w.Node(2).Stop()
		n.MustHint(hosttest.KeyIn(3, 0), "v", 2)
		owner := hosttest.NodeID(2)
		if got := ask(); len(got) != 1 || got[0] != (wire.HintStore{Partition: 3, For: string(owner)}) {
			t.Errorf("one thing is kept: %v", got)
		}
	})
}

// Two services have partitions of their own: one that is stuck keeps nobody else waiting.
func TestServicesApart(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		release := make(chan struct{})
		w := hosttest.NewWorld(t, 1, 1, func(n *hosttest.Node) {
			n.Services = []vnodes.Service{hosttest.Service("kv", 0), {Name: "stuck", New: func(ring.Partition) vnodes.Vnode { return &blocker{release: release} }}}
		})
		n := w.Node(1)
		stuck, _ := n.Send(hosttest.Request(wire.OpCommand, w.Ring(), "stuck", "a", "wait"))
		n.MustPut("a", "1")
		n.MustGet("a", "1")
		close(release)
		if got := <-stuck; got.Code != wire.OK {
			t.Error(got)
		}
	})
}

func TestIdleWorkerHasNoGoroutine(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		n := hosttest.NewWorld(t, 1, 1).Node(1)
		for round := range 3 {
			n.MustPut("a", fmt.Sprint(round))
			n.MustGet("a", fmt.Sprint(round))
			time.Sleep(3 * time.Second)
			if left := n.Host.Load().Slots.Goroutines(); left != 0 {
				t.Fatalf("%d idle workers have a goroutine", left)
			}
		}
	})
}
