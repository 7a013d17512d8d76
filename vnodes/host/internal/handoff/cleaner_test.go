package handoff_test

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/hosttest"
	"github.com/ringcore/ringcore/vnodes/host/internal/journal"
	"github.com/ringcore/ringcore/vnodes/host/internal/transfer"
)

// The source keeps its copy until the target confirms, also when others of the
// partition's replicas would.
func TestSourceKeepsCopyUntilTargetConfirms(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 3, 2)
		const p = 6
		a, c := w.Node(1), w.Node(3)
		a.Fill(p, 20)
		hasCopy := func() bool { return len(a.Host.Load().Env.Journal.Files()) > 0 }
		// The target is gone as soon as it is ready, and for good as far as anybody knows.
		w.SetFate(func(*hosttest.Node, journal.Session) hosttest.Fate { c.Crash(); return hosttest.Applied })
		w.Committed(w.Begin(hosttest.Move(p, 0, 1, 3)))
		w.SetFate(nil)
		w.Until("the source has tried to clean up", func() bool {
			return strings.Contains(a.Log.String(), "copy kept until its new owner confirms")
		})
		if !hasCopy() {
			t.Fatal("the source has dropped its copy, and the target is down")
		}
		c.Start()
		w.Settled()
		if hasCopy() {
			t.Fatal("the source keeps its copy for ever")
		}
		c.Filled(p, 20)
	})
}

// The target is forced out before it has confirmed: the source's copy is the only one, and goes
// to the node that has the slot now before it is dropped.
func TestSourceRescuesOnlyCopy(t *testing.T) {
	for _, restarted := range []bool{false, true} {
		hosttest.Subtest(t, fmt.Sprint("restarted ", restarted), func(t *testing.T) {
			w := hosttest.NewWorld(t, 3, 1, hosttest.SmallChunks)
			const p = 6
			a, c := w.Node(1), w.Node(3)
			a.Fill(p, 50)
			w.SetFate(func(*hosttest.Node, journal.Session) hosttest.Fate { c.Crash(); return hosttest.Applied })
			w.Committed(w.Begin(hosttest.Move(p, 0, 1, 3)))
			w.Until("the source has tried to clean up", func() bool {
				return strings.Contains(a.Log.String(), "copy kept until its new owner confirms")
			})
			if restarted {
				a.Crash()
			}
			w.Expel(3, 2)
			w.Until("the successor serves", func() bool { return w.Node(2).Put(hosttest.KeyIn(p, 50), "value50").Code == wire.OK })
			if restarted {
				a.Start()
			}
			w.Until("the source has cleaned up", func() bool { return len(a.Host.Load().Env.Journal.Files()) == 0 })
			w.Node(2).Filled(p, 51)
			c.Start()
			w.Settled()
			w.Node(2).Filled(p, 51)
		})
	}
}

// A node that cleans up by an old ring is told so by those it asks.
func TestConfirmComparesGens(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 3, 1)
		const p = 6
		w.Node(1).Fill(p, 5)
		w.Do(hosttest.Move(p, 0, 1, 2))
		b := w.Node(2).Host.Load()
		svc := b.Env.Services[wire.ServiceID("kv")]
		if err := transfer.Confirm(t.Context(), b.Slots, svc, w.States[0].Ring, p, hosttest.NodeID(2)); env.AsError(err).Code != wire.Stale {
			t.Errorf("asked with gen 1: %v", err)
		}
		if err := transfer.Confirm(t.Context(), w.Node(3).Host.Load().Slots, svc, w.Ring(), p, hosttest.NodeID(2)); err != nil {
			t.Errorf("asked with the gen in force: %v", err)
		}
	})
}

// The source's clean-up has its answer on the way when the slot comes back to the
// source: the file that is there now is not the one that was to go.
func TestCleanUpMeetsReturnedSlot(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 2, 1)
		const p, records = 6, 20
		w.Node(1).Fill(p, records)
		asked, release := make(chan struct{}), make(chan struct{})
		var once atomic.Bool
		w.Net.SetHook(func(f *hosttest.Passing) hosttest.Treatment {
			if f.Opened == wire.OpConfirm && f.Answer && f.From == hosttest.NodeID(1) && !once.Swap(true) {
				close(asked)
				<-release
			}
			return hosttest.Deliver
		})
		w.Committed(w.Begin(hosttest.Move(p, 0, 1, 2)))
		<-asked
		w.Committed(w.Begin(hosttest.Move(p, 0, 2, 1)))
		w.Node(1).MustPut(hosttest.KeyIn(p, 0), "since it is back")
		close(release)
		w.Settled()
		w.Node(1).MustGet(hosttest.KeyIn(p, 0), "since it is back")
		w.Node(1).MustGet(hosttest.KeyIn(p, 1), "value1")
	})
}
