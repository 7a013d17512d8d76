package gateway

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/ringcore/ringcore/internal/platform/document"
	"github.com/ringcore/ringcore/vnodes"
)

// object is a JSON object of an OpenAPI document.
type object = map[string]any

var rawType = reflect.TypeFor[json.RawMessage]()

// schema says how encoding/json reads or writes a Go type.
type schema struct {
	kind          string // a type of JSON Schema; empty for any value
	format, about string
	unsigned      bool
	name          string  // of a component
	ref           *schema // the component that this one stands for
	nullable      bool
	quotes        *schema // of a string that holds the JSON of a number, a boolean or a string
	elem          *schema // of an array, or of an object that is a map
	length        *int    // of an array that must have one
	sample        []byte  // a valid value of a type that reads its own JSON; nil if none is known
	fields        []property
	closed        bool // other fields are refused
}

type property struct {
	name     string
	required bool
	*schema
}

// schemas collects the components of a document. A type has one for replies and one for arguments, whose
// fields are optional.
type schemas struct {
	byType map[usage]*schema
	byName map[string]*schema
}

type usage struct {
	of    reflect.Type
	input bool
}

func newSchemas() *schemas { return &schemas{map[usage]*schema{}, map[string]*schema{}} }

// reply is the schema of an endpoint's whole reply.
func (s *schemas) reply(e *vnodes.Endpoint) *schema {
	value := s.of(e.Reply, false)
	if e.Kind != vnodes.CoverEndpoint {
		return value
	}
	return &schema{kind: "array", elem: &schema{kind: "object", fields: []property{
		{"key", true, &schema{kind: "string"}},
		{"value", true, value},
		{"encoding", false, &schema{kind: "string", about: "base64 if the key is not UTF-8"}},
		{"next", false, &schema{kind: "string", about: "in the last item of a page, if there may be more: the after of the next page"}},
	}}}
}

// of is the schema of t, as arguments if input is set.
func (s *schemas) of(t reflect.Type, input bool) *schema {
	if x := scalar(t, input); x != nil {
		return x
	}
	if t.Name() == "" {
		return s.composite(t, input)
	}
	x := s.byType[usage{t, input}]
	if x == nil { // registered before it is filled in, since it may contain itself
		x = new(schema)
		name := s.freeName(t, input)
		s.byType[usage{t, input}] = x
		s.byName[name] = x
		*x = *s.composite(t, input)
		x.name = name
	}
	return &schema{ref: x}
}

// scalar is the schema of a type without parts; nil for others.
func scalar(t reflect.Type, input bool) *schema {
	method := document.Marshaler(reflect.PointerTo(t))
	if input {
		method = document.Unmarshaler(reflect.PointerTo(t))
	}
	switch zero := reflect.Zero(t); {
	case t == reflect.TypeFor[time.Time]():
		return &schema{kind: "string", format: "date-time"}
	case t == reflect.TypeFor[time.Duration]():
		return &schema{kind: "integer", format: "int64", about: "nanoseconds"}
	case t == reflect.TypeFor[json.Number]():
		return &schema{kind: "number"}
	case method == document.JSONMethod:
		return &schema{sample: sampleOf(t)}
	case method == document.TextMethod:
		return &schema{kind: "string", sample: sampleOf(t)}
	case t.Kind() == reflect.String:
		return &schema{kind: "string"}
	case t.Kind() == reflect.Bool:
		return &schema{kind: "boolean"}
	case t.Kind() == reflect.Uint64, t.Kind() == reflect.Uint, t.Kind() == reflect.Uintptr:
		return &schema{kind: "integer", format: "uint64", unsigned: true}
	case zero.CanInt(), zero.CanUint():
		return &schema{kind: "integer", format: "int64", unsigned: zero.CanUint()}
	case zero.CanFloat():
		return &schema{kind: "number", format: "double"}
	case t.Kind() == reflect.Slice && t.Elem().Kind() == reflect.Uint8 && scalar(t.Elem(), input).kind == "integer":
		return &schema{kind: "string", format: "byte", nullable: true}
	case slices.Contains([]reflect.Kind{reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map, reflect.Struct}, t.Kind()):
		return nil
	}
	return &schema{}
}

// sampleOf returns JSON that a type with its own reader takes: its zero value if it can, else one of a few others.
func sampleOf(t reflect.Type) []byte {
	defer func() { _ = recover() }() // there is none, then
	for _, text := range []string{string(document.Zero(t)), `""`, `0`, `{}`, `[]`, `false`, `null`} {
		if json.Valid([]byte(text)) && document.ShapeOf(t).Exact([]byte(text), reflect.New(t).Interface()) == nil {
			return []byte(text)
		}
	}
	return nil
}

func (s *schemas) composite(t reflect.Type, input bool) *schema {
	switch t.Kind() {
	case reflect.Pointer:
		x := s.of(t.Elem(), input)
		x.nullable = true
		return x
	case reflect.Slice:
		return &schema{kind: "array", elem: s.of(t.Elem(), input), nullable: true}
	case reflect.Array:
		return &schema{kind: "array", elem: s.of(t.Elem(), input), length: new(t.Len())}
	case reflect.Map:
		return &schema{kind: "object", elem: s.of(t.Elem(), input), nullable: true}
	}
	x := &schema{kind: "object", closed: input && document.Rest(t) == nil}
	for _, f := range document.Fields(t) {
		p := property{f.Name, !input && !f.Omitted && !f.Indirect, s.of(f.Type, input)}
		if f.Quoted {
			p.schema = &schema{kind: "string", about: cmp.Or(p.kind, "JSON") + " in quotes", nullable: p.nullable, quotes: p.schema}
		}
		p.nullable = p.nullable && (input || !f.Omitted)
		x.fields = append(x.fields, p)
	}
	return x
}

