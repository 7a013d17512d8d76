package host

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/consensus"
)

func TestGroupAwaitEndsWhenTheSlotHasMoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := &group{groups: newGroups(nil, nil), v: new(vnode), core: consensus.New("a", consensus.State{}, 0)}
		g.v.group.Store(g)
		g.v.setGate(gate{phase: proposed})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		ended := make(chan error)
		go func() { ended <- g.await(ctx, func() bool { return false }) }()
		synctest.Wait()
		g.v.setGate(gate{phase: gone})
		if err := <-ended; asError(err).Code != wire.Moved {
			t.Errorf("got %v, want moved", err)
		}
	})
}
