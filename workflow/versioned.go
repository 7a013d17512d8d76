package workflow

import (
	"cmp"
	"reflect"
	"sync"

	"github.com/ringcore/ringcore/internal/services/jsoncodec"
	"github.com/ringcore/ringcore/typed"
)

// This file finds the types of typed.Versioned in a run's values. A journal has no versions, so their upgrades never run.

// knownVersioned maps a reflect.Type to the result of versionedIn.
var knownVersioned sync.Map

// versionedIn names T or a type inside it whose version is after the first; "" if there is none.
func versionedIn[T any]() string {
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
			if (f.IsExported() || f.Anonymous) && f.Tag.Get("json") != "-" {
				name = cmp.Or(name, findVersioned(f.Type, seen))
			}
		}
	}
	return name
}

func hasVersions(t reflect.Type) bool {
	defer func() { _ = recover() }() // its StoredAs may be that of an embedded nil pointer
	stored, ok := reflect.TypeAssert[typed.Stored](reflect.New(t))
	if !ok {
		return false
	}
	codec, ok := stored.StoredAs().(*jsoncodec.Versioned)
	return ok && codec.Version > 1
}
