package typed

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/services/envelope"
	"github.com/ringcore/ringcore/internal/services/schema"
)

// Declare tells "service check" and "service migrate" that all records of the service are of type T. List the result
// among its methods. A service with a handler of [Update] or [Read] needs none.
func (s Records[T]) Declare() Method {
	values := storingOf[T](s.Codec)
	return Method{kind: recordType, name: values.shape.Type().String(), state: &values}
}

// Declare tells "service check" and "service migrate" that all entries of the map are of type V. List the result
// among the service's methods.
func (m Map[V]) Declare() Method {
	values := storingOf[V](m.Codec)
	return Method{kind: mapType, name: m.Name, entries: &values}
}

// Check has "service check" call fn for each key that has entries in the map, and report its error or panic. List
// the result among the service's methods. It also answers for the maps whose names begin with this one's and a dot.
//
// fn runs in the command line's process, on a copy of the key's state and maps. Its Tx refuses writes, and has every
// capability at version 1.
func (m Map[V]) Check(fn func(tx *ringcore.Tx) error) Method {
	return Method{kind: mapCheck, name: m.Name, checkKey: fn}
}

// DeclaredSchema is for the toolkit's "service check" and "service migrate".
func (m Methods) DeclaredSchema() schema.Schema {
	s := schema.Schema{
		Invalid:  m.CheckMethods(),
		Maps:     make(map[string]func([]byte) error),
		Checks:   make(map[string]func(*ringcore.Tx) error),
		Call:     m.checkCall,
		Versions: m.versions(),
		Old:      listOldBody(),
	}
	if types := m.stateTypes(); len(types) > 0 {
		s.State = func(key, value []byte) error { return cmp.Or(checkAny(types, value), m.checkTerms(key, value)) }
	}
	for i := range m {
		switch f := &m[i]; f.kind {
		case mapType:
			s.Maps[f.name] = f.entries.check
		case mapCheck:
			s.Checks[f.name] = f.checkKey
		}
	}
	return s
}

// stateTypes returns the types in which the methods keep a key's state. Most services have one.
func (m Methods) stateTypes() []*storing {
	var types []*storing
	for i := range m {
		state := m[i].state
		if state != nil && !slices.ContainsFunc(types, func(t *storing) bool { return t.shape == state.shape }) {
			types = append(types, state)
		}
	}
	return types
}

// checkAny fails if none of the types can read a value. It is not known which of them a key has.
func checkAny(types []*storing, value []byte) (first error) {
	for _, t := range types {
		err := t.check(value)
		if err == nil {
			return nil
		}
		first = cmp.Or(first, err)
	}
	return first
}

func (s storing) check(value []byte) error {
	_, err := s.unmarshal(value)
	return err
}

// unmarshal decodes a value for code that does not know its type.
func (s storing) unmarshal(value []byte) (any, error) {
	v := reflect.New(s.shape.Type())
	_, err := s.shape.Unmarshal(s.codec, value, v.Interface())
	return v.Elem().Interface(), err
}

// checkCall fails if the method of a deferred call is missing, or cannot read its arguments.
func (m Methods) checkCall(isTask bool, body []byte) error {
	kind := command
	if isTask {
		kind = task
	}
	name, args, _ := envelope.Open(body)
	f := m.named(kind, name)
	if f == nil {
		return fmt.Errorf("this release has no %s %.100q", kind, name)
	}
	if _, err := f.takes.decode(f.takes.codec, args); err != nil {
		return fmt.Errorf("the arguments of %s: %w", f.name, err)
	}
	return nil
}
