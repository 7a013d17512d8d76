package codec

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/document"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// fillings are kinds of bytes that people store: n of each.
var fillings = []func(r *rand.Rand, n int) []byte{
	func(r *rand.Rand, n int) []byte { return bytes.Repeat([]byte{byte(r.Uint32())}, n) },
	func(r *rand.Rand, n int) []byte {
		b := make([]byte, n)
		for i := range b {
			b[i] = byte(r.Uint32())
		}
		return b
	},
	func(_ *rand.Rand, n int) []byte {
		return []byte(strings.Repeat("Zoë & \"<b>\"\\\u2028\x00\x1b\x7f\u009b😀\ufffd\ufeff\r\n", n/30+1)[:n])
	},
	func(_ *rand.Rand, n int) []byte { return bytes.Repeat([]byte{0}, n) },
}

// sized is a size from least to most: the ends, or any, small ones as often as large ones.
func sized(r *rand.Rand, least, most int) int {
	switch r.IntN(16) {
	case 0:
		return least
	case 1:
		return most
	}
	return min(least+r.IntN(1<<r.IntN(24)), most)
}

// comesBack fails unless the record's line is read as what the record holds.
func comesBack(t *testing.T, what string, bucket, key []byte, o *Object) {
	t.Helper()
	stored := StoredObject(wire.Stamp{Time: 9, ID: 9}, o)
	line, ok, err := LineOf(&wire.Item{Key: RecordKey(string(bucket), key), Stamp: stored.Stamp, Value: stored.Value}, time.UnixMilli(1))
	if err != nil || !ok {
		t.Fatalf("%s: %t, %v", what, ok, err)
	}
	text, err := line.Encode()
	if err != nil {
		t.Fatal(err)
	}
	b, err := document.NewLines(bytes.NewReader(text), MaxLine).Next()
	var back Line
	if err == nil {
		err = document.Line(b, &back)
	}
	if err != nil {
		t.Fatalf("%s: %v", what, err)
	}
	want, got := o.Values(), back.Values()
	same := bytes.Equal(back.Bucket, bucket) && bytes.Equal(back.Key, key) && len(want) == len(got)
	for i := range want {
		same = same && bytes.Equal(got[i].Value, want[i].Value) && Expiry(got[i].Expires.Time) == min(want[i].Expires, lastExpiry)
	}
	if !same {
		t.Errorf("%s comes back as something else", what)
	}
}

// Whatever can be stored comes back from its line: every byte, every size up to the limits,
// times of expiry, siblings.
func TestLineBringsBackAll(t *testing.T) {
	testenv.Long(t)
	testenv.SlowUnderRace(t)
	for b := range 256 {
		one := []byte{byte(b)}
		comesBack(t, fmt.Sprintf("byte %#x", b), one, one, &Object{Base: Base{Stamp: wire.Stamp{Time: 9, ID: 9}, Live: true, Envelope: Envelope{Value: one}}})
	}
	for seed := range uint64(60) {
		r := rand.New(rand.NewPCG(seed, 1))
		some := func(least, most int) []byte { return fillings[r.IntN(len(fillings))](r, sized(r, least, most)) }
		expiry := func() uint64 { return []uint64{0, 2, 1 << 41, lastExpiry, 1 << 62}[r.IntN(5)] }
		o := Object{Base: Base{Stamp: wire.Stamp{Time: 9, ID: 9}}}
		if siblings := r.IntN(4); siblings == 0 {
			o.Base.Live, o.Base.Envelope = true, Envelope{Expires: expiry(), Value: some(0, MaxValue)}
		} else {
			for i := range siblings {
				o.Put(Sibling{Dot: Dot{Actor: 1, Time: uint64(10 + i)}, ID: uint64(i + 1), Envelope: Envelope{Expires: expiry(), Value: some(0, MaxSiblingsBytes/siblings)}})
			}
		}
		comesBack(t, fmt.Sprintf("seed %d", seed), some(1, MaxBucket), some(1, MaxKey), &o)
	}
}

// Bytes that would all have to be escaped make no longer line than others: the old form of
// six for one was longer than an import took.
func TestLineIsNoLongerThanBase64(t *testing.T) {
	testenv.Long(t)
	testenv.SlowUnderRace(t)
	for _, b := range []byte{0, 'a', '"', '<', 0xff} {
		text, err := Text(bytes.Repeat([]byte{b}, MaxValue)).MarshalJSON()
		if err != nil || len(text) > MaxValue*4/3+20 {
			t.Errorf("8 MiB of %#x take %d bytes, %v", b, len(text), err)
		}
	}
}

func TestLineTime(t *testing.T) {
	want := time.Date(2030, 1, 2, 3, 4, 5, 0, time.UTC)
	for _, text := range []string{`"2030-01-02T03:04:05Z"`, `"2030-01-02 03:04:05Z"`, `"2030-01-02T04:04:05+01:00"`, `"2030-01-02 04:04:05.000+0100"`} {
		var at LineTime
		if err := at.UnmarshalJSON([]byte(text)); err != nil || !at.Equal(want) {
			t.Errorf("%s: %v, %v", text, at, err)
		}
	}
	for _, text := range []string{`"2030-01-02"`, `"2030-01-02T03:04:05"`, `1893553445`, `""`} { // in which time zone, which unit?
		if err := new(LineTime).UnmarshalJSON([]byte(text)); err == nil {
			t.Errorf("%s is read", text)
		}
	}
}
