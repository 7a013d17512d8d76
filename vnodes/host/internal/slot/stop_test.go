package slot_test

import (
	"testing"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/admission"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/hosttest"
)

// What waits in a node that is about to stop does not run any more, neither what is queued
// nor what a switch holds: its caller, whose connection is closed next, asks another node,
// and what that one and others write there must not be replaced from here.
func TestLastCommands(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		release, begun := make(chan struct{}), make(chan struct{}, 1)
		w, n := hosttest.OneNode(t, 1, func(ring.Partition) vnodes.Vnode { return &blocker{release: release, begun: begun} })
		n.MustPut("a", "1")
		n.MustPut("b", "1")
		n.SealSlot(hosttest.PartitionOf("b"), admission.Serving, admission.Sealed)
		held, _ := n.Send(hosttest.Request(wire.OpCommand, w.Ring(), "kv", "b", "put held"))
		running, _ := n.Send(hosttest.Request(wire.OpCommand, w.Ring(), "kv", "a", "wait"))
		<-begun
		queued, _ := n.Send(hosttest.Request(wire.OpCommand, w.Ring(), "kv", "a", "put queued"))
		m := n.Host.Load()
		done := make(chan struct{})
		go func() {
			m.LastCommands()
			close(done)
		}()
		w.Until("no command begins any more", m.Slots.Stopping)
		select {
		case <-done:
			t.Fatal("it did not wait for the command that runs")
		default:
		}
		close(release)
		<-done
		if got := <-running; got.Code != wire.OK {
			t.Errorf("the one that ran: %v", got)
		}
		n.SealSlot(hosttest.PartitionOf("b"), admission.Sealed, admission.Serving)
		for what, answered := range map[string]<-chan hosttest.Answer{"queued": queued, "held": held} {
			if got := <-answered; got.Code != wire.ShuttingDown {
				t.Errorf("the one %s: %v", what, got)
			}
		}
		if got := n.Put("a", "late"); got.Code != wire.ShuttingDown {
			t.Errorf("one that comes now: %v", got)
		}
		n.MustGet("a", "1")
		n.MustGet("b", "1")
	})
}
