// Package idempotency tells the repeat of a request from another request with the same idempotency key, by a
// [Fingerprint] of its arguments. It does no I/O.
package idempotency

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding"
	"encoding/binary"
	"encoding/gob"
	"encoding/json"
	"hash"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/ringcore/ringcore/internal/platform/document"
)

// Hash is the first bytes of a SHA-256.
type Hash [16]byte

// Sum returns the Hash of the parts, one after another.
func Sum(parts ...[]byte) Hash {
	h := sha256.New()
	for _, part := range parts {
		_, _ = h.Write(part) // never fails
	}
	return Hash(h.Sum(make([]byte, 0, sha256.Size)))
}

// Fingerprint hashes a method's name and decoded arguments. The result depends on no codec, on no order of fields or of a
// map's entries, and on no field that is zero, so a release may add one. It is stored: never change how it is made.
//
// ok is false if the arguments have parts that cannot be compared.
func Fingerprint(method string, args reflect.Value) (_ Hash, ok bool) {
	return fingerprint(method, args, ownGo)
}

// Matches reports whether stored is the Fingerprint of the arguments, whichever version of Go has made it.
func Matches(stored Hash, method string, args reflect.Value) bool {
	return slices.ContainsFunc([]spelling{ownGo, asGo126}, func(s spelling) bool {
		sum, ok := fingerprint(method, args, s)
		return ok && sum == stored
	})
}

// spelling rewrites the two parts of a fingerprint that depend on the version of Go: the name of json.RawMessage, and
// the JSON of a byte that is not UTF-8. Arguments have those only in a codec such as gob.
type spelling struct{ typeName, json replacement }

type replacement struct{ from, to string }

func (r replacement) in(text string) string { return strings.ReplaceAll(text, r.from, r.to) }

var (
	ownGo   = spelling{}
	asGo126 = spelling{replacement{"jsontext.Value", "json.RawMessage"}, replacement{"\ufffd", `\ufffd`}}
)

func fingerprint(method string, args reflect.Value, s spelling) (_ Hash, ok bool) {
	p := printer{Hash: sha256.New(), spelling: s}
	p.text('m', method)
	p.value(args, 0)
	return Hash(p.Sum(p.scratch[:0])), !p.failed
}

// deepest ends the walk of a value that contains itself.
const deepest = 1000

// printer writes a value to a hash. Each part has a tag and a length, so different values give different bytes.
type printer struct {
	hash.Hash
	spelling spelling
	failed   bool
	scratch  [128]byte // spares an allocation for each part
}

func (p *printer) tag(tag byte, n int) {
	_, _ = p.Write(binary.AppendUvarint(append(p.scratch[:0], tag), uint64(n))) // never fails
}

func (p *printer) text(tag byte, text string) {
	p.tag(tag, len(text))
	_, _ = p.Write(append(p.scratch[:0], text...))
}

func (p *printer) value(v reflect.Value, depth int) {
	p.failed = p.failed || depth > deepest
	if p.failed || p.marshalled(v) {
		return
	}
	switch kind := v.Kind(); {
	case kind == reflect.Bool:
		p.text('b', strconv.FormatBool(v.Bool()))
	case v.CanInt():
		p.text('n', strconv.FormatInt(v.Int(), 10))
	case v.CanUint():
		p.text('n', strconv.FormatUint(v.Uint(), 10))
	case v.CanFloat():
		p.text('n', strconv.FormatFloat(v.Float(), 'f', -1, v.Type().Bits()))
	case v.CanComplex():
		p.text('n', strconv.FormatComplex(v.Complex(), 'g', -1, 128))
	case kind == reflect.String:
		p.text('s', v.String())
	case kind == reflect.Struct:
		p.fields(v, depth)
	case kind != reflect.Array && v.IsNil():
		p.tag('0', 0)
	case kind == reflect.Slice, kind == reflect.Array:
		p.list(v, depth)
	case !v.CanInterface():
		p.failed = true // a private reference may lead to what others change, such as a cache
	case kind == reflect.Map:
		p.entries(v, depth)
	case kind == reflect.Interface:
		p.text('t', p.spelling.typeName.in(v.Elem().Type().String()))
		p.value(v.Elem(), depth+1)
	case kind == reflect.Pointer:
		p.value(v.Elem(), depth+1)
	default:
		p.failed = true
	}
}

