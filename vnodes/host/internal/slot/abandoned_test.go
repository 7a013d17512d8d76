package slot_test

import (
	"testing"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/hosttest"
)

type forsaken struct{}

func (forsaken) Forsaken() bool { return true }

// A blind command that its caller abandoned writes nothing. Other commands do write, because they
// are never retried.
func TestAbandonedCommandWritesNothing(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w, n := hosttest.OneNode(t, 1, func(p ring.Partition) vnodes.Vnode { return &hosttest.Vnode{P: p} })
		n.MustPut("a", "1")
		for command, want := range map[string]wire.Code{"put late": wire.Deadline, "append +": wire.OK} {
			r := hosttest.Request(wire.OpCommand, w.Ring(), "kv", "a", command)
			r.Caller = forsaken{}
			done, _ := n.Send(r)
			if got := <-done; got.Code != want {
				t.Errorf("%s: %v", command, got)
			}
		}
		n.MustGet("a", "1+")
	})
}
