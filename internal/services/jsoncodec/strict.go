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
	return args.Elem(), document.ShapeOf(t).Exact(text, args.Interface())
}

// NoArguments reports whether text stands for no arguments.
func NoArguments(t reflect.Type, text []byte) bool {
	text = bytes.TrimSpace(text)
	return len(text) == 0 || string(text) == "null" && t.Kind() == reflect.Struct && t.NumField() == 0
}
