package slot_test

import (
	"sync"
	"testing"
	"testing/synctest"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/vnodes/host/internal/hosttest"
)

// A slot comes back while the cleaner still takes its file for a leftover. A vnode that started between the drop of
// the old file and the adoption of the new one would have no owner, and the node could never stop.
func TestLeftoverIsNotOpenedWhileItsSlotReturns(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		const p = 6
		n := hosttest.NewWorld(t, 1, 1).Node(1)
		n.Fill(p, 1)
		slots := n.Host.Load().Slots
		svc := slots.Services[wire.ServiceID("kv")]

		var cleaner sync.WaitGroup
		defer cleaner.Wait()
		slots.Ownership.Lock()
		defer slots.Ownership.Unlock()
		if err := slots.Drop(svc, p); err != nil {
			t.Fatal(err)
		}
		cleaner.Go(func() {
			if slots.OpenLeftover(svc, p) != nil {
				t.Error("this node's own slot was opened as a leftover")
			}
		})
		synctest.Wait()
		if slots.Get(svc, p) != nil {
			t.Error("a vnode started while the slot's file was being replaced")
		}
	})
}
