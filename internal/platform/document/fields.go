package document

import (
	"cmp"
	"reflect"
	"slices"
	"strings"
)

// Field is a field of a struct as encoding/json sees it.
type Field struct {
	Name     string
	Type     reflect.Type
	Quoted   bool // its value is written inside a string
	Omitted  bool // when empty or zero
	Indirect bool // it lies behind an embedded pointer

	depth  int  // of embedding
	tagged bool // its tag names it
}

// Fields lists the fields of t and of the structs embedded in it. Of several with one name the shallowest
// counts, then the tagged one, and none if that leaves a tie.
func Fields(t reflect.Type) (visible []Field) {
	all := appendFields(nil, []reflect.Type{t}, false)
	for i, f := range all {
		hidden := false
		for j, g := range all {
			hidden = hidden || i != j && g.Name == f.Name && (g.depth < f.depth || g.depth == f.depth && (g.tagged || !f.tagged))
		}
		if !hidden {
			visible = append(visible, f)
		}
	}
	return visible
}

// appendFields appends the fields of the last struct in path, which the others embed.
func appendFields(all []Field, path []reflect.Type, indirect bool) []Field {
	for f := range path[len(path)-1].Fields() {
		tag := f.Tag.Get("json")
		name, rest, _ := strings.Cut(tag, ",")
		options := strings.Split(rest, ",")
		inner := f.Type
		if inner.Kind() == reflect.Pointer {
			inner = inner.Elem()
		}
		embedded := f.Anonymous && inner.Kind() == reflect.Struct
		switch {
		case tag == "-", !f.IsExported() && !embedded:
		case embedded && name == "":
			if !slices.Contains(path, inner) {
				all = appendFields(all, append(path, inner), indirect || inner != f.Type)
			}
		default:
			all = append(all, Field{
				Name:     cmp.Or(name, f.Name),
				Type:     f.Type,
				Quoted:   slices.Contains(options, "string") && Scalar(inner),
				Omitted:  slices.Contains(options, "omitempty") || slices.Contains(options, "omitzero"),
				Indirect: indirect,
				depth:    len(path),
				tagged:   name != "",
			})
		}
	}
	return all
}

// Scalar reports whether t is a boolean, a real number or a string.
func Scalar(t reflect.Type) bool {
	return t.Kind() >= reflect.Bool && t.Kind() <= reflect.Float64 || t.Kind() == reflect.String
}
