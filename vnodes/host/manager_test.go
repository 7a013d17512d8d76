package host_test

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/admission"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/hosttest"
)

// hooked notes the calls of its hooks.
type hooked struct {
	hosttest.Vnode
	note   func(string)
	refuse *atomic.Bool
}

func (h *hooked) Opened(context.Context) error { h.note("opened"); return nil }
func (h *hooked) HandoffStarting(to ring.NodeID) error {
	if h.refuse.Load() {
		h.note("refused")
		return errors.New("not now")
	}
	h.note("starting")
	return nil
}
func (h *hooked) HandoffCancelled(ring.NodeID) { h.note("cancelled") }
func (h *hooked) HandoffFinished(ring.NodeID)  { h.note("finished"); panic("a hook may panic") }
func (h *hooked) Dropped()                     { h.note("dropped"); panic("a hook may panic") }
func (h *hooked) Close() error                 { h.note("close"); return errors.New("a hook may fail") }

// The hooks of a vnode's life, in order: each start of a handoff is followed by its
// end, one way or the other.
func TestHooks(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		var mu sync.Mutex
		calls := make(map[ring.NodeID][]string)
		var refuse atomic.Bool
		w := hosttest.NewWorld(t, 2, 1, func(n *hosttest.Node) {
			note := func(s string) {
				mu.Lock()
				defer mu.Unlock()
				calls[n.ID] = append(calls[n.ID], s)
			}
			n.Services = []vnodes.Service{{Name: "kv", New: func(ring.Partition) vnodes.Vnode { return &hooked{note: note, refuse: &refuse} }}}
		})
		heard := func(i int) []string {
			mu.Lock()
			defer mu.Unlock()
			return slices.Clone(calls[hosttest.NodeID(i)])
		}
		const p = 1
		w.Node(1).Fill(p, 3)
		refuse.Store(true)
		w.Begin(hosttest.Move(p, 0, 1, 2))
		w.Until("refused", func() bool { return slices.Contains(heard(1), "refused") })
		w.Abort("s001")
		w.Until("the refused one is given up", func() bool { return len(w.Node(1).Host.Load().Progress()) == 0 })
		refuse.Store(false)

		var once atomic.Bool
		w.Net.SetHook(func(f *hosttest.Passing) hosttest.Treatment { // one attempt fails, one is aborted
			if f.End() && !once.Swap(true) {
				return hosttest.Sever
			}
			if f.End() && len(w.State().Ended) == 1 {
				w.Abort("s002")
			}
			return hosttest.Deliver
		})
		w.Begin(hosttest.Move(p, 0, 1, 2))
		w.Until("aborted", func() bool { return len(w.State().Ended) == 2 })
		w.Settled()
		w.Do(hosttest.Move(p, 0, 1, 2))
		got := slices.DeleteFunc(heard(1), func(s string) bool { return s == "refused" })
		want := []string{"opened", "starting", "cancelled", "starting", "cancelled", "starting", "finished", "close", "dropped"}
		if !slices.Equal(got, want) {
			t.Errorf("the source's hooks: %v\nwant %v", got, want)
		}
		w.Node(2).Stop()
		if got := heard(2); !slices.Equal(got, []string{"opened", "close"}) {
			t.Errorf("the target's hooks: %v", got)
		}
		w.Node(2).Start()
	})
}

// Close in the middle of everything: transfers, a fill, hints, held requests. Nothing
// is left running (TestMain looks), and everybody is answered.
func TestClose(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 3, 1, hosttest.SmallChunks, func(n *hosttest.Node) { n.Services = []vnodes.Service{hosttest.Service("kv", 3)} })
		w.Net.SetHook(func(f *hosttest.Passing) hosttest.Treatment {
			if f.N < 6 && f.Opened == wire.OpHandoff || f.N < 2 {
				return hosttest.Deliver
			}
			return hosttest.Lose
		})
		for p := range ring.Partition(4) {
			w.Node(1).Fill(p, 50)
		}
		for _, s := range []ring.Step{hosttest.Move(0, 0, 1, 2), hosttest.Move(1, 0, 1, 3), hosttest.Add(2, 1, 2)} {
			w.Begin(s)
		}
		w.Node(1).MustHint(hosttest.KeyIn(3, 0), "x", 2)
		w.Until("all of them are at work", func() bool {
			return len(w.Node(1).Host.Load().Progress()) >= 2 && len(w.Node(2).Host.Load().Progress()) == 1
		})
		w.Node(1).SealSlot(3, admission.Serving, admission.Sealed)
		m := w.Node(1).Host.Load()
		held := make(chan hosttest.Answer, 1)
		r := hosttest.Request(wire.OpCommand, w.Ring(), "kv", hosttest.KeyIn(3, 0), "put x")
		r.Replier = wire.ReplyFunc(func(code wire.Code, _ uint64, body []byte) { held <- hosttest.Answer{Code: code, Body: body} })
		m.Dispatch(r)
		began := time.Now()
		for i := 1; i <= 3; i++ {
			w.Node(i).Stop()
		}
		if took := time.Since(began); took > 5*time.Second {
			t.Errorf("closing took %v", took)
		}
		if got := <-held; got.Code != wire.ShuttingDown {
			t.Errorf("the held request: %v", got)
		}
		for _, op := range []wire.Op{wire.OpCommand, wire.OpRead} {
			for p := range ring.Partition(8) {
				done := make(chan wire.Code, 1)
				r := hosttest.Request(op, w.Ring(), "kv", hosttest.KeyIn(p, 0), "put x")
				r.Replier = wire.ReplyFunc(func(code wire.Code, _ uint64, _ []byte) { done <- code })
				m.Dispatch(r)
				if code := <-done; code == wire.OK {
					t.Errorf("operation %d on partition %d after Close: %v", op, p, code)
				}
			}
		}
	})
}

// The world works at all.
func TestSim(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 2, 1)
		w.Node(1).MustPut("a", "1")
		w.Node(1).MustGet("a", "1")
		w.Node(2).MustRefuse("a", wire.Moved)
		w.Do(hosttest.Move(hosttest.PartitionOf("a"), 0, 1, 2))
		w.Node(2).MustGet("a", "1")
		w.Node(1).MustRefuse("a", wire.Moved)
	})
}
