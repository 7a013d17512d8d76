package jsoncodec

import (
	"encoding/json"
	"reflect"
	"slices"

	"github.com/ringcore/ringcore/internal/platform/document"
)

// Go 1.26 ignores a name such as "°C" in a tag and writes the field's Go name, while Go 1.27 writes "°C". A program
// must read what it stored when it was built with 1.26, so such members are renamed before they are decoded.

// hasAlias reports whether t is a struct with such a field.
func hasAlias(t reflect.Type) bool {
	return t.Kind() == reflect.Struct && slices.ContainsFunc(document.Fields(t), func(f document.Field) bool { return f.Alias != "" })
}

// withOwnNames returns the JSON of a t with the names that this version of Go reads.
func withOwnNames(t reflect.Type, text []byte) []byte {
	return withNames(t, text, func(f *document.Field) (from, to string) { return f.Alias, f.Name })
}

// WithStableNames returns the JSON that Marshal has made of a t with the names that Go 1.26 writes, for a stored hash.
func WithStableNames(t reflect.Type, text []byte) []byte {
	return withNames(t, text, func(f *document.Field) (from, to string) { return f.Name, f.Alias })
}

// renaming says which of the two names of a field is replaced by the other.
type renaming func(*document.Field) (from, to string)

func withNames(t reflect.Type, text []byte, r renaming) []byte {
	if t == nil || !writingOf(t).aliased {
		return text
	}
	tree := parse(text)
	if tree == nil {
		return text
	}
	r.apply(t, tree)
	return tree.appendTo(nil)
}

func (r renaming) apply(t reflect.Type, n *node) {
	t = transparent(t)
	if t == nil {
		return
	}
	for _, item := range n.items {
		r.apply(elemOf(t), item)
	}
	for _, m := range n.members {
		if t.Kind() != reflect.Struct {
			r.apply(elemOf(t), m.value)
			continue
		}
		f := document.FieldNamed(t, m.name)
		if f == nil {
			continue
		}
		r.apply(f.Type, m.value)
		if from, to := r(f); f.Alias != "" && m.name == from && n.find(to) == nil {
			m.quoted, _ = json.Marshal(to) // a string always encodes
		}
	}
}
