package record

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"pgregory.net/rapid"

	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/internal/storagetest"
)

func TestRecordCodec(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		key, r := drawKey(t), storagetest.DrawRecord(t)
		b := Append([]byte("before"), key, &r)[len("before"):]
		got, err := Parse(key, b)
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(r, got, cmpopts.IgnoreUnexported(vnodes.Record{})); diff != "" {
			t.Fatal(diff)
		}
		bit := rapid.IntRange(0, 8*len(b)-1).Draw(t, "bit")
		b[bit/8] ^= 1 << (bit % 8)
		if _, err := Parse(key, b); !errors.Is(err, ErrCorrupt) {
			t.Fatalf("bit %d flipped: %v", bit, err)
		}
		b[bit/8] ^= 1 << (bit % 8)
		if _, err := Parse(append(key, 0), b); !errors.Is(err, ErrCorrupt) {
			t.Fatalf("under another key: %v", err)
		}
	})
}

func FuzzParseRecord(f *testing.F) {
	f.Add([]byte("key"), Append(nil, []byte("key"), &vnodes.Record{Stamp: vnodes.Stamp{Time: 1}, Value: []byte("value")}))
	f.Add([]byte{}, []byte{})
	f.Fuzz(func(t *testing.T, key, b []byte) {
		r, err := Parse(key, b)
		if err == nil && !bytes.Equal(Append(nil, key, &r), b) {
			t.Errorf("%x parsed as %+v", b, r)
		}
		if err != nil && !errors.Is(err, ErrCorrupt) {
			t.Error(err)
		}
	})
}

func TestShortKey(t *testing.T) {
	if got := ShortKey([]byte("a\x00b")); got != `"a\x00b"` {
		t.Error(got)
	}
	if got := ShortKey([]byte(strings.Repeat("x", 30))); got != `"xxxxxxxxxxxxxxxxxxxxxxxx" and 6 bytes` {
		t.Error(got)
	}
}

// A head comes before the value, in the space that a store has left there or in a copy.
func TestBehind(t *testing.T) {
	key, value := []byte("k"), []byte("value")
	kept := Append(nil, key, &vnodes.Record{Stamp: vnodes.Stamp{Time: 1}, Value: value})
	before := bytes.Clone(kept)
	for _, head := range []string{"", "head", strings.Repeat("h", Header), strings.Repeat("h", Header+1)} {
		r, err := Clone(key, kept)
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
		if shares := &whole[len(whole)-1] == &r.Value[4]; shares != (len(head) <= Header) {
			t.Errorf("%d bytes: shares %v", len(head), shares)
		}
	}
	if n := testing.AllocsPerRun(100, func() { _, _ = Clone(key, kept) }); n != 1 {
		t.Errorf("copying a record takes %v allocations, want 1", n)
	}
	if !bytes.Equal(kept, before) {
		t.Error("what is stored has changed")
	}
}

func drawKey(t *rapid.T) []byte { return rapid.SliceOfN(rapid.Byte(), 1, 24).Draw(t, "key") }

func TestVerifyCoversEveryPiece(t *testing.T) {
	key := []byte("key")
	for _, length := range []int{10, 256<<10 - Header, 600 << 10} {
		stored := Append(nil, key, &vnodes.Record{Value: make([]byte, length)})
		verify := func() error {
			return Verify(key, int64(len(stored)), func(at, n int64) []byte { return stored[at:][:n] })
		}
		if err := verify(); err != nil {
			t.Errorf("%d bytes: %v", length, err)
		}
		if stored[len(stored)-1]++; !errors.Is(verify(), ErrCorrupt) {
			t.Errorf("%d bytes: damage of the last one is not noticed", length)
		}
	}
}
