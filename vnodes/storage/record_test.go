package storage

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"pgregory.net/rapid"

	"github.com/ringcore/ringcore/vnodes"
)

// drawRecord draws any record; empty values are nil, as the codecs return them.
func drawRecord(t *rapid.T) vnodes.Record {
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

func drawKey(t *rapid.T) []byte { return rapid.SliceOfN(rapid.Byte(), 1, 24).Draw(t, "key") }

func TestRecordCodec(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		key, r := drawKey(t), drawRecord(t)
		b := appendRecord([]byte("before"), key, &r)[len("before"):]
		got, err := parseRecord(key, b)
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(r, got, cmpopts.IgnoreUnexported(vnodes.Record{})); diff != "" {
			t.Fatal(diff)
		}
		bit := rapid.IntRange(0, 8*len(b)-1).Draw(t, "bit")
		b[bit/8] ^= 1 << (bit % 8)
		if _, err := parseRecord(key, b); !errors.Is(err, ErrCorrupt) {
			t.Fatalf("bit %d flipped: %v", bit, err)
		}
		b[bit/8] ^= 1 << (bit % 8)
		if _, err := parseRecord(append(key, 0), b); !errors.Is(err, ErrCorrupt) {
			t.Fatalf("under another key: %v", err)
		}
	})
}

func FuzzParseRecord(f *testing.F) {
	f.Add([]byte("key"), appendRecord(nil, []byte("key"), &vnodes.Record{Stamp: vnodes.Stamp{Time: 1}, Value: []byte("value")}))
	f.Add([]byte{}, []byte{})
	f.Fuzz(func(t *testing.T, key, b []byte) {
		r, err := parseRecord(key, b)
		if err == nil && !bytes.Equal(appendRecord(nil, key, &r), b) {
			t.Errorf("%x parsed as %+v", b, r)
		}
		if err != nil && !errors.Is(err, ErrCorrupt) {
			t.Error(err)
		}
	})
}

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
		{"short, its value damaged", 10, recordHeader + 5, false},
		{"long", 2 * maxScratch, -1, true},
		{"long, its value damaged", 2 * maxScratch, recordHeader + 5, true},
		{"long, its time damaged", 2 * maxScratch, 5, false},
	} {
		r := vnodes.Record{Stamp: vnodes.Stamp{Time: 7, Node: 8, ID: 9}, Value: make([]byte, c.length)}
		stored := appendRecord(nil, key, &r)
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

func TestShortKey(t *testing.T) {
	if got := shortKey([]byte("a\x00b")); got != `"a\x00b"` {
		t.Error(got)
	}
	if got := shortKey([]byte(strings.Repeat("x", 30))); got != `"xxxxxxxxxxxxxxxxxxxxxxxx" and 6 bytes` {
		t.Error(got)
	}
}

// A head comes before the value, in the space that a store has left there or in a copy.
func TestBehind(t *testing.T) {
	key, value := []byte("k"), []byte("value")
	kept := appendRecord(nil, key, &vnodes.Record{Stamp: vnodes.Stamp{Time: 1}, Value: value})
	before := bytes.Clone(kept)
	for _, head := range []string{"", "head", strings.Repeat("h", recordHeader), strings.Repeat("h", recordHeader+1)} {
		r, err := cloneRecord(key, kept)
		if err != nil {
			t.Fatal(err)
		}
		changed, empty := r, r
		changed.Value, empty.Value = value, nil
		for name, r := range map[string]vnodes.Record{
			"own": r, "plain": {Value: value}, "changed": changed, "empty": empty,
		} {
			if got, want := string(r.Behind([]byte(head))), head+string(r.Value); got != want {
				t.Errorf("%s: %q instead of %q", name, got, want)
			}
		}
		whole := r.Behind([]byte(head))
		if shares := &whole[len(whole)-1] == &r.Value[4]; shares != (len(head) <= recordHeader) {
			t.Errorf("%d bytes: shares %v", len(head), shares)
		}
	}
	if n := testing.AllocsPerRun(100, func() { _, _ = cloneRecord(key, kept) }); n != 1 {
		t.Errorf("copying a record takes %v allocations, want 1", n)
	}
	if !bytes.Equal(kept, before) {
		t.Error("what is stored has changed")
	}
}
