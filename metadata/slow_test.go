package metadata

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/metadata/ring"
)

func TestSlownessAmongCaps(t *testing.T) {
	m, want := testMember("a"), Slowness{"disk", 80 * time.Millisecond, 300 * time.Microsecond, true}
	capabilities := slices.Clone(m.Caps)
	m.Caps = append(append(m.Caps, want.claims()...), "slow:", "slow:link:x")
	m.SetInventory(Inventory{Running: map[string]int{"kv": 0}})
	if got := m.Slowness(); got != want || !m.Avoided() || !slices.Equal(m.Capabilities(), capabilities) {
		t.Errorf("%q reads as %+v, with the capabilities %q", m.Caps, got, m.Capabilities())
	}
}

// Members are written "a" if they are well, "a*" if avoided for being slow, "a=" if draining, "a!" if down.
func TestMayAvoid(t *testing.T) {
	for members, want := range map[string]bool{
		"b":             false,
		"a b c":         true,
		"a b c*":        false,
		"a b c*!":       true,
		"a b* c=":       false,
		"a b* c*":       true,
		"a* b* c":       false,
		"a b c* d e":    true,
		"a b c* d= e":   false,
		"a* b c* d e f": false,
	} {
		s, down := new(State), make(map[ring.NodeID]bool)
		for w := range strings.FieldsSeq(members) {
			m := testMember(w[:1])
			m.Draining, m.Caps = strings.Contains(w, "="), Slowness{Avoided: strings.Contains(w, "*")}.claims()
			s.Members, down[m.ID] = append(s.Members, m), strings.Contains(w, "!")
		}
		if got := s.mayAvoid(nodeID("b"), func(id ring.NodeID) bool { return !down[id] }); got != want {
			t.Errorf("b among %s: %t", members, got)
		}
	}
}
