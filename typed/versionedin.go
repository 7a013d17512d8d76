package typed

import (
	"cmp"
	"reflect"
	"sync"

	"github.com/ringcore/ringcore/internal/platform/document"
)

// knownVersioned maps a reflect.Type to the result of VersionedIn.
var knownVersioned sync.Map

// VersionedIn checks whether T, or any type nested in T, is stored with a [Versioned] codec of version 2 or higher. It
// returns the name of that type, or "" if there is none. [Encode] does not write a version number, so a package that
// stores such a type with Encode should warn that the type's upgrades will not run.
//
// Deprecated: Not for authors. It is exported for package workflow.
func VersionedIn[T any]() string {
	t := reflect.TypeFor[T]()
	name, ok := knownVersioned.Load(t)
	if !ok {
		name, _ = knownVersioned.LoadOrStore(t, findVersioned(t, make(map[reflect.Type]bool)))
	}
	return name.(string)
}

func findVersioned(t reflect.Type, seen map[reflect.Type]bool) (name string) {
	if seen[t] {
		return ""
	}
	seen[t] = true
	if hasVersions(t) {
		return t.String()
	}
	switch t.Kind() {
	case reflect.Pointer, reflect.Array, reflect.Map, reflect.Slice:
		return findVersioned(t.Elem(), seen)
	case reflect.Struct:
		for f := range t.Fields() {
			if (f.IsExported() || f.Anonymous) && !document.TagOf(f).Skipped {
				name = cmp.Or(name, findVersioned(f.Type, seen))
			}
		}
	}
	return name
}
