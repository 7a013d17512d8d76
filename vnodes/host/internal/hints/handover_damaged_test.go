package hints_test

import (
	"bytes"
	"os"
	"testing"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/hosttest"
)

// The first fallback's hints are damaged, and their loss is accepted. The second one gets the readable ones before it answers.
func TestDamagedHintsAreHandedOver(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 4, 1)
		first, second := w.Node(2), w.Node(3)
		readable, damaged := hosttest.KeyIn(1, 0), hosttest.KeyIn(1, 1)
		w.Node(1).Stop()
		insist(first, wire.OpCommand, readable, "put first", 1)
		insist(first, wire.OpCommand, damaged, "put rotting", 1)
		first.Stop()
		path := system.Glob(first.Dir(), "kv/hints/*.bolt")[0]
		content, err := os.ReadFile(path)
		if err == nil {
			err = os.WriteFile(path, bytes.ReplaceAll(content, []byte("rotting"), []byte("rottinG")), 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
		first.TunedBy(func(c *env.Config) { c.AcceptLoss = true })
		first.Start()
		hosttest.ScrubNow(t, first.Host.Load().Env.Disk)
		w.Until("the damage is known", func() bool { return len(first.Host.Load().Faults()) == 1 })

		insist(second, wire.OpCommand, damaged, "put second", 1)
		if got := asFallback(second, wire.OpRead, readable, "", 1); !bytes.HasSuffix(got.Body, []byte("first")) {
			t.Fatalf("the second fallback reads %v", got)
		}
		insist(first, wire.OpRead, readable, "", 1)
		w.Node(1).Start()
		w.Settled()
		w.Node(1).MustGet(readable, "first")
		w.Node(1).MustGet(damaged, "second")
	})
}
