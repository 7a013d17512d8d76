package values

import (
	"encoding/json"
	"fmt"
	"io"
	"math/big"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// The types that reflection cannot make.
type (
	purse   struct{ cents int }
	stamped struct {
		time.Time
		Note string
	}
	party  struct{ A int64 }
	shadow struct {
		party
		A string
	}
	pointing struct{ *party }
	// initial is written as its first letter.
	initial struct{ Name string }
	// label and tally have private texts, which their own methods write and read.
	label struct{ text string }
	tally struct{ counts map[string][]string }
)

func (i initial) MarshalText() ([]byte, error) { return fmt.Appendf(nil, "%.1s", i.Name), nil }

func (l label) MarshalText() ([]byte, error) { return []byte(l.text), nil }

func (l *label) UnmarshalText(text []byte) error {
	l.text = string(text)
	return nil
}

func (t tally) MarshalJSON() ([]byte, error)  { return json.Marshal(t.counts) }
func (t *tally) UnmarshalJSON(b []byte) error { return json.Unmarshal(b, &t.counts) }

func (l *label) generate(g *generator) { l.text = g.text() }
func (t *tally) generate(g *generator) { t.counts = map[string][]string{g.text(): {g.text()}} }

// The parts of tags. The usual ones mean the same in each version of Go.
var (
	usualNames   = []string{"", "A", "a", "B", "-", "é", "a b", "<", "\u212a"}
	usualOptions = []string{"", "", ",", ",omitempty", ",omitzero", ",string"}
	allNames     = append([]string{"", "", "°C", `a\b`, "'a'"}, usualNames...)
	allOptions   = append([]string{",embed", ",embed", ",case:strict", ",inline", ",string "}, usualOptions...)
)

var (
	plainLeaves = []reflect.Type{
		reflect.TypeFor[bool](), reflect.TypeFor[int64](), reflect.TypeFor[uint8](), reflect.TypeFor[float64](), reflect.TypeFor[string](),
		reflect.TypeFor[time.Time](), reflect.TypeFor[big.Int](),
	}
	oddLeaves = []reflect.Type{
		reflect.TypeFor[any](), reflect.TypeFor[error](), reflect.TypeFor[purse](), reflect.TypeFor[stamped](), reflect.TypeFor[shadow](),
		reflect.TypeFor[pointing](), reflect.TypeFor[initial](), reflect.TypeFor[label](), reflect.TypeFor[tally](),
		reflect.TypeFor[map[label]bool](),
	}
)

// generator makes types and values. Its values differ only in data: it makes no empty list, map or pointer that a codec
// may read as nil, and sets no field with the tag "-".
type generator struct {
	*rand.Rand
	odd            []reflect.Type // the rare leaves
	names, options []string       // of tags

	leaf     reflect.Type   // if it is set, the type of all fields that are not embedded
	embedded []reflect.Type // for embedding one type several times
}

func newGenerator(t *testing.T) *generator {
	return &generator{Rand: rand.New(rand.NewPCG(testenv.SeedOr(t, 1), 0)), odd: oddLeaves, names: allNames, options: allOptions}
}

func pick[T any](g *generator, from ...T) T { return from[g.IntN(len(from))] }

func (g *generator) rarely() bool { return g.IntN(8) == 0 }

func (g *generator) anyType(depth int) reflect.Type {
	switch {
	case g.leaf != nil:
		return g.leaf
	case g.rarely():
		return pick(g, g.odd...)
	case depth == 0:
		return pick(g, plainLeaves...)
	}
	inner := g.anyType(g.IntN(depth))
	switch g.IntN(6) {
	case 0:
		return reflect.PointerTo(inner)
	case 1:
		return reflect.SliceOf(inner)
	case 2:
		return reflect.ArrayOf(2, inner)
	case 3:
		return reflect.MapOf(pick(g, reflect.TypeFor[string](), reflect.TypeFor[int64]()), inner)
	}
	return g.structType(depth)
}

// structType draws from few names, so that they clash.
func (g *generator) structType(depth int) reflect.Type {
	names := []string{"A", "B", "Ab", "AB", "K"}
	var fields []reflect.StructField
	for _, i := range g.Perm(len(names))[:1+g.IntN(3)] {
		f := reflect.StructField{Name: names[i], Type: g.anyType(depth - 1)}
		if g.IntN(3) == 0 {
			tag := pick(g, g.names...) + pick(g, g.options...)
			f.Tag = reflect.StructTag(fmt.Sprintf("json:%q", tag))
		}
		if depth > 1 && g.IntN(2) == 0 {
			f.Anonymous = !strings.Contains(string(f.Tag), "embed")
			f.Type = g.embeddedType(depth - 1)
		}
		fields = append(fields, f)
	}
	return reflect.StructOf(fields)
}

func (g *generator) embeddedType(depth int) reflect.Type {
	if len(g.embedded) == 0 || g.IntN(2) == 0 {
		t := g.structType(depth)
		g.embedded = append(g.embedded, t)
	}
	t := pick(g, g.embedded...)
	if g.rarely() {
		return reflect.PointerTo(t)
	}
	return t
}

// newStruct returns a zero struct of a type that shares no part with earlier ones.
func (g *generator) newStruct(depth int) reflect.Value {
	g.embedded = nil
	return reflect.New(g.structType(depth)).Elem()
}

func (g *generator) text() string {
	if g.rarely() {
		return pick(g, "\xfe", "\xff", "caf\xc3")
	}
	return pick(g, "ann", "<&>", "\ufffd", `\ufffd`, "é\u2028\x00", `"[{`, "9007199254740993")
}

// fill sets the zero value v.
func (g *generator) fill(v reflect.Value) {
	if g.rarely() || g.fillLeaf(v.Addr().Interface()) {
		return
	}
	switch v.Kind() {
	case reflect.Pointer:
		if inner := g.value(v.Type().Elem()); !inner.IsZero() {
			v.Set(inner.Addr())
		}
	case reflect.Slice:
		for range g.IntN(3) {
			v.Set(reflect.Append(v, g.value(v.Type().Elem())))
		}
	case reflect.Array:
		for _, item := range v.Seq2() {
			g.fill(item)
		}
	case reflect.Map:
		v.Set(reflect.MakeMap(v.Type()))
		for range 2 {
			v.SetMapIndex(g.value(v.Type().Key()), g.value(v.Type().Elem()))
		}
	case reflect.Struct:
		for f, inner := range v.Fields() {
			if f.IsExported() && f.Tag != `json:"-"` {
				g.fill(inner)
			}
		}
	}
}

func (g *generator) fillLeaf(pointer any) bool {
	switch p := pointer.(type) {
	case interface{ generate(*generator) }:
		p.generate(g)
	case *bool:
		*p = true
	case *int64:
		*p = pick[int64](g, 1, -7, 500, 1<<53, 1<<53+1)
	case *uint8:
		*p = uint8(g.Uint32())
	case *float64:
		*p = pick(g, 0.1, -1e300, 1<<62, 1.0/3)
	case *string:
		*p = g.text()
	case *time.Time:
		*p = time.Unix(g.Int64N(1<<32), g.Int64N(1e9)).UTC()
	case *big.Int:
		p.SetInt64(pick[int64](g, 5, 1<<53+1))
	case *any:
		*p = pick[any](g, 1.5, g.text(), map[string]any{g.text(): []any{true, nil}}, int64(1<<53+1), purse{5})
	case *error:
		*p = pick(g, nil, io.EOF)
	case *purse:
		p.cents = g.IntN(2)
	case *shadow:
		*p = shadow{party{g.Int64N(2)}, g.text()}
	case *pointing:
		p.party = pick(g, nil, &party{1})
	default:
		return false
	}
	return true
}

func (g *generator) value(t reflect.Type) reflect.Value {
	v := reflect.New(t).Elem()
	g.fill(v)
	return v
}
