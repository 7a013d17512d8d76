package typed_test

import (
	"bytes"
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"log/slog"
	"math/big"
	"net/netip"
	"net/url"
	"slices"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
)

// These types have a marshaler and an unmarshaler.
type (
	// invoice has gained Tax, and its marshaler has not.
	invoice struct {
		Net, Tax int
		Extra    any
	}
	// grade has a name for only one value.
	grade int
	// decimal has many forms of one number.
	decimal struct{ Digits, Exponent int }
)

func (i invoice) MarshalJSON() ([]byte, error) {
	return json.Marshal(map[string]any{"Net": i.Net, "Extra": i.Extra})
}

func (i *invoice) UnmarshalJSON(text []byte) error {
	type plain invoice
	return json.Unmarshal(text, (*plain)(i))
}

func (g grade) MarshalText() ([]byte, error) { return []byte(map[grade]string{1: "good"}[g]), nil }

func (g *grade) UnmarshalText(text []byte) error {
	*g = map[string]grade{"good": 1}[string(text)]
	return nil
}

func (d decimal) MarshalJSON() ([]byte, error) {
	for range d.Exponent {
		d.Digits *= 10
	}
	return json.Marshal(d.Digits)
}

func (d *decimal) UnmarshalJSON(text []byte) error { return json.Unmarshal(text, &d.Digits) }

// These have only a marshaler.
type (
	price    float64
	ranks    []int
	labeled  struct{ Kind, Text string }
	password string
)

func (p price) MarshalJSON() ([]byte, error)  { return fmt.Appendf(nil, "%.2f", float64(p)), nil }
func (r ranks) MarshalJSON() ([]byte, error)  { return json.Marshal(slices.Sorted(slices.Values(r))) }
func (password) MarshalJSON() ([]byte, error) { return []byte(`"***"`), nil }

func (l labeled) MarshalJSON() ([]byte, error) {
	return json.Marshal(map[string]string{"Kind": "label", "Text": l.Text})
}

// exactNumbers is JSON that reads a number in an interface as a json.Number.
type exactNumbers struct{}

func (exactNumbers) Marshal(v any) ([]byte, error) { return json.Marshal(v) }

func (exactNumbers) Unmarshal(data []byte, v any) error {
	d := json.NewDecoder(bytes.NewReader(data))
	d.UseNumber()
	return d.Decode(v)
}

func TestValuesWithMarshalers(t *testing.T) {
	t.Parallel()
	const large = int64(1<<53 + 1)
	type common struct {
		Invoice invoice
		Grade   grade
		Decimal decimal
		Float   *big.Float
		Link    *url.URL
		Net     netip.Prefix
		Seen    sql.NullTime
	}
	type helped struct {
		N   int
		tx  *ringcore.Tx
		log *slog.Logger
	}
	type row struct {
		ID any `db:"-"`
	}
	third := new(big.Float).SetPrec(200).SetRat(big.NewRat(1, 3))
	for name, tt := range map[string]struct {
		write   func(*ringcore.Tx) error
		refusal string
		warning []string
	}{
		"nothing lost": {write: storing(common{
			invoice{Net: 1},
			1,
			decimal{1, 2},
			big.NewFloat(0.1), must(url.Parse("https://example.com/a?b")),
			netip.MustParsePrefix("10.0.0.0/8"),
			sql.NullTime{Time: time.Now(), Valid: true},
		})},
		"handles":            {write: func(tx *ringcore.Tx) error { return storing(helped{1, tx, slog.Default()})(tx) }},
		"forgotten field":    {write: storing(invoice{Net: 1, Tax: 2}), warning: []string{"value_changed", "Tax"}},
		"number inside":      {write: storing(invoice{Extra: large}), warning: []string{"value_changed", "rounded"}},
		"forgotten constant": {write: storing([]grade{2}), warning: []string{"value_changed"}},
		"precise float":      {write: storing(third), warning: []string{"value_changed", "64 bits"}},
		"rounded price":      {write: storing([]price{0.301, 0.001}), warning: []string{"value_changed"}},
		"sorted list":        {write: storing(ranks{3, 0}), warning: []string{"value_changed"}},
		"filled field":       {write: storing(labeled{Text: "t"}), warning: []string{"value_changed", "Kind"}},
		"redacted":           {write: storing(password("secret")), refusal: "another value"},
		"invalid prefix":     {write: storing(netip.PrefixFrom(netip.IPv6Loopback(), 200)), refusal: "read back"},
		"decoder panics":     {write: storing(struct{ *big.Int }{big.NewInt(1)}), refusal: "read back"},
		"another tag":        {write: storing(row{large}), refusal: "rounded"},
		"codec keeps digits": {warning: []string{"json.Number"}, write: func(tx *ringcore.Tx) error {
			return typed.Records[[]any]{Codec: exactNumbers{}}.Put(tx, tx.Key(), []any{large})
		}},
	} {
		t.Run(name, func(t *testing.T) {
			d := newDesk(t)
			err := d.run(tt.write)
			if (err == nil) != (tt.refusal == "") || !hasAll(fmt.Sprint(err), tt.refusal) {
				t.Fatalf("got %v, want the error %q", err, tt.refusal)
			}
			d.wantWarning(tt.warning...)
		})
	}
}

func TestResultOfATaskIsJudgedAtTheStart(t *testing.T) {
	t.Parallel()
	count := typed.Task[int, purse]{Service: "hotel", Name: "count"}
	d := newDesk(t, count.By(func(context.Context, typed.Run, int) (purse, error) { return purse{}, nil }))
	d.wantWarning("doubtful_type", "purse.cents")
}

// square writes a field that it computes, and does not read.
type square struct{ Side int }

func (s square) MarshalJSON() ([]byte, error) {
	return json.Marshal(map[string]int{"Area": s.Side * s.Side, "Side": s.Side})
}

func TestComputedArgumentIsNotTakenForAnUnknownOne(t *testing.T) {
	t.Parallel()
	type newer struct{ Area, Side, Height int }
	tile := typed.Command[[]square, bool]{Service: "hotel", Name: "tile"}
	d := newDesk(t, tile.By(func(*ringcore.Tx, []square) (bool, error) { return true, nil }))
	must(tile.Do(t.Context(), d.box, "k", []square{{2}}))
	d.wantWarning()
	must(typed.Command[[]newer, bool](tile).Do(t.Context(), d.box, "k", []newer{{4, 2, 1}}))
	d.wantWarning("argument_ignored", "Height")
}
