package storagetest

import (
	"bytes"
	"strings"

	"pgregory.net/rapid"

	"github.com/ringcore/ringcore/vnodes"
)

// DrawRecord draws any record; empty values are nil, as the codecs return them.
func DrawRecord(t *rapid.T) vnodes.Record {
	r := vnodes.Record{
		Stamp: vnodes.Stamp{Time: rapid.Uint64().Draw(t, "time"), Node: rapid.Uint64().Draw(t, "node"), ID: rapid.Uint64().Draw(t, "id")},
		Flags: vnodes.RecordFlags(rapid.Byte().Draw(t, "flags")),
		Value: rapid.SliceOfN(rapid.Byte(), 0, 64).Draw(t, "value"),
	}
	if len(r.Value) == 0 {
		r.Value = nil
	}
	return r
}

// DrawKey draws from few keys, so that they meet; some are longer than what
// bbolt takes, with beginnings in common.
func DrawKey(t *rapid.T) []byte {
	const keySegment = 16 << 10 // bolt.KeySegment
	key := rapid.StringOfN(rapid.RuneFrom([]rune("ab\x00")), 1, 3, -1).Draw(t, "key")
	long := rapid.SampledFrom([]int{0, 0, 0, 0, keySegment - 2, keySegment - 1, keySegment, 2 * keySegment, 4 * keySegment}).Draw(t, "long")
	return []byte(strings.Repeat("b", long) + key)
}

// EqualRecords compares what is stored of two records.
func EqualRecords(a, b vnodes.Record) bool {
	return a.Stamp == b.Stamp && a.Flags == b.Flags && bytes.Equal(a.Value, b.Value)
}
