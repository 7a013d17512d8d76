package document

import (
	"encoding"
	"encoding/json"
	"reflect"
	"slices"
	"strings"
)

// blame finds the value in the valid JSON b that an unmarshaler or base64 refuses, since encoding/json names no field
// for those errors. The path is empty if there is no such value, or it lies in no field.
func (s *Shape) blame(b []byte) (path string, at int) {
	search := blamer{cursor: cursor{b: b}}
	search.refuses(s)
	slices.Reverse(search.fields)
	return strings.Join(search.fields, "."), search.refusedAt
}

type blamer struct {
	cursor
	fields    []string // around the refused value, the innermost first
	refusedAt int
}

// refuses steps over the next value, and reports whether a part of it is refused.
func (b *blamer) refuses(s *Shape) bool {
	next := b.peek()
	b.refusedAt = b.at
	for depth := 0; s.form == pointerForm && next != 'n' && depth < maxDepth; depth++ {
		s = s.elem
	}
	switch {
	case s.own, next == '"' && s.form == listForm && s.elem.of.Kind() == reflect.Uint8:
		return json.Unmarshal(b.skip(), reflect.New(s.of).Interface()) != nil
	case next == '[' && (s.form == listForm || s.form == arrayForm), next == '{' && (s.form == mapForm || s.form == structForm):
		b.token()
		for b.more() {
			if b.refusesItem(s) {
				return true
			}
		}
	default:
		b.skip()
	}
	return false
}

// refusesItem is refuses for the next item of a list, a map or a struct.
func (b *blamer) refusesItem(s *Shape) bool {
	switch s.form {
	case mapForm:
		name := unquote(b.token())
		key, reads := reflect.New(s.of.Key()).Interface().(encoding.TextUnmarshaler)
		if reads && key.UnmarshalText(name) != nil {
			return true
		}
	case structForm:
		f := s.field(unquote(b.token()))
		if f == nil || f.Quoted {
			b.skip()
			return false
		}
		refused := b.refuses(f.shape)
		if refused {
			b.fields = append(b.fields, f.Name)
		}
		return refused
	}
	return b.refuses(s.elem)
}
