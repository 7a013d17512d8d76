package exact_test

import (
	"testing"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/builtin"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/exact"
	"github.com/ringcore/ringcore/vnodes/host/internal/hosttest"
)

// A rollback removes the built-in service, perhaps while a transfer still asks its groups for barriers.
// The attempt must fail, so that the next one leaves the service out.
func TestBarrierOfARemovedServiceFails(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 2, 2, func(n *hosttest.Node) {
			n.Services = []vnodes.Service{{Name: builtin.Permits, New: func(ring.Partition) vnodes.Vnode { return new(ledTally) }}}
		})
		m := w.Node(1).Host.Load()
		list := func(services map[string]ring.Count) {
			if err := w.Commit(func(s *hosttest.State) error {
				s.Ring = s.Ring.WithEpoch(s.Ring.Epoch)
				s.Ring.Policy.Services = services
				return nil
			}); err != nil {
				t.Fatal(err)
			}
			w.Until("the node has the new ring", func() bool { return m.Slots.Ring().Epoch == w.Ring().Epoch })
		}
		list(map[string]ring.Count{builtin.Permits: {}})
		barrier, err := exact.OpenBarrier(t.Context(), m.Slots, m.Env.Services[wire.ServiceID(builtin.Permits)], builtin.PermitsHome)
		if err != nil {
			t.Fatal(err)
		}
		list(nil)
		if err := barrier(); err == nil || env.AsError(err).Code != wire.Unavailable {
			t.Errorf("the barrier ends with %v, want unavailable", err)
		}
	})
}
