package exact

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/admission"
	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
	"github.com/ringcore/ringcore/vnodes/consensus"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
)

func TestGroupAwaitEndsWhenTheSlotHasMoved(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		g := &group{set: newGroups(nil), v: bareVnode(), core: consensus.New("a", consensus.State{}, 0)}
		setGate := func(to slot.Gate) {
			g.v.TryTurn(func(v slot.Turn) {
				v.SetGate(to)
				g.Configure(v, &to)
			})
		}
		setGate(slot.Gate{Phase: admission.Proposed})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		ended := make(chan error)
		go func() { ended <- g.await(ctx, func() bool { return false }) }()
		synctest.Wait()
		setGate(slot.Gate{Phase: admission.Gone})
		if err := <-ended; env.AsError(err).Code != wire.Moved {
			t.Errorf("got %v, want moved", err)
		}
	})
}
