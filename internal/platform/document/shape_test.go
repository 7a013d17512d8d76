package document

import (
	"encoding/json"
	"math/big"
	"net/netip"
	"reflect"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

type (
	money struct {
		Cents int `json:"cents"`
	}
	// optional reads null as a value of its own.
	optional struct{ set bool }
	mixed    struct {
		Pay     money               `json:"pay"`
		Pays    map[string]money    `json:"pays"`
		List    []*money            `json:"list"`
		Pair    [2]int              `json:"pair"`
		Any     any                 `json:"any"`
		ByID    map[int]bool        `json:"by_id"`
		ByAddr  map[netip.Addr]bool `json:"by_addr"`
		Quoted  int                 `json:"quoted,string"`
		At      time.Time           `json:"at"`
		Sum     big.Int             `json:"sum"`
		Raw     json.RawMessage     `json:"raw"`
		Maybe   optional            `json:"maybe"`
		Lower   int                 `json:"k"`
		Capital int                 `json:"K"`
	}
)

func (o *optional) UnmarshalJSON([]byte) error {
	o.set = true
	return nil
}

func TestExactRefusesWhatWouldChange(t *testing.T) {
	for text, want := range map[string]string{
		`{"pays":{"a":{},"A":{}},"k":1,"K":2,"PAY":{"Cents":1}}`:          "",
		`{"list":[null],"pays":null,"any":null,"raw":null,"maybe":null}`:  "",
		`{"any":[9007199254740992,12345678901234567000,0.1,1e30,"a\\"]}`:  "",
		`{"raw":{"n":9007199254740993,"N":null},"sum":90071992547409931}`: "",

		`{"pay":{"cents":1,"Cents":999}}`:             `"Cents" is there twice`,
		`{"pays":{"a":{"cents":1,"cent\u017f":999}}}`: "is there twice",
		`{"pays":{"a":{},"\u0061":{}}}`:               `"a" is there twice`,
		`{"by_id":{"1":true,"01":false}}`:             `"01" is there twice`,
		`{"by_addr":{"::a":true,"::A":false}}`:        `"::A" is there twice`,
		`{"any":{"a":1,"a":2}}`:                       `"a" is there twice`,
		`{"list":[{"cent":1}]}`:                       `there is no field "cent"`,
		`null`:                                        "the document is null, and must be an object",
		`{"pay":{"cents":null}}`:                      `"cents" is null, and must be a whole number`,
		`{"pair":[1,null]}`:                           `"pair" is null`,
		`{"quoted":"null"}`:                           `"quoted" is null`,
		`{"at":null}`:                                 "which no time.Time is",
		`{"sum":null}`:                                "which no big.Int is",
		`{"pair":[1,2,3]}`:                            "has 3 items, and must have 2",
		`{"pair":[1]}`:                                "has 1 items, and must have 2",
		`{"any":{"n":[-9007199254740993.0]}}`:         "would be read as -9007199254740992",
	} {
		err := ShapeOf(reflect.TypeFor[mixed]()).Exact([]byte(text), new(mixed))
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", text, err, want)
		}
	}
}

func TestSurveyNamesUnknownFields(t *testing.T) {
	for text, want := range map[string]string{
		`{"pay":{"cents":1},"raw":{"x":1},"maybe":{"x":1}}`:                  "",
		`{"a":0,"b":"","c":null,"d":{"e":false},"f":"0001-01-01T00:00:00Z"}`: "",
		`{"a":0,"note":"x"}`: "note",
		`{"list":[{},{"tip":{"cents":5}}],"pays":{"a":{"other":1}},"note":[1,2]}`: "list[].tip",
	} {
		if got := ShapeOf(reflect.TypeFor[mixed]()).Survey([]byte(text)).Unknown; got != want {
			t.Errorf("%s: %q, want %q", text, got, want)
		}
	}
}

// A weight is more than what the value keeps, and not so much more that it would refuse what fits.
func TestWeightFollowsTheDecodedValue(t *testing.T) {
	type wide struct{ A, B, C, D, E, F, G, H string }
	const n = 5000
	for _, c := range []struct {
		into any
		item string
	}{
		{new([]wide), "{}"},
		{new([]*wide), "{}"},
		{new([]map[int]wide), `{"1":{}}`},
		{new([]struct{ *money }), `{}`},
		{new([][]int), "[1]"},
		{new(any), `{"a":0}`},
		{new([]string), `"` + strings.Repeat("x", 96) + `####"`},
	} {
		items := make([]string, n+1)
		for i := range items { // Go 1.27 lets equal strings share their memory
			items[i] = strings.Replace(c.item, "####", strconv.Itoa(1000+i), 1)
		}
		text := []byte("[" + strings.Join(items, ",") + "]")
		weight := ShapeOf(reflect.TypeOf(c.into).Elem()).Survey(text).Weight
		before := liveBytes()
		if err := json.Unmarshal(text, c.into); err != nil {
			t.Fatal(err)
		}
		if kept := liveBytes() - before; weight < kept || weight > 12*kept {
			t.Errorf("%T keeps %d bytes, and weighs %d", c.into, kept, weight)
		}
		runtime.KeepAlive(text)
		runtime.KeepAlive(c.into)
	}
}

func liveBytes() int {
	var stats runtime.MemStats
	runtime.GC()
	runtime.GC() // empties the pools
	runtime.ReadMemStats(&stats)
	return int(stats.HeapAlloc)
}

func TestEarlierLeavesOutZeroFields(t *testing.T) {
	type line struct{ N, Tax int }
	type bill struct {
		Note  string
		Lines []line
	}
	var got []string
	for text := range ShapeOf(reflect.TypeFor[bill]()).Earlier([]byte(`{"Note":"","Lines":[{"N":0,"Tax":0},{"N":1,"Tax":0}]}`)) {
		got = append(got, string(text))
	}
	want := []string{`{"Note":"","Lines":[{"N":0},{"N":1}]}`, `{"Lines":[{"N":0,"Tax":0},{"N":1,"Tax":0}]}`, `{"Lines":[{"N":0},{"N":1}]}`}
	if !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}

// A survey ends on any text, and Exact accepts nothing in which it finds an unknown field.
func FuzzSurvey(f *testing.F) {
	for _, seed := range []string{`{"list":[{"x":1}],"any":{"a":["\\"]}}`, `{"pays":{"`, `{"any":]}`, "{\"list\":[\x00", `{"pair":[[[[`, `{"pay":{"x"}`} {
		f.Add([]byte(seed))
	}
	shape := ShapeOf(reflect.TypeFor[mixed]())
	f.Fuzz(func(t *testing.T, text []byte) {
		if unknown := shape.Survey(text).Unknown; shape.Exact(text, new(mixed)) == nil && unknown != "" {
			t.Errorf("%q is accepted, and has the unknown field %s", text, unknown)
		}
	})
}