// marshalled writes v as it marshals itself, if it does and its state is private, as with time.Time and big.Int. Which
// methods count is part of the stored format, so it does not follow document.Marshaler, which depends on the version of Go.
func (p *printer) marshalled(v reflect.Value) bool {
	if !v.CanInterface() || v.Type() != reflect.TypeFor[json.RawMessage]() && !hasPrivateState(v.Type()) {
		return false
	}
	if !v.CanAddr() {
		addressable := reflect.New(v.Type()).Elem()
		addressable.Set(v)
		v = addressable
	}
	var b []byte
	var err error
	switch m := v.Addr().Interface().(type) {
	case json.Marshaler, encoding.TextMarshaler:
		b, err = json.Marshal(m)
		if _, raw := m.(*json.RawMessage); !raw {
			b = []byte(p.spelling.json.in(string(b)))
		}
	case encoding.BinaryMarshaler:
		b, err = m.MarshalBinary()
	case gob.GobEncoder:
		b, err = m.GobEncode()
	default:
		return false
	}
	p.failed = err != nil
	p.text('x', string(b))
	return true
}

func hasPrivateState(t reflect.Type) bool {
	if t.Kind() != reflect.Struct {
		return false
	}
	for i := range t.NumField() {
		if f := t.Field(i); !f.IsExported() && !f.Anonymous {
			return true
		}
	}
	return false
}

func (p *printer) list(v reflect.Value, depth int) {
	p.tag('[', v.Len())
	if v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Uint8 {
		_, _ = p.Write(v.Bytes())
		return
	}
	for i := range v.Len() {
		p.value(v.Index(i), depth+1)
	}
}

func (p *printer) entries(v reflect.Value, depth int) {
	sums := make([][]byte, 0, v.Len())
	entry := printer{Hash: sha256.New(), spelling: p.spelling}
	for key, value := range v.Seq2() {
		entry.Reset()
		entry.value(key, depth+1)
		entry.value(value, depth+1)
		sums = append(sums, entry.Sum(nil))
	}
	p.failed = entry.failed
	slices.SortFunc(sums, bytes.Compare)
	p.tag('M', len(sums))
	for _, sum := range sums {
		_, _ = p.Write(sum)
	}
}

type namedValue struct {
	name  string
	value reflect.Value
}

func (p *printer) fields(v reflect.Value, depth int) {
	set := appendSet(make([]namedValue, 0, 8), v)
	slices.SortStableFunc(set, func(a, b namedValue) int { return strings.Compare(a.name, b.name) })
	p.tag('{', len(set))
	for _, f := range set {
		p.text('f', f.name)
		p.value(f.value, depth+1)
	}
}

// appendSet appends the fields of a struct that are not zero, also those of the structs that it embeds. The names
// are part of the stored fingerprint and hold for any codec, so they are not those of document.Fields.
func appendSet(set []namedValue, v reflect.Value) []namedValue {
	for i := range v.NumField() {
		value := v.Field(i)
		if isZero(value) {
			continue
		}
		f := v.Type().Field(i)
		name := document.TagOf(f).Name // a skipped field counts too: other codecs send it
		if name == "-" {
			name = "" // as in the stored fingerprints
		}
		if f.Anonymous && name == "" && f.Type.Kind() == reflect.Struct && !hasPrivateState(f.Type) {
			set = appendSet(set, value)
			continue
		}
		set = append(set, namedValue{strings.ToLower(cmp.Or(name, f.Name)), value})
	}
	return set
}

// isZero is v.IsZero, also for a struct that was decoded from a zero value and differs in its private state.
func isZero(v reflect.Value) bool {
	if v.IsZero() || v.Kind() != reflect.Struct {
		return v.IsZero()
	}
	got, zero := printer{Hash: sha256.New()}, printer{Hash: sha256.New()}
	if !got.marshalled(v) {
		return !hasPrivateState(v.Type()) && len(appendSet(nil, v)) == 0
	}
	defer func() { _ = recover() }() // a marshaler need not expect a zero value
	zero.marshalled(reflect.Zero(v.Type()))
	return !got.failed && !zero.failed && bytes.Equal(got.Sum(nil), zero.Sum(nil))
}
