package document

import (
	"encoding"
	"encoding/json"
	jsonv2 "encoding/json/v2"
	"reflect"
	"runtime"
	"strings"
)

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
	switch {
	case isNumber(t):
		return NoMethod
	case implements[jsonv2.MarshalerTo](t), implements[json.Marshaler](t):
		return JSONMethod
	case implements[encoding.TextAppender](t), implements[encoding.TextMarshaler](t):
		return TextMethod
	}
	return NoMethod
}

// Unmarshaler returns the kind of method of t, usually a pointer type, with which encoding/json reads into it.
func Unmarshaler(t reflect.Type) Method {
	switch {
	case isNumber(t):
		return NoMethod
	case implements[jsonv2.UnmarshalerFrom](t), implements[json.Unmarshaler](t):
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
	if appender, ok := v.(encoding.TextAppender); ok {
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
	if strings.HasPrefix(goVersion, "go1.27") {
		return Unmarshaler(t) != NoMethod
	}
	return t.NumMethod() > 0
}

func implements[I any](t reflect.Type) bool { return t.Implements(reflect.TypeFor[I]()) }

// isNumber is for json.Number, whose methods only write and read a number.
func isNumber(t reflect.Type) bool {
	return t == reflect.TypeFor[json.Number]() || t == reflect.TypeFor[*json.Number]()
}
