// Package jsoncodec writes the values of typed services as JSON, for package typed and for the HTTP gateway.
package jsoncodec

import (
	"encoding"
	"encoding/json"
	"reflect"
	"sync"
)

// Marshal is json.Marshal, but also calls the marshalers that have pointer receivers, such as that of a big.Int.
// json.Marshal skips them in a value that is not addressable, while json.Unmarshal calls their counterparts, and
// then cannot read what was written.
//
// A type that has such a marshaler without a counterpart is still written by value, which can be read back. So are
// the values of a map, which are never addressable.
func Marshal(v any) ([]byte, error) {
	if v == nil || !needsAddress(reflect.TypeOf(v)) {
		return json.Marshal(v)
	}
	addressable := reflect.New(reflect.TypeOf(v))
	addressable.Elem().Set(reflect.ValueOf(v))
	return json.Marshal(addressable.Interface())
}

// decided maps each reflect.Type that was marshalled to the result of needsAddress.
var decided sync.Map

func needsAddress(t reflect.Type) bool {
	if needs, ok := decided.Load(t); ok {
		return needs.(bool)
	}
	var found pointerMarshalers
	found.addFrom(t)
	needs := found.paired > 0 && found.unpaired == 0
	decided.Store(t, needs)
	return needs
}

// pointerMarshalers counts the types in a value that have a marshaler only when they are addressable.
type pointerMarshalers struct {
	paired   int // with an unmarshaler
	unpaired int
}

// addFrom looks at t and at what lies in its own memory. What a pointer or a slice refers to is addressable anyway.
func (found *pointerMarshalers) addFrom(t reflect.Type) {
	pointer := reflect.PointerTo(t)
	switch {
	case marshals(t):
	case marshals(pointer) && unmarshals(pointer):
		found.paired++
	case marshals(pointer):
		found.unpaired++
	case t.Kind() == reflect.Array:
		found.addFrom(t.Elem())
	case t.Kind() == reflect.Struct:
		for field := range t.Fields() {
			if (field.IsExported() || field.Anonymous) && field.Tag.Get("json") != "-" {
				found.addFrom(field.Type)
			}
		}
	}
}

func marshals(t reflect.Type) bool {
	return t.Implements(reflect.TypeFor[json.Marshaler]()) || t.Implements(reflect.TypeFor[encoding.TextMarshaler]())
}

func unmarshals(t reflect.Type) bool {
	return t.Implements(reflect.TypeFor[json.Unmarshaler]()) || t.Implements(reflect.TypeFor[encoding.TextUnmarshaler]())
}
