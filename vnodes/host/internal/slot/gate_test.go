package slot

import (
	"fmt"
	"testing"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// Every phase with every operation, planned with an older, the same and a newer
// ring, and before a rebuild.
func TestGate(t *testing.T) {
	const (
		yes    = "admit"
		wait   = "hold"
		newer  = "behind"
		moved  = "moved"
		stale  = "stale"
		lostly = "unavailable"
		notYet = "not_readable"
	)
	// In the order of ops: command, effect, read, cover.
	ops := []wire.Op{wire.OpCommand, wire.OpEffect, wire.OpRead, wire.OpCover}
	served := map[Phase][4]string{
		Serving:    {yes, yes, yes, yes},
		Catching:   {notYet, yes, notYet, notYet},
		Recovering: {wait, yes, wait, wait},
		Sealed:     {wait, wait, yes, yes},
		Proposed:   {wait, wait, wait, wait},
		Gone:       {moved, moved, moved, moved},
		Lost:       {lostly, lostly, lostly, lostly},
	}
	for ph, want := range served {
		g := Gate{Gen: 7, rebuilt: 5, Phase: ph}
		for i, op := range ops {
			for gen, want := range map[uint64]string{
				4: map[bool]string{true: want[i], false: stale}[ph == Gone || ph == Lost],
				5: want[i], 6: want[i], 7: want[i],
				8: newer, 9: newer,
			} {
				if got := verdictName(g.check(op, gen)); got != want {
					t.Errorf("phase %d, op %d, gen %d: %s, want %s", ph, op, gen, got, want)
				}
			}
		}
	}
}

// A slot whose hints cannot come says so instead of holding its callers.
func TestGateRecoveringInVain(t *testing.T) {
	g := Gate{Gen: 7, Phase: Recovering, Reason: "its holder is away"}
	for op, want := range map[wire.Op]string{
		wire.OpCommand: "unavailable", wire.OpRead: "unavailable", wire.OpCover: "unavailable", wire.OpEffect: "admit",
	} {
		if got := verdictName(g.check(op, 7)); got != want {
			t.Errorf("op %d: %s, want %s", op, got, want)
		}
	}
}

func verdictName(v verdict, code wire.Code) string {
	switch v {
	case admit:
		return "admit"
	case hold:
		return "hold"
	case behind:
		return fmt.Sprint(code)
	default:
		return code.String()
	}
}
