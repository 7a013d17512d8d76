package jsoncodec

import (
	"bytes"
	"reflect"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/ringcore/ringcore/internal/platform/document"
)

// Change is an encoded value before and after a call. Either is nil if there was no value.
type Change struct {
	Shape         *Shape
	Codec         Codec
	Before, After []byte
}

// Moves finds the objects that a call seems to have copied or moved, within a value or to another. Their unknown fields
// stay behind: Go does not tell where a struct came from, and one that only looks like a copy would get another's data.
type Moves struct {
	Written []Change // all that the call has stored or sent

	arrivals []object          // the objects of Written that are new or changed
	byText   map[uint64]object // by hash; nil until they are collected
}

// object is an object in one version of a value, which the other version does not have in that place.
type object struct {
	*node
	typ   reflect.Type // nil if it is not known
	path  string
	alone bool // the other version has nothing there, or a zero value
}

// LeftBehind returns the unknown fields of the objects in source.Before that seem to have gone to another place.
func (m *Moves) LeftBehind(source Change) (fields []string) {
	g := source.unknown()
	if g == nil {
		return nil
	}
	m.collect()
	changed := make(map[*node]object)
	eachChanged(source.root(g.next), parse(source.known(source.After)), func(o object) { changed[o.node] = o })
	tried := make(map[string]bool)
	for _, field := range g.grafts {
		if field.withheld || document.LooksZero(field.value.text) {
			continue
		}
		from, hasChanged := changed[field.holder]
		twin, hasTwin := m.byText[xxhash.Sum64(field.holder.text)]
		moved := hasTwin && (twin.alone || hasChanged)
		if !moved && from.alone && !tried[field.path] && len(tried) < maxTrials {
			tried[field.path] = true
			moved = slices.ContainsFunc(m.arrivals, from.mayHaveBecome)
		}
		if moved {
			fields = addName(fields, field.path)
		}
	}
	return fields
}

// mayHaveBecome reports whether o, which is gone, may have been edited and then put in the place of arrival.
func (o object) mayHaveBecome(arrival object) bool {
	if o.typ != nil && o.typ == arrival.typ {
		return arrival.alone || arrival.path != o.path
	}
	lacks := func(m *member) bool { return arrival.find(m.name) == nil }
	return arrival.alone && len(o.members) > 0 && !slices.ContainsFunc(o.members, lacks)
}

func (m *Moves) collect() {
	if m.byText != nil {
		return
	}
	m.byText = make(map[uint64]object)
	for _, c := range m.Written {
		eachChanged(c.root(parse(c.known(c.After))), parse(c.known(c.Before)), func(o object) {
			m.arrivals = append(m.arrivals, o)
			if sum := xxhash.Sum64(o.text); !m.byText[sum].alone {
				m.byText[sum] = o
			}
		})
	}
}

// unknown returns a grafter that has found the unknown fields of c.Before; nil if there are none.
func (c Change) unknown() *grafter {
	stored, codec := c.Before, c.Codec
	if versioned, ok := codec.(*Versioned); ok {
		stored = versioned.ifCurrent(stored)
		codec = nil
	}
	if !beginsCompound(stored) {
		return nil
	}
	known := c.Shape.known(codec, stored)
	if sameOutline(known, stored) {
		return nil
	}
	g := c.Shape.newGrafter(codec, known)
	g.take(stored, known)
	if _, report := g.finish(); len(report.Set) == 0 {
		return nil
	}
	return g
}

// known returns one version of the value as the program would write it, without the mark of a version.
func (c Change) known(data []byte) []byte {
	if data == nil {
		return nil
	}
	_, text := SplitVersion(c.Shape.known(c.Codec, data))
	return text
}

func (c Change) root(n *node) object {
	if isJSON(c.Codec) {
		return object{node: n, typ: c.Shape.typ}
	}
	return object{node: n}
}

// longestPath ends the search in a deep value, since each level reads all that lies below it.
const longestPath = 128

// eachChanged calls visit for each object in o that differs from what other has in its place.
func eachChanged(o object, other *node, visit func(object)) {
	if o.node == nil || len(o.path) > longestPath {
		return
	}
	if other != nil && bytes.Equal(o.text, other.text) {
		return
	}
	o.typ = transparent(o.typ)
	if o.isObject() {
		o.alone = other == nil || document.LooksZero(other.text)
		visit(o)
	}
	for _, m := range o.members {
		inner := object{node: m.value, typ: elemOf(o.typ), path: o.path + ".*"}
		if o.typ != nil && o.typ.Kind() == reflect.Struct {
			inner.path = o.path + "." + m.name
			if f := document.FieldNamed(o.typ, m.name); f != nil {
				inner.typ = f.Type
			}
		}
		eachChanged(inner, other.find(m.name).node(), visit)
	}
	if o.isList() {
		eachChangedItem(o, other, visit)
	}
}

// eachChangedItem is eachChanged for a list, in which an item that has only changed its position counts as unchanged.
func eachChangedItem(list object, other *node, visit func(object)) {
	var others []*node
	if other != nil {
		others = other.items
	}
	unmatched := make(map[uint64]int)
	for _, item := range others {
		unmatched[xxhash.Sum64(item.text)]++
	}
	for i, item := range list.items {
		if sum := xxhash.Sum64(item.text); unmatched[sum] > 0 {
			unmatched[sum]--
			continue
		}
		var counterpart *node
		if len(others) == len(list.items) {
			counterpart = others[i]
		}
		eachChanged(object{node: item, typ: elemOf(list.typ), path: list.path + "[]"}, counterpart, visit)
	}
}

// elemOf returns the type of the items of a list or a map; else nil.
func elemOf(t reflect.Type) reflect.Type {
	if t != nil && (t.Kind() == reflect.Slice || t.Kind() == reflect.Array || t.Kind() == reflect.Map) {
		return t.Elem()
	}
	return nil
}

// MayHaveObjects reports whether an encoded value begins like a list or an object of JSON. Moves looks into no other.
func MayHaveObjects(data []byte) bool {
	_, text := SplitVersion(data)
	return beginsCompound(text)
}
