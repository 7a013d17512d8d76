package jsoncodec

import (
	"bytes"
	"reflect"

	"github.com/ringcore/ringcore/internal/platform/document"
	"github.com/ringcore/ringcore/internal/services/plainjson"
)

// DecodeStrictly reads the valid JSON of an HTTP caller into a value of t. No text is the zero value, and so is null
// for a method without arguments. The result is addressable.
func DecodeStrictly(t reflect.Type, text []byte) (reflect.Value, error) {
	args := reflect.New(t)
	if NoArguments(t, text) {
		return args.Elem(), nil
	}
	if plainjson.Read(text, args.Interface()) {
		return args.Elem(), document.ShapeOf(t).Check(text)
	}
	return args.Elem(), document.ShapeOf(t).Exact(FromCaller(t, text), args.Interface())
}

// FromCaller returns an HTTP caller's JSON of a t with the names that this version of Go reads. A caller may be older than
// the program's move to Go 1.27, and use the names of 1.26.
func FromCaller(t reflect.Type, text []byte) []byte {
	return withOwnNames(t, text)
}

// NoArguments reports whether text stands for no arguments.
func NoArguments(t reflect.Type, text []byte) bool {
	text = bytes.TrimSpace(text)
	return len(text) == 0 || string(text) == "null" && t.Kind() == reflect.Struct && t.NumField() == 0
}
