package values

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/big"
	"reflect"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ringcore/ringcore/internal/platform/document"
	"github.com/ringcore/ringcore/internal/services/jsoncodec"
	"github.com/ringcore/ringcore/internal/services/plainjson"
)

// equal also compares unexported fields.
func equal(a, b any) bool {
	type box struct{ V any }
	return cmp.Equal(box{a}, box{b}, cmp.Exporter(func(reflect.Type) bool { return true }), cmp.Comparer(func(a, b big.Int) bool { return a.Cmp(&b) == 0 }))
}

// A value passes the check if and only if it reads back equal.
func TestGeneratedTypesReadBackOrAreRefused(t *testing.T) { checkReadingBack(t, newGenerator(t)) }

func checkReadingBack(t *testing.T, g *generator) {
	var passed, refused int
	for range 1500 {
		typ := g.newStruct(1 + g.IntN(3)).Type()
		for range 3 {
			v := g.value(typ).Interface()
			text, err := jsoncodec.Marshal(v)
			if err != nil {
				t.Fatalf("%#v: %v", v, err)
			}
			read := reflect.New(typ)
			same := json.Unmarshal(text, read.Interface()) == nil && equal(v, read.Elem().Interface())
			loss := jsoncodec.ShapeFor(typ).Verify(nil, v, text)
			switch {
			case same && loss.Harm == jsoncodec.Intact:
				passed++
			case !same && loss.Harm > jsoncodec.Altered:
				refused++
			default:
				t.Fatalf("%#v\nis written as %s\nit reads back equal: %v; the check says %#v", v, text, same, loss)
			}
		}
	}
	if min(passed, refused) < 500 {
		t.Errorf("%d values have passed and %d were refused: the generator is one-sided", passed, refused)
	}
}

func TestGeneratedTypesDecodeAsWithEncodingJSON(t *testing.T) { checkDecoding(t, newGenerator(t)) }

func checkDecoding(t *testing.T, g *generator) {
	accepted := 0
	for range 1500 {
		typ := g.newStruct(1 + g.IntN(3)).Type()
		for _, written := range []reflect.Type{typ, g.newStruct(1).Type()} {
			text, err := jsoncodec.Marshal(g.value(written).Interface())
			if err != nil {
				t.Fatal(err)
			}
			got, want := reflect.New(typ).Interface(), reflect.New(typ).Interface()
			if plainjson.Read(text, got) {
				accepted++
				strict := json.NewDecoder(bytes.NewReader(text))
				strict.DisallowUnknownFields()
				err = strict.Decode(want)
			}
			if err != nil || !reflect.DeepEqual(got, want) {
				t.Fatalf("%s is read as %#v\nwant %#v, %v", text, got, want, err)
			}
		}
	}
	if accepted < 200 {
		t.Errorf("only %d texts were accepted", accepted)
	}
}

// number gives each integer in v a value of its own.
func number(v reflect.Value, last *int64) {
	switch v.Kind() {
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		number(v.Elem(), last)
	case reflect.Struct:
		for _, inner := range v.Fields() {
			number(inner, last)
		}
	default:
		*last++
		v.SetInt(*last)
	}
}

// member writes a field of v as the table says.
func member(name string, f *document.Field, v reflect.Value) string {
	quoted, _ := json.Marshal(name)
	value, _ := json.Marshal(v.FieldByIndex(f.Index).Interface())
	if f.Quoted {
		return fmt.Sprintf("%s:%q", quoted, value)
	}
	return fmt.Sprintf("%s:%s", quoted, value)
}

func TestTableOfFieldsAgreesWithEncodingJSON(t *testing.T) {
	g := newGenerator(t)
	g.leaf = reflect.TypeFor[int]()
	for range 1500 {
		v := g.newStruct(4)
		number(v, new(int64))
		var members []string
		for _, f := range document.Fields(v.Type()) {
			members = append(members, member(f.Name, &f, v))
		}
		want, _ := json.Marshal(v.Interface())
		if got := "{" + strings.Join(members, ",") + "}"; got != string(want) {
			t.Fatalf("%v\nis %s by the table, and %s by encoding/json", v.Type(), got, want)
		}
		for _, name := range []string{"a", "A", "ab", "AB", "k", "°C", "É", "-"} {
			checkReading(t, v, name)
		}
	}
}

// checkReading fails unless encoding/json reads a member of that name into the field that the table has for it.
func checkReading(t *testing.T, v reflect.Value, name string) {
	t.Helper()
	f := document.FieldNamed(v.Type(), name)
	if f != nil && f.Alias == name {
		return // package jsoncodec renames such a member first
	}
	text := fmt.Sprintf(`{"%s":null}`, name)
	if f != nil {
		text = "{" + member(name, f, v) + "}"
	}
	d := json.NewDecoder(strings.NewReader(text))
	d.DisallowUnknownFields()
	read := reflect.New(v.Type())
	decodes := d.Decode(read.Interface()) == nil
	admitted := document.ShapeOf(v.Type()).Check([]byte(text)) == nil
	if decodes != (f != nil) || decodes != admitted {
		t.Fatalf("%v\n%s decodes: %v, is admitted: %v, and has the field %+v", v.Type(), text, decodes, admitted, f)
	}
	if f == nil {
		return
	}
	want := reflect.New(f.Type) // without the fields inside it that JSON leaves out
	alone, _ := json.Marshal(v.FieldByIndex(f.Index).Interface())
	if json.Unmarshal(alone, want.Interface()) != nil || !equal(read.Elem().FieldByIndex(f.Index).Interface(), want.Elem().Interface()) {
		t.Fatalf("%v\n%s was not read into %+v", v.Type(), text, f)
	}
}
