package workflow

import (
	"cmp"
	"encoding/json"
	"reflect"
	"strings"

	"github.com/ringcore/ringcore/typed"
)

// unfilledField returns a field of v for which stored, the JSON from which v was decoded, has no value; "" if there is none.
func unfilledField(v any, stored []byte) string {
	var now, then any
	encoded, _ := typed.JSON{}.Marshal(v) // if any of these fails, there are no names to compare
	_ = json.Unmarshal(encoded, &now)
	_ = json.Unmarshal(stored, &then)
	return cmp.Or(addedName(now, then), omittedField(reflect.ValueOf(v)))
}

// addedName returns a name that one JSON document has, and an earlier one lacks.
func addedName(now, then any) (added string) {
	switch now := now.(type) {
	case map[string]any:
		before, _ := then.(map[string]any)
		for name, value := range now {
			old, found := member(before, name)
			if !found {
				return name
			}
			added = cmp.Or(added, addedName(value, old))
		}
	case []any:
		before, _ := then.([]any)
		for i := range min(len(now), len(before)) {
			added = cmp.Or(added, addedName(now[i], before[i]))
		}
	}
	return added
}

// member looks a name up as encoding/json does, which ignores case.
func member(object map[string]any, name string) (any, bool) {
	if value, found := object[name]; found {
		return value, true
	}
	for other, value := range object {
		if strings.EqualFold(other, name) {
			return value, true
		}
	}
	return nil, false
}

// omittedField returns a field within v that is zero, and that omitempty or omitzero therefore hides from addedName.
func omittedField(v reflect.Value) (name string) {
	if v.IsValid() && reflect.PointerTo(v.Type()).Implements(reflect.TypeFor[json.Unmarshaler]()) {
		return ""
	}
	switch v.Kind() {
	case reflect.Pointer:
		return omittedField(v.Elem())
	case reflect.Slice, reflect.Array, reflect.Map:
		for _, item := range v.Seq2() {
			name = cmp.Or(name, omittedField(item))
		}
	case reflect.Struct:
		for field, value := range v.Fields() {
			if value.IsZero() && strings.Contains(field.Tag.Get("json"), ",omit") {
				return field.Name
			}
			if field.IsExported() || field.Anonymous {
				name = cmp.Or(name, omittedField(value))
			}
		}
	}
	return name
}
