package decode

import (
	"cmp"
	"encoding/json"
	"reflect"
	"slices"
	"strings"

	"github.com/ringcore/ringcore/internal/platform/document"
	"github.com/ringcore/ringcore/typed"
)

// unfilledField returns a field of v for which stored, the JSON from which v was decoded, has no value; "" if there is none.
func unfilledField(v any, stored []byte) string {
	var now, then any
	encoded, _ := typed.JSON{}.Marshal(v) // if any of these fails, there are no names to compare
	_ = json.Unmarshal(encoded, &now)
	_ = json.Unmarshal(stored, &then)
	return cmp.Or(addedName(now, then), omittedField(reflect.ValueOf(v), kindsOf(droppedValues(now, then))))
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

// droppedValues returns the values that an earlier JSON document has and a later one lacks, with all their parts.
func droppedValues(now, then any) (dropped []any) {
	if now == nil && then != nil {
		dropped = append(dropped, then)
	}
	switch then := then.(type) {
	case map[string]any:
		after, _ := now.(map[string]any)
		for name, old := range then {
			value, _ := member(after, name)
			dropped = append(dropped, droppedValues(value, old)...)
		}
	case []any:
		after := make([]any, len(then))
		kept, _ := now.([]any)
		copy(after, kept)
		for i, old := range then {
			dropped = append(dropped, droppedValues(after[i], old)...)
		}
	}
	return dropped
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
// Such a field may always have been there, so it counts only if it could take one of the dropped kinds of values.
func omittedField(v reflect.Value, dropped []reflect.Kind) (name string) {
	if v.IsValid() && document.Unmarshaler(reflect.PointerTo(v.Type())) == document.JSONMethod {
		return ""
	}
	switch v.Kind() {
	case reflect.Pointer:
		return omittedField(v.Elem(), dropped)
	case reflect.Slice, reflect.Array, reflect.Map:
		for _, item := range v.Seq2() {
			name = cmp.Or(name, omittedField(item, dropped))
		}
	case reflect.Struct:
		for field, value := range v.Fields() {
			if value.IsZero() && document.TagOf(field).Omitted && couldTake(field.Type, dropped) {
				return field.Name
			}
			if field.IsExported() || field.Anonymous {
				name = cmp.Or(name, omittedField(value, dropped))
			}
		}
	}
	return name
}

func kindsOf(values []any) (kinds []reflect.Kind) {
	for _, v := range values {
		if kind := reflect.TypeOf(v).Kind(); !slices.Contains(kinds, kind) {
			kinds = append(kinds, kind)
		}
	}
	return kinds
}

// couldTake reports whether a t is written as one of the kinds of JSON values. An object could hold any.
func couldTake(t reflect.Type, kinds []reflect.Kind) bool {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if t.Kind() == reflect.Slice && t.Elem().Kind() != reflect.Uint8 {
		return slices.Contains(kinds, reflect.Slice)
	}
	var zero any
	encoded, _ := json.Marshal(reflect.New(t).Interface()) // if either fails, the kind is unknown
	_ = json.Unmarshal(encoded, &zero)
	kind := reflect.ValueOf(zero).Kind()
	return kind == reflect.Invalid || kind == reflect.Map || slices.Contains(kinds, kind)
}
