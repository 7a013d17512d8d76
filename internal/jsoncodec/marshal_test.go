package jsoncodec

import (
	"math/big"
	"testing"
	"time"
)

// redacted hides its secret where it is marshalled through a pointer. Releases have stored it whole.
type redacted struct{ Secret string }

func (*redacted) MarshalJSON() ([]byte, error) { return []byte(`"hidden"`), nil }

func TestMarshalWritesWhatCanBeReadBack(t *testing.T) {
	type balance struct{ Cents big.Int }
	type nested struct {
		Two   [2]balance
		Ratio big.Rat
		At    time.Time `json:",omitzero"`
	}
	seven := *big.NewInt(7)
	for want, v := range map[string]any{
		`null`:        nil,
		`7`:           seven,
		`{"Cents":7}`: balance{seven},
		`{"Two":[{"Cents":7},{"Cents":0}],"Ratio":"1/3"}`: nested{Two: [2]balance{{seven}}, Ratio: *big.NewRat(1, 3)},
		`{"User":{"Secret":"s"}}`:                         struct{ User redacted }{redacted{"s"}},
	} {
		if got, err := Marshal(v); string(got) != want || err != nil {
			t.Errorf("%T: %s, %v; want %s", v, got, err, want)
		}
	}
}
