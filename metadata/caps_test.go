package metadata

import (
	"maps"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/ringcore/ringcore/metadata/ring"
)

// The order counts too: a node announces itself again if its entries differ from the stored ones.
func TestCapsKeepTheirReleasedEntries(t *testing.T) {
	golden := []string{
		"died:d:1", "hold:x", "metadata=1-8", "note:n:1", "services:4", "services:idle:old:3", "services:run:kv:0",
		"slow:avoided", "slow:disk:80000:300", "x=2", "calls:paused:mail:7:100", "calls:resumed:shop:9:200",
	}
	inventory := Inventory{Running: map[string]int{"kv": 0}, Idle: map[string]int{"old": 3}, Removed: 4}
	slowness := Slowness{Cause: "disk", Own: 80 * time.Millisecond, Peers: 300 * time.Microsecond, Avoided: true}
	self := able("a", Claims([]Capability{{Name: "x", Newest: 2}, {Name: "metadata", Oldest: 1, Newest: 8}})...)
	self.SetHolds(map[string]int{"x": 2})
	left := able("d", "calls:resumed:mail:99:1")
	left.Status = StatusLeft
	st := &State{Removed: map[string]ring.Epoch{"removed": 4}, Members: []Member{
		able("b", "calls:resumed:shop:9:200", "calls:resumed:mail:7:300", "calls:paused:removed:3:1"),
		able("c", "calls:paused:shop:8:900", "calls:paused:mail:7:100", "calls:paused:mail:7:99", "calls:paused:bad:x:1", "calls:later:bad:1:1"),
		left,
	}}
	s := &Store{self: self.ID, cfg: Config{Self: self, Deaths: []string{"d:1"}, Notes: func(*State) []string { return []string{"n:1"} }}}
	s.current.Store(st)
	s.inventory.Store(&inventory)
	s.slowness.Store(&slowness)
	if got := s.profile().Caps; !slices.Equal(got, golden) {
		t.Errorf("wrote %q, want %q", got, golden)
	}

	m := able("a", golden...)
	declared, _ := m.Inventory()
	got := []any{declared, m.Slowness(), m.Avoided(), m.Deaths(), m.Notes(), m.Capabilities(), m.Names(), m.Can("x"), m.remedy("x")}
	want := []any{
		inventory, slowness, true, s.cfg.Deaths, s.cfg.Notes(st), self.Caps,
		[]string{"metadata", "x"},
		2, "restart that member without its --hold of x",
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("read %v, want %v", got, want)
	}
	if paused := st.Paused(); !maps.Equal(paused, map[string]time.Time{"mail": time.Unix(100, 0).UTC()}) {
		t.Errorf("paused: %v", paused)
	}
}
