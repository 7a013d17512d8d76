package slot_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/hosttest"
)

// openVnode tells when it is opened, and may not be made or not open.
type openVnode struct {
	hosttest.Vnode
	opened func() error
}

func (v *openVnode) Opened(context.Context) error { return v.opened() }

// A vnode that does not open is unavailable and says why, also after the ring has
// changed; one that is renewed after a panic is opened again.
func TestOpened(t *testing.T) {
	for name, c := range map[string]struct {
		make func() vnodes.Vnode
		want string
	}{
		"New panics":    {func() vnodes.Vnode { panic("no vnode today") }, "no vnode today"},
		"New is nil":    {func() vnodes.Vnode { return nil }, "made no vnode"},
		"Opened fails":  {func() vnodes.Vnode { return &openVnode{opened: func() error { return errors.New("no licence") }} }, "no licence"},
		"Opened panics": {func() vnodes.Vnode { return &openVnode{opened: func() error { panic("no licence") }} }, "no licence"},
	} {
		hosttest.Subtest(t, name, func(t *testing.T) {
			var registered atomic.Bool
			w, n := hosttest.OneNode(t, 1, func(ring.Partition) vnodes.Vnode {
				if !registered.Swap(true) {
					return &hosttest.Vnode{}
				}
				return c.make()
			})
			for range 2 {
				for _, op := range []wire.Op{wire.OpRead, wire.OpCommand, wire.OpEffect} {
					got := n.Ask(hosttest.Request(op, w.Ring(), "kv", "a", "put 1"))
					if got.Code != wire.Unavailable || !strings.Contains(string(got.Body), c.want) {
						t.Errorf("operation %d: %v", op, got)
					}
				}
				// A change of the ring does not make it serve.
				if err := w.Commit(func(s *hosttest.State) error {
					list := slices.Clone(s.Ring.Assignments)
					list[hosttest.PartitionOf("a")].Gen++
					s.Ring = &ring.Ring{N: s.Ring.N, Assignments: list}
					return nil
				}); err != nil {
					t.Fatal(err)
				}
			}
		})
	}
	hosttest.Subtest(t, "again after a panic", func(t *testing.T) {
		var opened atomic.Int64
		_, n := hosttest.OneNode(t, 1, func(ring.Partition) vnodes.Vnode {
			return &openVnode{opened: func() error { opened.Add(1); return nil }}
		})
		n.Command("a", "panic")
		n.MustPut("a", "1")
		if got := opened.Load(); got != 2 {
			t.Errorf("opened %d times", got)
		}
	})
}

// No read meets a vnode that is not open yet.
func TestReadsWaitUntilOpened(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		var registered, opened atomic.Bool
		release := make(chan struct{})
		w, n := hosttest.OneNode(t, 1, func(ring.Partition) vnodes.Vnode {
			if !registered.Swap(true) {
				return &hosttest.Vnode{}
			}
			return &openVnode{opened: func() error { <-release; opened.Store(true); return nil }}
		})
		read, _ := n.Send(hosttest.Request(wire.OpRead, w.Ring(), "kv", "a", ""))
		var cover sync.WaitGroup
		cover.Go(func() {
			err := n.Host.Load().Cover(t.Context(), &wire.CoverCall{Service: wire.ServiceID("kv"), Partition: uint16(hosttest.PartitionOf("a")), Gen: 1}, nil)
			if err != nil || !opened.Load() {
				t.Errorf("coverage: %v, opened %v", err, opened.Load())
			}
		})
		select {
		case got := <-read:
			t.Errorf("answered before it was open: %v", got)
		case <-time.After(20 * time.Millisecond):
		}
		close(release)
		if got := <-read; got.Code != wire.OK {
			t.Error(got)
		}
		cover.Wait()
	})
}
