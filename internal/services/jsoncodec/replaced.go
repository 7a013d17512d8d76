package jsoncodec

import (
	"bytes"
	"reflect"
	"unicode/utf8"

	"github.com/ringcore/ringcore/internal/platform/document"
)

// encoding/json replaces each byte that is not UTF-8 by U+FFFD, without an error. Go 1.26 writes the escape for that, and
// for nothing else. Go 1.27 writes the character itself, so only the Go value tells whether it was there before.
var (
	replacementEscape    = []byte(`\ufffd`)
	replacementCharacter = []byte("\ufffd")
)

// mayHaveReplaced reports whether the encoder of data may have replaced a byte.
func mayHaveReplaced(data []byte) bool {
	return bytes.Contains(data, replacementEscape) || bytes.Contains(data, replacementCharacter)
}

// MarkReplaced returns the JSON of v with the escape for U+FFFD, if bytes of v were replaced. Whoever decodes and encodes
// it again then gets another text, and so notices the loss with either version of Go.
func (s *Shape) MarkReplaced(v any, text []byte) []byte {
	if s.Verify(nil, v, text).Why != whyNotUTF8 {
		return text
	}
	return bytes.ReplaceAll(text, replacementCharacter, replacementEscape)
}

// replacedInside reports whether bytes were replaced in a value that has its own unmarshaler. before and after are the
// JSON of written and of read.
func replacedInside(written, read reflect.Value, before, after []byte) bool {
	if bytes.Count(before, replacementEscape) > bytes.Count(after, replacementEscape) {
		return true
	}
	if !bytes.Contains(before, replacementCharacter) {
		return false
	}
	if document.Marshaler(reflect.PointerTo(written.Type())) == document.TextMethod {
		text, _, _ := document.MarshalText(addressOf(written)) // it has just succeeded
		return !utf8.Valid(text)
	}
	return textSearch{}.lost(written, read)
}

// textSearch looks through a value, with its unexported fields, for a text that is not UTF-8 and was not read back.
// It has the references that it has followed.
type textSearch map[address]bool

// lost reports whether written has such a text. read is what it was read back as; not valid if that is not known.
func (s textSearch) lost(written, read reflect.Value) bool {
	if !written.IsValid() {
		return false
	}
	if read.IsValid() && read.Type() != written.Type() {
		read = reflect.Value{}
	}
	if read.IsValid() && read.IsZero() { // it is not encoded, such as a cache
		return false
	}
	if text, isText := textOf(written); isText {
		again, _ := textOf(read)
		return !utf8.ValidString(text) && text != again
	}
	return s.follow(written, read) && s.lostInside(written, read)
}

// follow reports whether the parts of written are to be searched: not twice, and not if read shares them.
func (s textSearch) follow(written, read reflect.Value) bool {
	if !nillable(written.Type()) || written.Kind() == reflect.Interface {
		return true
	}
	target := address{written.Type(), written.Pointer()}
	shared := read.IsValid() && read.Pointer() == target.at
	isNew := !s[target]
	s[target] = true
	return isNew && !shared
}

func (s textSearch) lostInside(written, read reflect.Value) (lost bool) {
	inPart := func(part func(reflect.Value) reflect.Value) bool {
		if !read.IsValid() {
			return s.lost(part(written), read)
		}
		return s.lost(part(written), part(read))
	}
	switch written.Kind() {
	case reflect.Pointer, reflect.Interface:
		return inPart(reflect.Value.Elem)
	case reflect.Struct:
		for i := range written.NumField() {
			lost = lost || inPart(func(v reflect.Value) reflect.Value { return v.Field(i) })
		}
	case reflect.Slice, reflect.Array:
		for i := range written.Len() {
			lost = lost || inPart(func(v reflect.Value) reflect.Value { return itemOf(v, i) })
		}
	case reflect.Map:
		for key := range written.Seq() {
			kept := read.IsValid() && read.MapIndex(key).IsValid()
			keyLost := !kept && s.lost(key, reflect.Value{})
			lost = lost || keyLost || inPart(func(v reflect.Value) reflect.Value { return v.MapIndex(key) })
		}
	}
	return lost
}

// itemOf returns item i of a list. It is not valid if that is missing or zero, since an unmarshaler may sort the list.
func itemOf(list reflect.Value, i int) reflect.Value {
	if i >= list.Len() || list.Index(i).IsZero() {
		return reflect.Value{}
	}
	return list.Index(i)
}

// textOf returns the content of a string, or of a list of bytes.
func textOf(v reflect.Value) (text string, ok bool) {
	if v.Kind() == reflect.String {
		return v.String(), true
	}
	isList := v.Kind() == reflect.Slice || v.Kind() == reflect.Array
	if !isList || v.Type().Elem().Kind() != reflect.Uint8 {
		return "", false
	}
	b := make([]byte, v.Len())
	for i := range b {
		b[i] = byte(v.Index(i).Uint())
	}
	return string(b), true
}
