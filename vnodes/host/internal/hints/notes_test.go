package hints

import (
	"testing"

	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/journal"
)

// A copied lease replaces neither a newer one nor this node's own.
func TestLearnedNotes(t *testing.T) {
	h, err := newHolders(journal.Memory())
	if err != nil {
		t.Fatal(err)
	}
	m := &witness{Env: &env.Env{Node: "0000000000000003"}, holders: h}
	note := func(id uint64) *holderNote {
		return &holderNote{ID: id, Slots: map[string][]ring.Partition{"kv": {ring.Partition(id)}}}
	}
	if err := m.holders.put("0000000000000001", "0000000000000009", note(5)); err != nil {
		t.Fatal(err)
	}
	all := map[ring.NodeID]map[ring.NodeID]*holderNote{"0000000000000001": {"0000000000000009": note(4), "0000000000000008": note(3), "0000000000000003": note(7)}}
	if err := m.learn(all); err != nil {
		t.Fatal(err)
	}
	if n := m.holders.note("0000000000000001", "0000000000000009"); n.ID != 5 {
		t.Errorf("an older note is taken: %+v", n)
	}
	if m.holders.note("0000000000000001", "0000000000000008") == nil || m.holders.note("0000000000000001", "0000000000000003") != nil {
		t.Errorf("learned: %v", m.holders.of("0000000000000001"))
	}
}
