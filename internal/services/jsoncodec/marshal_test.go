package jsoncodec

import (
	"math/big"
	"testing"
	"time"
)

// redacted hides its secret where it is marshalled through a pointer. Releases have stored it whole.
type redacted struct{ Secret string }

func (*redacted) MarshalJSON() ([]byte, error) { return []byte(`"hidden"`), nil }

// level is a number that is written as a word.
type level int

func (*level) MarshalText() ([]byte, error) { return []byte("high"), nil }
func (*level) UnmarshalText([]byte) error   { return nil }

func TestMarshalWritesWhatCanBeReadBack(t *testing.T) {
	type balance struct{ Cents big.Int }
	type nested struct {
		Two   [2]balance
		Ratio big.Rat
		At    time.Time `json:",omitzero"`
	}
	type mixed struct {
		User redacted
		balance
		Extra any `json:"x,omitempty"`
	}
	seven := *big.NewInt(7)
	for want, v := range map[string]any{
		`null`:        nil,
		`7`:           seven,
		`{"Cents":7}`: balance{seven},
		`{"Two":[{"Cents":7},{"Cents":0}],"Ratio":"1/3"}`: nested{Two: [2]balance{{seven}}, Ratio: *big.NewRat(1, 3)},
		`{"User":{"Secret":"s"}}`:                         struct{ User redacted }{redacted{"s"}},

		`{"a":7,"b":0}`:                      map[string]big.Int{"a": seven, "b": {}},
		`{"1":{"Cents":7}}`:                  map[int]balance{1: {seven}},
		`[{"\u003c":[7]},"x",7,{"Cents":7}]`: []any{map[string][1]big.Int{"<": {seven}}, "x", seven, balance{seven}},
		`{"User":{"Secret":"s"},"Cents":7}`:  mixed{User: redacted{"s"}, balance: balance{seven}},
		`{"User":"hidden","Cents":0,"x":7}`:  &mixed{Extra: seven},
		`{"high":"high"}`:                    map[level]level{1: 1},
	} {
		if got, err := Marshal(v); string(got) != want || err != nil {
			t.Errorf("%T: %s, %v; want %s", v, got, err, want)
		}
	}
}
