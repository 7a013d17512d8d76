package hints_test

import (
	"testing"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/admission"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/vnodes/host/internal/hosttest"
)

// While a slot waits for hints, a command that another replica may run is sent there; one
// that has nowhere else to go is held until they are here.
func TestSlotThatWaitsSendsCommandsElsewhere(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 3, 2)
		const p = 1
		a, c := w.Node(1), w.Node(3)
		a.Stop()
		c.MustHint(hosttest.KeyIn(p, 0), "newer", 1)
		w.Net.SetHook(func(f *hosttest.Passing) hosttest.Treatment {
			if hosttest.Hinted(f) {
				return hosttest.Sever
			}
			return hosttest.Deliver
		})
		a.Start()
		held, _ := a.Send(hosttest.Request(wire.OpCommand, w.Ring(), "kv", hosttest.KeyIn(p, 1), "put held"))
		w.Until("the slot waits", func() bool { return a.Phase(p) == admission.Recovering })
		hasty := hosttest.Request(wire.OpCommand, w.Ring(), "kv", hosttest.KeyIn(p, 1), "put hasty")
		hasty.Hasty = true
		if got := a.Ask(hasty); got.Code != wire.NotReadable {
			t.Errorf("a command that another replica may run: %v", got)
		}
		select {
		case got := <-held:
			t.Errorf("one that none may: %v", got)
		default:
		}
		w.Net.SetHook(nil)
		if got := <-held; got.Code != wire.OK {
			t.Errorf("it ends with %v", got)
		}
		w.Settled()
		a.MustGet(hosttest.KeyIn(p, 0), "newer")
		a.MustGet(hosttest.KeyIn(p, 1), "held")
	})
}