var (
	packagePath = regexp.MustCompile(`[^\[\],*\s]*\.`)
	word        = regexp.MustCompile(`[A-Za-z0-9]+`)
)

// identifier joins the words of text, each with a capital: Page[main.bid] becomes PageBid.
func identifier(text string) (id string) {
	for _, w := range word.FindAllString(text, -1) {
		id += strings.ToUpper(w[:1]) + w[1:]
	}
	return id
}

// freeName names a component after its type.
func (s *schemas) freeName(t reflect.Type, input bool) string {
	goName := strings.ReplaceAll(t.Name(), "jsontext.Value", "json.RawMessage") // Go 1.27 has renamed it
	base := cmp.Or(identifier(packagePath.ReplaceAllString(goName, "")), "Type")
	if input && s.byName[base] != nil {
		base += "Input"
	}
	name := base
	for n := 2; s.byName[name] != nil; n++ {
		name = fmt.Sprint(base, n)
	}
	return name
}

// quotedPatterns match the JSON of each kind.
var quotedPatterns = map[string]string{
	"integer": `^-?[0-9]+$`,
	"number":  `^-?[0-9]+(\.[0-9]+)?([eE][-+]?[0-9]+)?$`,
	"boolean": `^(true|false)$`,
	"string":  `^".*"$`,
}

// document is x in JSON Schema.
func (x *schema) document() object {
	doc := object{}
	switch {
	case x.ref != nil:
		doc["$ref"] = "#/components/schemas/" + x.ref.name
		if x.nullable {
			return object{"anyOf": []any{doc, object{"type": "null"}}}
		}
		return doc
	case x.kind == "":
		if x.sample != nil && string(x.sample) != "null" {
			doc["examples"] = []json.RawMessage{x.sample}
		}
		return doc
	case x.nullable:
		doc["type"] = []string{x.kind, "null"}
	default:
		doc["type"] = x.kind
	}
	set := func(when bool, name string, value any) {
		if when {
			doc[name] = value
		}
	}
	properties := object{}
	required := []string{}
	for _, p := range x.fields {
		properties[p.name] = p.document()
		if p.required {
			required = append(required, p.name)
		}
	}
	set(x.format != "", "format", x.format)
	set(x.about != "", "description", x.about)
	set(x.unsigned, "minimum", 0)
	set(len(properties) > 0, "properties", properties)
	set(len(required) > 0, "required", required)
	set(x.closed, "additionalProperties", false)
	set(x.length != nil, "minItems", x.length)
	set(x.length != nil, "maxItems", x.length)
	if x.quotes != nil {
		set(quotedPatterns[x.quotes.kind] != "", "pattern", quotedPatterns[x.quotes.kind])
	}
	if x.quotes != nil || x.sample != nil && string(x.sample) != `""` { // generators would write "string"
		doc["examples"] = []json.RawMessage{x.example()}
	}
	if x.elem != nil {
		set(x.kind == "array", "items", x.elem.document())
		set(x.kind == "object", "additionalProperties", x.elem.document())
	}
	return doc
}

// example is JSON of x's shape, with zero values and one element in each list.
func (x *schema) example() json.RawMessage { return x.appendExample(nil, nil) }

func (x *schema) appendExample(b []byte, within []*schema) []byte {
	const deepest = 6 // of components, since a web of types has exponentially many paths
	switch {
	case x.ref != nil && len(within) < deepest && !slices.Contains(within, x.ref):
		return x.ref.appendExample(b, append(within, x.ref))
	case x.ref != nil:
		return append(b, x.least()...)
	case x.sample != nil:
		return append(b, x.sample...)
	case x.format == "date-time":
		return append(b, `"2027-01-02T03:04:05Z"`...)
	case x.quotes != nil:
		quoted, _ := json.Marshal(string(x.quotes.example())) // a string always can be
		return append(b, quoted...)
	case x.length != nil:
		return appendItems(b, x.elem.appendExample(nil, within), *x.length)
	case x.kind == "array":
		return append(x.elem.appendExample(append(b, '['), within), ']')
	case x.kind == "object" && x.elem == nil:
		b = append(b, '{')
		for i, p := range x.fields {
			if i > 0 {
				b = append(b, ',')
			}
			name, _ := json.Marshal(p.name) // a string always can be
			b = p.appendExample(append(append(b, name...), ':'), within)
		}
		return append(b, '}')
	}
	zeros := map[string]string{"": "null", "string": `""`, "integer": "0", "number": "0.0", "boolean": "false", "object": "{}"}
	return append(b, zeros[x.kind]...)
}

// least is the shortest value of x, with which an example ends where it would go on for ever.
func (x *schema) least() []byte {
	switch {
	case x.nullable:
		return []byte("null")
	case x.ref != nil:
		return x.ref.least()
	case x.length != nil:
		return appendItems(nil, x.elem.least(), *x.length)
	case x.kind == "object":
		return []byte("{}")
	}
	return x.example()
}

// appendItems appends a list that has item n times.
func appendItems(b, item []byte, n int) []byte {
	b = append(b, '[')
	b = append(b, bytes.Join(slices.Repeat([][]byte{item}, n), []byte(","))...)
	return append(b, ']')
}
