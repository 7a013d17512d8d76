package jsoncodec

import (
	"reflect"
	"slices"
	"strings"
	"sync"
	"unicode"
)

// field is a field of a struct that encoding/json reads and writes.
type field struct {
	name          string // in JSON
	tagged        bool   // a tag gives the name
	index         []int  // as for reflect.Value.FieldByIndex
	typ           reflect.Type
	behindPointer bool // it is promoted from an embedded pointer
}

// knownFields maps a reflect.Type to the result of fieldsOf.
var knownFields sync.Map

// fieldsOf returns the fields of a struct type, with those of embedded structs that no other hides.
func fieldsOf(t reflect.Type) []field {
	if fields, ok := knownFields.Load(t); ok {
		return fields.([]field)
	}
	all := candidates(field{typ: t}, nil)
	var fields []field
	for i := range all {
		if !hidden(i, all) {
			fields = append(fields, all[i])
		}
	}
	knownFields.Store(t, fields)
	return fields
}

// candidates returns the fields of the struct parent, which is embedded in the types of outer.
func candidates(parent field, outer []reflect.Type) (all []field) {
	if slices.Contains(outer, parent.typ) {
		return nil
	}
	outer = append(slices.Clip(outer), parent.typ)
	for sf := range parent.typ.Fields() {
		target := sf.Type
		if target.Kind() == reflect.Pointer {
			target = target.Elem()
		}
		embedded := sf.Anonymous && target.Kind() == reflect.Struct
		tag := sf.Tag.Get("json")
		if tag == "-" || !sf.IsExported() && !embedded {
			continue
		}
		f := field{name: sf.Name, index: slices.Concat(parent.index, sf.Index), typ: sf.Type, behindPointer: parent.behindPointer}
		name, _, _ := strings.Cut(tag, ",")
		switch {
		case usableName(name):
			f.name = name
			f.tagged = true
		case embedded:
			f.typ = target
			f.behindPointer = f.behindPointer || target != sf.Type
			all = append(all, candidates(f, outer)...)
			continue
		}
		all = append(all, f)
	}
	return all
}

// usableName reports whether encoding/json takes the name in a tag.
func usableName(name string) bool {
	return name != "" && !strings.ContainsFunc(name, func(r rune) bool {
		if r > unicode.MaxASCII {
			return !unicode.IsLetter(r) && !unicode.IsDigit(r)
		}
		return unicode.IsControl(r) || strings.ContainsRune("\\\"'`", r)
	})
}

// hidden reports whether all[i] loses its name: to a field that is less deep or has it from a tag, or in a tie.
func hidden(i int, all []field) bool {
	f := &all[i]
	for j, other := range all {
		if j == i || other.name != f.name {
			continue
		}
		if len(other.index) < len(f.index) || len(other.index) == len(f.index) && (other.tagged || !f.tagged) {
			return true
		}
	}
	return false
}

// fieldNamed returns the field into which encoding/json reads a member; nil if there is none.
func fieldNamed(t reflect.Type, name string) *field {
	fields := fieldsOf(t)
	i := slices.IndexFunc(fields, func(f field) bool { return f.name == name })
	if i < 0 {
		i = slices.IndexFunc(fields, func(f field) bool { return strings.EqualFold(f.name, name) })
	}
	if i < 0 {
		return nil
	}
	return &fields[i]
}

// eachType calls visit with t and with the types inside it, each once. It looks inside those for which visit is true.
func eachType(t reflect.Type, visit func(reflect.Type) bool) {
	seen := make(map[reflect.Type]bool)
	for queue := []reflect.Type{t}; len(queue) > 0; queue = queue[1:] {
		t := queue[0]
		if seen[t] {
			continue
		}
		seen[t] = true
		if !visit(t) {
			continue
		}
		switch t.Kind() {
		case reflect.Struct:
			for _, f := range fieldsOf(t) {
				queue = append(queue, f.typ)
			}
		case reflect.Map:
			queue = append(queue, t.Key(), t.Elem())
		case reflect.Pointer, reflect.Slice, reflect.Array:
			queue = append(queue, t.Elem())
		}
	}
}
