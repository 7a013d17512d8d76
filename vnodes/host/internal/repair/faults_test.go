package repair_test

import (
	"sync/atomic"
	"testing"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/hosttest"
	"github.com/ringcore/ringcore/vnodes/internal/storagetest"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// Damage is listed as soon as the scrub pass ends, even while earlier reports are being handled.
func TestFaultIsListedBeforeItIsHandled(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 1, 1)
		n := w.Node(1)
		n.Fill(repairP, 20)
		places := boltPlaces(t, flushed(n))
		m := n.Host.Load()
		seeing, release := make(chan struct{}), make(chan struct{})
		var asked atomic.Bool
		m.Env.Faults.Report(env.Report{Name: "kv/p0002.bolt", Err: storage.ErrCorrupt, Still: func() bool {
			if !asked.Swap(true) {
				close(seeing)
				<-release
			}
			return false
		}})
		<-seeing
		storagetest.FlipBit(t, n.SlotPath(repairP), places["value"])
		hosttest.ScrubNow(t, m.Env.Disk)
		if all := m.Faults(); len(all) != 1 || all[0].File != m.Env.Services[wire.ServiceID("kv")].File(repairP) || all[0].State != env.FaultCorrupt {
			t.Errorf("the scrub has been there, and the faults are %+v", all)
		}
		close(release)
		w.Until("it has been seen to", func() bool { return m.FaultCounts().Found == 1 })
		if all := m.Faults(); len(all) != 1 {
			t.Errorf("then the faults are %+v", all)
		}
	})
}
