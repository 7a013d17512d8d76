package typed

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/internal/services/jsoncodec"
	"github.com/ringcore/ringcore/internal/services/schema"
)

// Declare tells the commands "ringcore service check" and "ringcore service migrate" that all records of the service
// are of type T. List the result among the service's methods. You do not need Declare if the service passes the result
// of [Update] or [Read] directly to By, as in cmd.By(typed.Update(fn)), because the type is then known from the
// handler.
func (s Records[T]) Declare() Method {
	values := storingOf[T](s.Codec)
	return Method{kind: recordType, name: values.shape.Type().String(), state: &values}
}

// Declare tells the commands "ringcore service check" and "ringcore service migrate" that all entries of the map are of
// type V. List the result among the service's methods.
func (m Map[V]) Declare() Method {
	values := storingOf[V](m.Codec)
	return Method{kind: mapType, name: m.Name, entries: &values}
}

// Check adds a check of your own to "ringcore service check", which tests whether a new release can read a cluster's
// data. That command calls fn for each key that has entries in the map, and reports any error or panic. List the result
// among the service's methods.
//
// The command assumes that fn also checks the maps whose names begin with this map's name and a dot. For example, with
// a Check for the map "log", it does not report the map "log.old" as unchecked.
//
// fn runs in the process of the command line, not on a node, and sees a copy of the key's state and maps. Its Tx
// refuses writes, and tx.Capability returns 1 for every name.
func (m Map[V]) Check(fn func(tx *ringcore.Tx) error) Method {
	f := Method{kind: mapCheck, name: m.Name, checkKey: fn}
	if values := storingOf[V](m.Codec); values.migrates() {
		f.entries = &values
	}
	return f
}

var _ schema.Declarer = Methods{}

