package document

import (
	"encoding"
	"encoding/json"
	"reflect"
	"runtime"
	"strings"
)

// OnV2 reports whether encoding/json is built on encoding/json/v2, as it is by default since Go 1.27. It then calls
// more methods, and reads tags differently. GOEXPERIMENT can switch that either way, so Go's version does not tell.
func OnV2() bool { return onV2 }

const jsontextPath = "encoding/json/jsontext"

var onV2 = reflect.TypeFor[json.RawMessage]().PkgPath() == jsontextPath

// Method is a kind of method to which encoding/json leaves the writing or reading of a value.
type Method uint8

// The kinds of methods.
const (
	NoMethod   Method = iota
	TextMethod        // it handles the content of a string, or the key of a map
	JSONMethod        // it handles any JSON
)

// Marshaler returns the kind of method of t with which encoding/json writes it. Pass a pointer type to include the
// methods that have pointer receivers. This and [Unmarshaler] are the only list of those methods.
func Marshaler(t reflect.Type) Method {
	streams := isStreaming(t.MethodByName("MarshalJSONTo"))
	switch {
	case isNumber(t):
		return NoMethod
	case streams, implements[json.Marshaler](t):
		return JSONMethod
	case onV2 && implements[encoding.TextAppender](t), implements[encoding.TextMarshaler](t):
		return TextMethod
	}
	return NoMethod
}

// Unmarshaler returns the kind of method of t, usually a pointer type, with which encoding/json reads into it.
func Unmarshaler(t reflect.Type) Method {
	streams := isStreaming(t.MethodByName("UnmarshalJSONFrom"))
	switch {
	case isNumber(t):
		return NoMethod
	case streams, implements[json.Unmarshaler](t):
		return JSONMethod
	case ReadsText(t):
		return TextMethod
	}
	return NoMethod
}

// ReadsText reports whether t has a method that reads text, even if encoding/json prefers another of its methods.
func ReadsText(t reflect.Type) bool { return implements[encoding.TextUnmarshaler](t) }

// MarshalText returns the text that encoding/json gets from the method of v; ok is false if v has no such method.
func MarshalText(v any) (text []byte, ok bool, err error) {
	if appender, ok := v.(encoding.TextAppender); ok && onV2 {
		text, err = appender.AppendText(nil)
		return text, true, err
	}
	marshaler, ok := v.(encoding.TextMarshaler)
	if ok {
		text, err = marshaler.MarshalText()
	}
	return text, ok, err
}

// MayUnmarshal reports whether encoding/json may call a method of t to read into it. With a version of Go that is
// newer than this file's list, that holds for every type that has methods.
func MayUnmarshal(t reflect.Type) bool { return mayUnmarshal(t, runtime.Version()) }

func mayUnmarshal(t reflect.Type, goVersion string) bool {
	if strings.HasPrefix(goVersion, "go1.26") || strings.HasPrefix(goVersion, "go1.27") {
		return Unmarshaler(t) != NoMethod
	}
	return t.NumMethod() > 0
}

func implements[I any](t reflect.Type) bool { return t.Implements(reflect.TypeFor[I]()) }

// isStreaming reports whether a method that was looked up takes the encoder or decoder of package jsontext. Such methods
// are found by name, since a module for Go 1.26 cannot refer to their interfaces. The names must be constants where they
// are looked up, or the linker keeps all methods of the program.
func isStreaming(m reflect.Method, found bool) bool {
	if !found || m.Type.NumIn() == 0 {
		return false
	}
	last := m.Type.In(m.Type.NumIn() - 1)
	return last.Kind() == reflect.Pointer && last.Elem().PkgPath() == jsontextPath
}

// isNumber is for json.Number, whose methods in Go 1.27 do what encoding/json itself does in Go 1.26.
func isNumber(t reflect.Type) bool {
	return t == reflect.TypeFor[json.Number]() || t == reflect.TypeFor[*json.Number]()
}
