package hints_test

import (
	"sync/atomic"
	"testing"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/vnodes/host/internal/hosttest"
)

// emptyFallback stops the owner, and gives the holder a fallback for it. The test fails if its delivery does not end.
func emptyFallback(t *testing.T) (w *hosttest.World, owner, holder *hosttest.Node) {
	const endless = 50
	w = hosttest.NewWorld(t, 2, 1)
	owner, holder = w.Node(1), w.Node(2)
	owner.Stop()
	refused := hosttest.Request(wire.OpCommand, w.Ring(), "kv", hosttest.KeyIn(1, 0), "append x")
	refused.Flags = wire.FlagFallback
	refused.For = string(owner.ID)
	holder.Ask(refused) // leaves a fallback without an open file, as damage does
	var streams atomic.Int32
	w.Net.SetHook(func(f *hosttest.Passing) hosttest.Treatment {
		if f.Opened != wire.OpHandoff || f.N != 0 {
			return hosttest.Deliver
		}
		opened := streams.Add(1)
		if opened == endless {
			t.Errorf("the hints have been sent %d times", opened)
			return hosttest.Sever
		}
		return hosttest.Deliver
	})
	return w, owner, holder
}

func TestDeliveryOfAReplacedFallbackEnds(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w, owner, holder := emptyFallback(t)
		ready := make(chan struct{})
		replaced := holder.Host.Load().Hints.DeliverReplaced(ready)
		owner.Start()
		close(ready)
		if err := <-replaced; err != nil {
			t.Fatal(err)
		}
		w.Settled()
		owner.MustGet(hosttest.KeyIn(1, 0), "")
	})
}

func TestFailedQuarantineIsFinishedAfterItsFaultIsCleared(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w, owner, holder := emptyFallback(t)
		holder.Host.Load().Hints.AbandonQuarantine()
		owner.Start()
		w.Settled()
		owner.MustGet(hosttest.KeyIn(1, 0), "")
	})
}
