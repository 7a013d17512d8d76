package host_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host"
	"github.com/ringcore/ringcore/vnodes/host/internal/hosttest"
)

// TestConditionTellsHintsAndSilentSlots: a node tells what it keeps for another, and which of its own
// slots do not answer and why; and nothing when all is well.
func TestConditionTellsHintsAndSilentSlots(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		const p = 1
		w := hosttest.NewWorld(t, 3, 1)
		a, b := w.Node(1), w.Node(2)
		a.Fill(p, 2)
		if got := a.Host.Load().Condition(); len(got.Hints)+len(got.Slots) > 0 {
			t.Fatalf("all is well, and it says %+v", got)
		}
		a.Stop()
		b.MustHint(hosttest.KeyIn(p, 7), "v", 1)
		b.MustHint(hosttest.KeyIn(p, 8), "v", 1)
		if diff := cmp.Diff([]host.HeldHints{{For: a.ID, Slots: 1, Records: 2}}, b.Host.Load().Condition().Hints); diff != "" {
			t.Error(diff)
		}
		b.Stop() // the holder of hints is away when their owner returns
		a.Start()
		a.MustRefuse(hosttest.KeyIn(p, 7), wire.Unavailable)
		slots := a.Host.Load().Condition().Slots
		i := slices.IndexFunc(slots, func(s host.SilentSlots) bool { return slices.Contains(s.Partitions, ring.Partition(p)) })
		if i < 0 || slots[i].State != "waiting" || slots[i].Service != "kv" || !strings.Contains(slots[i].Reason, string(b.ID)) {
			t.Errorf("the slot waits for node %s, and it says %+v", b.ID, slots)
		}
		b.Start()
		w.Settled()
		a.MustGet(hosttest.KeyIn(p, 7), "v")
		if got := a.Host.Load().Condition(); len(got.Hints)+len(got.Slots) > 0 {
			t.Errorf("all is well again, and it says %+v", got)
		}
	})
}
