package storage

import (
	"errors"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/storage/internal/record"
)

func drawKey(t *rapid.T) []byte { return rapid.SliceOfN(rapid.Byte(), 1, 24).Draw(t, "key") }

// The stamp of a long record is read without the rest of it, unless it cannot be right.
func TestStampOf(t *testing.T) {
	key := []byte("key")
	for _, c := range []struct {
		what   string
		length int
		flip   int // a byte of the stored form; -1 for none
		whole  bool
	}{
		{"short", 10, -1, true},
		{"short, its value damaged", 10, record.Header + 5, false},
		{"long", 2 * maxScratch, -1, true},
		{"long, its value damaged", 2 * maxScratch, record.Header + 5, true},
		{"long, its time damaged", 2 * maxScratch, 5, false},
	} {
		r := vnodes.Record{Stamp: vnodes.Stamp{Time: 7, Node: 8, ID: 9}, Value: make([]byte, c.length)}
		stored := record.Append(nil, key, &r)
		if c.flip >= 0 {
			stored[c.flip] ^= 1
		}
		got, err := stampOf(key, stored, 7)
		if c.whole && (err != nil || got != r.Stamp) || !c.whole && !errors.Is(err, ErrCorrupt) {
			t.Errorf("%s: %v, %v", c.what, got, err)
		}
	}
}

// A changed key, flag, stamp or value, or a byte moved from key to value, changes the hash.
func TestRecordHashCoversEverything(t *testing.T) {
	base := vnodes.Record{Stamp: vnodes.Stamp{Time: 1, Node: 2, ID: 3}, Value: []byte("value")}
	hashes := map[uint64]string{RecordHash([]byte("key"), &base): "base"}
	for name, change := range map[string]func(key *[]byte, r *vnodes.Record){
		"key":   func(key *[]byte, _ *vnodes.Record) { *key = []byte("kez") },
		"flags": func(_ *[]byte, r *vnodes.Record) { r.Flags = vnodes.FlagTombstone },
		"time":  func(_ *[]byte, r *vnodes.Record) { r.Stamp.Time++ },
		"node":  func(_ *[]byte, r *vnodes.Record) { r.Stamp.Node++ },
		"id":    func(_ *[]byte, r *vnodes.Record) { r.Stamp.ID++ },
		"value": func(_ *[]byte, r *vnodes.Record) { r.Value = []byte("valuf") },
		"shift": func(key *[]byte, r *vnodes.Record) { *key, r.Value = []byte("keyv"), []byte("alue") },
	} {
		key, r := []byte("key"), base
		change(&key, &r)
		h := RecordHash(key, &r)
		if other, ok := hashes[h]; ok {
			t.Errorf("%s hashes as %s", name, other)
		}
		hashes[h] = name
	}
	if n := testing.AllocsPerRun(100, func() { RecordHash([]byte("key"), &base) }); n > 0 {
		t.Errorf("RecordHash allocates %v times", n)
	}
}
