package jsoncodec

import (
	"reflect"

	"github.com/ringcore/ringcore/internal/platform/document"
)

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
			for _, f := range document.Fields(t) {
				queue = append(queue, f.Type)
			}
			if rest := document.Rest(t); rest != nil {
				queue = append(queue, rest.Type)
			}
		case reflect.Map:
			queue = append(queue, t.Key(), t.Elem())
		case reflect.Pointer, reflect.Slice, reflect.Array:
			queue = append(queue, t.Elem())
		}
	}
}
