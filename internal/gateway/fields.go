package gateway

import (
	"cmp"
	"reflect"
	"slices"
	"strings"
)

// field is a field of a struct as encoding/json sees it.
type field struct {
	name     string
	of       reflect.Type
	depth    int  // of embedding
	tagged   bool // its tag names it
	quoted   bool
	omitted  bool // when empty or zero
	optional bool // omitted, or of an embedded pointer
}

// jsonFields lists the fields of t and of the structs embedded in it. Of several with one name the shallowest
// counts, then the tagged one, and none if that leaves a tie.
func jsonFields(t reflect.Type) (visible []field) {
	all := appendFields(nil, []reflect.Type{t}, false)
	for i, f := range all {
		hidden := false
		for j, g := range all {
			hidden = hidden || i != j && g.name == f.name && (g.depth < f.depth || g.depth == f.depth && (g.tagged || !f.tagged))
		}
		if !hidden {
			visible = append(visible, f)
		}
	}
	return visible
}

// appendFields appends the fields of the last struct in path, which the others embed.
func appendFields(all []field, path []reflect.Type, optional bool) []field {
	for f := range path[len(path)-1].Fields() {
		tag := f.Tag.Get("json")
		name, rest, _ := strings.Cut(tag, ",")
		options, inner := strings.Split(rest, ","), f.Type
		if inner.Kind() == reflect.Pointer {
			inner = inner.Elem()
		}
		embedded := f.Anonymous && inner.Kind() == reflect.Struct
		switch {
		case tag == "-", !f.IsExported() && !embedded:
		case embedded && name == "":
			if !slices.Contains(path, inner) {
				all = appendFields(all, append(path, inner), optional || inner != f.Type)
			}
		default:
			omitted := slices.Contains(options, "omitempty") || slices.Contains(options, "omitzero")
			all = append(all, field{
				name: cmp.Or(name, f.Name), of: f.Type, depth: len(path), tagged: name != "",
				quoted: slices.Contains(options, "string"), omitted: omitted, optional: optional || omitted,
			})
		}
	}
	return all
}
