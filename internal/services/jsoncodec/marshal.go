package jsoncodec

import (
	"encoding/json"
	"reflect"
	"sync"

	"github.com/ringcore/ringcore/internal/platform/document"
	"github.com/ringcore/ringcore/internal/services/plainjson"
)

// Marshal is json.Marshal, but also calls the marshalers that have pointer receivers, such as that of a big.Int.
// json.Marshal skips them in a value that is not addressable: one that is passed by value, or lies in a map or an
// interface. json.Unmarshal calls their counterparts all the same, and then cannot read what was written.
//
// A type that has such a marshaler without a counterpart is written as json.Marshal does, which can be read back.
func Marshal(v any) ([]byte, error) {
	text, err := marshal(v)
	if len(text) > longestEscaped {
		text = unescapeHTML(text)
	}
	return text, err
}

// Unmarshal is json.Unmarshal, but also reads the names that another version of Go gives to fields.
func Unmarshal(data []byte, v any) error {
	if plainjson.Read(data, v) {
		return nil
	}
	return json.Unmarshal(withOwnNames(reflect.TypeOf(v), data), v)
}

func marshal(v any) ([]byte, error) {
	if v == nil {
		return json.Marshal(v)
	}
	w := writingOf(reflect.TypeOf(v))
	if w.byAddress {
		v = addressOf(reflect.ValueOf(v))
	}
	text, err := marshalEscaped(v)
	if err != nil || !w.maySkip {
		return text, err
	}
	return mendSkipped(reflect.ValueOf(v), text)
}

// addressOf returns a pointer to a copy of v.
func addressOf(v reflect.Value) any {
	pointer := reflect.New(v.Type())
	pointer.Elem().Set(v)
	return pointer.Interface()
}

// writing says how the values of a type are written.
type writing struct {
	paired    bool // it has a marshaler only when it is addressable, and an unmarshaler
	marshals  bool // it has a marshaler when it is addressable
	searched  bool // it may have a paired value anywhere inside
	byAddress bool // Marshal passes a pointer
	maySkip   bool // json.Marshal may skip a marshaler even so
	aliased   bool // another version of Go has another name for some field in it
}

// writings maps a reflect.Type to its writing.
var writings sync.Map

func writingOf(t reflect.Type) writing {
	if w, ok := writings.Load(t); ok {
		return w.(writing)
	}
	var own pointerMarshalers
	own.addFrom(t)
	w := writing{paired: paired(t), marshals: marshals(t) || marshals(reflect.PointerTo(t)), searched: mayHavePaired(t)}
	w.byAddress = own.paired > 0 && own.unpaired == 0
	w.maySkip = own.paired > 0 && !w.byAddress
	eachType(t, func(inner reflect.Type) bool {
		if inner.Kind() == reflect.Interface || inner.Kind() == reflect.Map && mayHavePaired(inner) {
			w.maySkip = true
		}
		w.aliased = w.aliased || hasAlias(inner)
		return !marshals(inner)
	})
	writings.Store(t, w)
	return w
}

func mayHavePaired(t reflect.Type) (may bool) {
	eachType(t, func(inner reflect.Type) bool {
		may = may || inner.Kind() == reflect.Interface || paired(inner)
		return !marshals(inner)
	})
	return may
}

// pointerMarshalers counts the types in a value that have a marshaler only when they are addressable.
type pointerMarshalers struct {
	paired   int // with an unmarshaler
	unpaired int
}

// addFrom looks at t and at what lies in its own memory. What a pointer or a slice refers to is addressable anyway.
func (found *pointerMarshalers) addFrom(t reflect.Type) {
	switch {
	case marshals(t):
	case paired(t):
		found.paired++
	case marshals(reflect.PointerTo(t)):
		found.unpaired++
		found.addFromInside(t) // it is written field by field
	default:
		found.addFromInside(t)
	}
}

func (found *pointerMarshalers) addFromInside(t reflect.Type) {
	switch t.Kind() {
	case reflect.Array:
		found.addFrom(t.Elem())
	case reflect.Struct:
		for _, f := range document.Fields(t) {
			if !f.Indirect {
				found.addFrom(f.Type)
			}
		}
	}
}

func paired(t reflect.Type) bool {
	pointer := reflect.PointerTo(t)
	return !marshals(t) && marshals(pointer) && unmarshals(pointer)
}

func marshals(t reflect.Type) bool { return document.Marshaler(t) != document.NoMethod }

func unmarshals(t reflect.Type) bool { return document.Unmarshaler(t) != document.NoMethod }
