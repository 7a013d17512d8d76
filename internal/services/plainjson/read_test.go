package plainjson

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"math/big"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

type (
	word  string
	inner struct{ Promoted int }

	// everything has each form.
	everything struct {
		inner
		B     bool                `json:"b,omitzero"`
		I     int8                `json:"i,omitzero"`
		L     int64               `json:"l,omitzero"`
		U     uint16              `json:"u,omitzero"`
		F     float32             `json:"f,omitzero"`
		S     word                `json:"s,omitzero"`
		Bytes []byte              `json:"y,omitzero"`
		T     time.Time           `json:"t,omitzero"`
		Raw   json.RawMessage     `json:"r,omitzero"`
		Raws  []*json.RawMessage  `json:"R,omitzero"`
		P     *everything         `json:"p,omitzero"`
		List  [][]string          `json:"a,omitzero"`
		Map   map[word]everything `json:"m,omitzero"`
		Cache int                 `json:"-"`
	}
)

var samples = []everything{
	{inner: inner{10}, B: true, I: -128, U: 65535},
	{L: math.MinInt64, F: 1.5e-9},
	{F: math.MaxFloat32, Bytes: []byte{}},
	{S: "é\"\\\n<\u2028😀\x01"},
	{Bytes: []byte{0xff, 0xfe, 1, 2}, T: time.Date(2026, 1, 2, 3, 4, 5, 60, time.FixedZone("", 3600))},
	{Raw: []byte(`{"a":["]\"",1]}`), Raws: []*json.RawMessage{nil, new(json.RawMessage(`1`))}},
	{Raw: []byte("null"), P: &everything{P: &everything{}}},
	{List: [][]string{nil, {}, {"a", "", "b"}}},
	{Map: map[word]everything{"a": {B: true}, "b": {Map: map[word]everything{}}}},
}

func encoded(tb testing.TB, v any) []byte {
	text, err := json.Marshal(v)
	if err != nil {
		tb.Fatal(err)
	}
	return text
}

// compare fails unless Read declines text without a trace, or agrees with encoding/json.
func compare[T any](t *testing.T, text []byte) (accepted bool) {
	var got, want T
	own := bytes.Clone(text)
	accepted = Read(own, &got)
	clear(own) // the value must not point into it
	if accepted {
		strict := json.NewDecoder(bytes.NewReader(text))
		strict.DisallowUnknownFields()
		if err := strict.Decode(&want); err != nil || !json.Valid(text) {
			t.Fatalf("%q is accepted as a %T, and is not valid: %v", text, got, err)
		}
	}
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("%q gives %#v, want %#v", text, got, want)
	}
	return accepted
}

func TestReadsWhatEncodingJSONWrites(t *testing.T) {
	long := everything{List: [][]string{slices.Repeat([]string{"short", "<>"}, 100), {strings.Repeat("long", blockSize)}}}
	for _, v := range append(slices.Clone(samples), long) {
		if text := encoded(t, v); !compare[everything](t, text) {
			t.Errorf("%s is declined", text)
		}
	}
}

func TestReadsTheSpaceAfterTheHeadOfAnAnswer(t *testing.T) {
	if !compare[everything](t, []byte(`{"s":"tag" ,"r":{"N":1}}`)) {
		t.Error("the answer is declined")
	}
}

func TestTextsThatDifferInOneByte(t *testing.T) {
	testenv.Long(t)
	for _, v := range samples {
		text := encoded(t, v)
		for i := range text {
			compare[everything](t, text[:i])
			compare[everything](t, slices.Concat(text[:i], text[i+1:]))
			for c := range 256 {
				compare[everything](t, slices.Concat(text[:i], []byte{byte(c)}, text[i:]))
				compare[everything](t, slices.Concat(text[:i], []byte{byte(c)}, text[i+1:]))
			}
		}
	}
}

func FuzzRead(f *testing.F) {
	for _, v := range samples {
		f.Add(encoded(f, v))
	}
	for _, text := range []string{
		"", "null", "0", "-0", "+7", "07", "-07", "1_0", "0x7", " 7\n", "7.0", "7e1", "7,", "-", "Inf", "NaN", ".5", "1e999", "9223372036854775808",
		`"\ud83d\ude00"`, `"\ud83d"`, `"\u00e9"`, `"\/"`, `"\x41"`, `"\101"`, `"\U00000041"`, `"\'"`, `"\`, "\"\xff\"",
		`{"b":false}`, `{"i":1,"i":null}`, `{"p":{"i":1},"p":{"b":true}}`, `{"t":null}`, `{"y":[1]}`, `{"Cache":1}`, `{"r":}`,
		strings.Repeat(`{"p":`, 10_001) + "null" + strings.Repeat("}", 10_001),
		`{"r":` + strings.Repeat("[", 10_000) + strings.Repeat("]", 10_000) + "}",
	} {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		compare[everything](t, text)
		compare[*int](t, text)
		compare[uint64](t, text)
		compare[float64](t, text)
		compare[string](t, text)
		compare[json.RawMessage](t, text)
	})
}

type shouted string

func (s *shouted) UnmarshalText(text []byte) error {
	*s = shouted(bytes.ToUpper(text))
	return nil
}

func TestOtherTargetsAreDeclined(t *testing.T) {
	type (
		timePointer *time.Time
		quoted      struct {
			N int `json:",string"`
		}
	)
	for _, target := range []any{
		nil, 0, (*int)(nil), new(1), new(any), new([1]int), new(json.Number), new([]big.Int), new(shouted), new(map[shouted]int),
		new(map[int]int), new(timePointer), new(quoted), new(struct{ *inner }), new(struct{ time.Time }),
	} {
		if Read([]byte("null"), target) {
			t.Errorf("a %T is read", target)
		}
	}
}

func BenchmarkStateOf1kB(b *testing.B) {
	type line struct {
		SKU, Title      string
		Quantity, Cents int
		Gift            bool
	}
	type cart struct {
		Owner   string
		Changed time.Time
		Lines   []line
	}
	state := cart{Owner: "ann", Changed: time.Now()}
	for i := range 9 {
		state.Lines = append(state.Lines, line{fmt.Sprintf("SKU-%08d", i), "Stoneware mug, blue, 350 ml", 1, 1299, false})
	}
	text := encoded(b, state)
	for name, read := range map[string]func([]byte, any) bool{
		"plainjson":     Read,
		"encoding-json": func(data []byte, v any) bool { return json.Unmarshal(data, v) == nil },
	} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				if !read(text, new(cart)) {
					b.Fatal("not read")
				}
			}
		})
	}
}
