package values

import (
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"math/big"
	"reflect"
	"strconv"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/internal/platform/document"
	"github.com/ringcore/ringcore/internal/services/jsoncodec"
)

// The types whose methods only Go 1.27 calls.
type (
	// negated is written as a number that also decodes without its method, but as another value.
	negated int64
	// sealed has private state, and pointer receivers.
	sealed struct{ text string }
	hex    int64
)

func (n negated) MarshalJSONTo(e *jsontext.Encoder) error { return jsonv2.MarshalEncode(e, -int64(n)) }

func (n *negated) UnmarshalJSONFrom(d *jsontext.Decoder) error {
	err := jsonv2.UnmarshalDecode(d, (*int64)(n))
	*n = -*n
	return err
}

func (s *sealed) MarshalJSONTo(e *jsontext.Encoder) error { return jsonv2.MarshalEncode(e, s.text) }

func (s *sealed) UnmarshalJSONFrom(d *jsontext.Decoder) error {
	return jsonv2.UnmarshalDecode(d, &s.text)
}

func (h *hex) AppendText(b []byte) ([]byte, error) { return strconv.AppendInt(b, int64(*h), 16), nil }

func (h *hex) UnmarshalText(text []byte) error {
	n, err := strconv.ParseInt(string(text), 16, 64)
	*h = hex(n)
	return err
}

func (n *negated) generate(g *generator) { *n = negated(g.IntN(1000)) }
func (s *sealed) generate(g *generator)  { s.text = g.text() }
func (h *hex) generate(g *generator)     { *h = hex(g.IntN(1000)) }

func TestStreamingMarshalersOnEachWay(t *testing.T) {
	checkWays(t, nil, someField[struct{ Cents negated }], equalAs)
}

func TestGeneratedTypesWithNewMethods(t *testing.T) {
	g := newGenerator(t)
	g.odd = []reflect.Type{
		reflect.TypeFor[negated](), reflect.TypeFor[[]sealed](), reflect.TypeFor[map[hex]sealed](), reflect.TypeFor[map[float64]hex](),
	}
	t.Run("read back", func(t *testing.T) { checkReadingBack(t, g) })
	t.Run("decode", func(t *testing.T) { checkDecoding(t, g) })
}

func TestEmbeddedMapHoldsTheOtherMembers(t *testing.T) {
	type line struct{ Sum big.Int }
	type open struct {
		Name string
		Rest map[string]line `json:",embed"`
	}
	const stored = `{"Name":"a","x":{"Sum":7}}`
	typ := reflect.TypeFor[open]()
	v, err := jsoncodec.DecodeStrictly(typ, []byte(stored))
	if again, _ := jsoncodec.Marshal(v.Interface()); err != nil || string(again) != stored {
		t.Errorf("it is written as %s, %v", again, err)
	}
	if unknown := document.ShapeOf(typ).Survey([]byte(stored)).Unknown; unknown != "" {
		t.Errorf("%s is unknown", unknown)
	}
	for text, want := range map[string]string{`{"x":{},"y":{},"x":{}}`: `"x" is there twice`, `{"x":{"Tax":1}}`: `no field "Tax"`} {
		if _, err := jsoncodec.DecodeStrictly(typ, []byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", text, err, want)
		}
	}
	clash := open{Name: "a", Rest: map[string]line{"Name": {}}}
	text, _ := jsoncodec.Marshal(clash)
	if loss := jsoncodec.ShapeFor(typ).Verify(nil, clash, text); loss.Harm < jsoncodec.Changed {
		t.Errorf("%s passes the check", text)
	}
}