// DeclaredSchema describes what the methods store. The commands "service check" and "service migrate" call it.
//
// Deprecated: Not for authors. It is exported for the node.
func (m Methods) DeclaredSchema() schema.Schema {
	s := schema.Schema{
		Invalid:    m.CheckMethods(),
		Maps:       make(map[string]func([]byte) error),
		Checks:     make(map[string]func(*ringcore.Tx) error),
		Call:       m.checkCall,
		Versions:   m.versions(),
		Retired:    m.retired(),
		Loss:       m.loss,
		Unread:     m.unreadFields,
		UnreadArgs: m.unreadArgs,
		Declared:   m.declares,
		Old:        listOldBody(),
	}
	if types := m.stateTypes(); len(types) > 0 {
		s.State = func(key, value []byte) error { return cmp.Or(checkAny(types, value), m.checkTerms(key, value)) }
	}
	for _, w := range m.DoubtfulTypes() {
		s.Doubts = append(s.Doubts, w.Text)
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

// declares implements schema.Schema.Declared.
func (m Methods) declares(mapName *string, value []byte) bool {
	version, text := jsoncodec.SplitVersion(value)
	switch {
	case mapName == nil:
		if slices.ContainsFunc(m.stateTypes(), func(t *storing) bool { return t.version() >= version }) {
			return true
		}
	case strings.HasPrefix(*mapName, "\x00"), slices.ContainsFunc(m, func(f Method) bool { return f.answersFor(*mapName, version) }):
		return true
	}
	return !json.Valid(text) // no Versioned codec has written it
}

// answersFor reports whether f declares a map's entries of a version, or checks them as a type that has no versions.
func (f *Method) answersFor(mapName string, version int) bool {
	if f.kind == mapType {
		return f.name == mapName && f.entries.version() >= version
	}
	return f.kind == mapCheck && f.entries == nil && strings.HasPrefix(mapName+".", f.name+".")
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

// check fails if s cannot read a value. What a write would lose of it is left to loss.
func (s storing) check(value []byte) error {
	_, err := s.unmarshal(value)
	if err == nil {
		_, err = s.dropped(value)
	}
	if errors.Is(err, jsoncodec.ErrUpgradeLoses) {
		return nil
	}
	return err
}

// loss implements schema.Schema.Loss. Of several types that read the value, one that loses nothing is enough.
func (m Methods) loss(mapName *string, value []byte) (first error) {
	for _, t := range m.typesOf(mapName) {
		suspect, err := t.shape.Unmarshal(t.codec, value, reflect.New(t.shape.Type()).Interface())
		if err != nil {
			continue
		}
		_, err = t.dropped(value)
		if err == nil && suspect {
			err = t.shape.CheckChange(t.codec, value)
		}
		if err == nil {
			return nil
		}
		first = cmp.Or(first, err)
	}
	return first
}

// typesOf returns the type of a declared map, or those of the state if mapName is nil.
func (m Methods) typesOf(mapName *string) []*storing {
	if mapName == nil {
		return m.stateTypes()
	}
	return []*storing{m.named(mapType, []byte(*mapName)).entries}
}

// unmarshal decodes a value for code that does not know its type.
func (s storing) unmarshal(value []byte) (any, error) {
	v := reflect.New(s.shape.Type())
	_, err := s.shape.Unmarshal(s.codec, value, v.Interface())
	return v.Elem().Interface(), err
}

// deferredMethod returns the method of a deferred call, and its arguments.
func (m Methods) deferredMethod(isTask bool, body []byte) (*Method, []byte, error) {
	kind := command
	if isTask {
		kind = task
	}
	name, args, _ := header.Method(body)
	f := m.named(kind, name)
	if f == nil {
		return nil, nil, fmt.Errorf("this release has no %s %.100q", kind, name)
	}
	return f, args, nil
}

// checkCall fails if the method of a deferred call is missing, or cannot read its arguments.
func (m Methods) checkCall(isTask bool, body []byte) error {
	f, args, err := m.deferredMethod(isTask, body)
	if err != nil {
		return err
	}
	if _, err := f.takes.decode(f.takes.codec, args); err != nil {
		return fmt.Errorf("the arguments of %s: %w", f.name, err)
	}
	return nil
}

// unreadFields implements schema.Schema.Unread. Of several types, a field is unread only if all ignore it.
func (m Methods) unreadFields(mapName *string, value []byte) (shared []string) {
	first := true
	for _, t := range m.typesOf(mapName) {
		warnings, readable := t.ignored("the stored field", value)
		switch {
		case !readable:
		case first:
			first = false
			shared = warnings
		default:
			shared = slices.DeleteFunc(shared, func(w string) bool { return !slices.Contains(warnings, w) })
		}
	}
	return shared
}

// unreadArgs implements schema.Schema.UnreadArgs.
func (m Methods) unreadArgs(isTask bool, body []byte) []string {
	f, args, err := m.deferredMethod(isTask, body)
	if err != nil {
		return nil
	}
	warnings, _ := newStoring(jsoncodec.ShapeFor(f.takes.of), f.takes.codec).ignored(f.name+"'s argument", args)
	for _, d := range f.takes.doubtsIfStored() {
		warnings = append(warnings, f.doubting(d).Text)
	}
	return warnings
}

// ignored returns a sentence for each field that is set in a value, and that s does not read. what precedes its name.
func (s storing) ignored(what string, value []byte) (warnings []string, readable bool) {
	suspect, err := s.shape.Unmarshal(s.codec, value, reflect.New(s.shape.Type()).Interface())
	if err != nil {
		return nil, false
	}
	warnings, _ = s.dropped(value) // loss reports the error
	if !suspect {
		return warnings, true
	}
	for _, field := range s.shape.Unread(s.codec, value) {
		warnings = append(warnings, fmt.Sprintf("this release does not read %s %s: if it was renamed, keep the old name in a json tag; "+
			"if it was removed, list it in the type's RetiredFields", what, field))
	}
	return warnings, true
}
