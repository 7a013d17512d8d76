package hints_test

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/vnodes/host/internal/hints"
	"github.com/ringcore/ringcore/vnodes/host/internal/hosttest"
)

// keepBack has no hint delivered until the returned function is called.
func keepBack(w *hosttest.World) (release func()) {
	var over atomic.Bool
	w.Net.SetHook(func(f *hosttest.Passing) hosttest.Treatment {
		if hosttest.Hinted(f) && !over.Load() {
			return hosttest.Sever
		}
		return hosttest.Deliver
	})
	return func() { over.Store(true) }
}

// takesNewest checks that the node, which has come to own key, answers nothing older than
// "newer", which hints bring, and that what is written there now is newer.
func takesNewest(n *hosttest.Node, key string, release func()) {
	n.World.T.Helper()
	read := hosttest.Request(wire.OpRead, n.World.Ring(), "kv", key, "")
	read.Deadline = time.Now().Add(hints.Tick)
	if got := n.Ask(read); got.Code == wire.OK && !strings.HasSuffix(string(got.Body), "newer") {
		n.World.T.Errorf("before the hints have come: %v", got)
	}
	write, _ := n.Send(hosttest.Request(wire.OpCommand, n.World.Ring(), "kv", key, "put newest"))
	release()
	if got := <-write; got.Code != wire.OK { // it had waited in vain
		n.World.Until("it takes writes", func() bool { return n.Put(key, "newest").Code == wire.OK })
	}
	n.World.Settled()
	n.MustGet(key, "newest")
}

// The source crashes with its proposal journaled, and a fallback takes writes. They arrive before
// the new owner answers or, if the proposal was lost, before the source hands off.
func TestFallbackForSourceThatHasProposed(t *testing.T) {
	t.Parallel()
	for _, committed := range []bool{false, true} {
		hosttest.Subtest(t, fmt.Sprint("committed ", committed), func(t *testing.T) {
			const p = 4
			w := hosttest.NewWorld(t, 3, 1, hosttest.SmallChunks)
			w.GuardOwners()
			a, owner := w.Node(1), w.Node(2)
			a.Fill(p, 60)
			key := hosttest.KeyIn(p, 0)
			asked := w.Proposals(hosttest.LostBefore)
			w.Begin(hosttest.Move(p, 0, 1, 2))
			<-asked
			a.Crash()
			insist(w.Node(3), wire.OpCommand, key, "put newer", 1)
			release := keepBack(w)
			if committed {
				if err := w.End("s001", true); err != nil {
					t.Fatal(err)
				}
			}
			w.SetFate(nil)
			a.Start()
			w.Until("it has ended", func() bool { return len(w.State().Open) == 0 })
			if w.Ring().Owner(p) == a.ID {
				owner = a
			}
			takesNewest(owner, key, release)
		})
	}
}

// The owner of slots with one replica is forced out: who has them now waits for what was
// taken for it meanwhile, also if that is with the new owner itself.
func TestForcedSlotWaitsForFormerOwnersHints(t *testing.T) {
	t.Parallel()
	for _, successor := range []int{2, 3} {
		hosttest.Subtest(t, fmt.Sprint("successor ", successor), func(t *testing.T) {
			w := hosttest.NewWorld(t, 3, 1)
			key := hosttest.KeyIn(1, 0)
			w.Node(1).MustPut(key, "old")
			w.Node(1).Crash()
			insist(w.Node(3), wire.OpCommand, key, "put newer", 1)
			release := keepBack(w)
			w.Expel(1, successor)
			w.Node(1).Start()
			takesNewest(w.Node(successor), key, release)
		})
	}
}

// A fallback with an old ring takes a write for a former owner, whose successor already serves.
func TestSuccessorLearnsOfALateLease(t *testing.T) {
	t.Parallel()
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 3, 1)
		key, before := hosttest.KeyIn(1, 0), w.Ring()
		w.Node(1).MustPut(key, "old")
		w.Node(1).Crash()
		w.Expel(1, 2)
		w.Until("the successor serves", func() bool { return w.Node(2).Put(key, "old").Code == wire.OK })

		planned := hosttest.Request(wire.OpCommand, before, "kv", key, "put refused")
		planned.Flags, planned.For = wire.FlagFallback, string(hosttest.NodeID(1))
		if got := w.Node(3).Ask(planned); got.Code != wire.Stale {
			t.Errorf("a fallback that knows better than the sender: %v", got)
		}

		release := keepBack(w)
		insist(w.Node(3), wire.OpCommand, key, "put newer", 1)
		w.Node(1).Start()
		takesNewest(w.Node(2), key, release)
	})
}
