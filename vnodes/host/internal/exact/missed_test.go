package exact

import (
	"slices"
	"sync/atomic"
	"testing"

	"github.com/ringcore/ringcore/vnodes/consensus"
)

func TestMissedKeysAreCompleteOrGivenUp(t *testing.T) {
	var m missed
	var total atomic.Int64
	m.note(consensus.Mark{Index: 1}, entriesOf(1, "ab", 1), &total)
	m.note(consensus.Mark{Index: 3}, entriesOf(1, "bc", 1), &total)
	if m.since.Index != 1 || !slices.Equal(m.keys.list, []string{"a", "b", "c"}) {
		t.Fatalf("it has %q since %d", m.keys.list, m.since.Index)
	}
	total.Add(maxMissedBytes) // by other groups
	m.note(consensus.Mark{Index: 5}, entriesOf(1, "d", 1), &total)
	total.Add(-maxMissedBytes)
	m.note(consensus.Mark{Index: 6}, entriesOf(1, "e", 1), &total)
	if m.keys != nil || total.Load() != 0 {
		t.Fatalf("after giving up it has %+v, and %d bytes are counted", m.keys, total.Load())
	}
	m.forget(&total)
	m.note(consensus.Mark{Index: 7}, entriesOf(1, "f", 1), &total)
	if m.since.Index != 7 {
		t.Errorf("it has begun again at %d", m.since.Index)
	}
}
