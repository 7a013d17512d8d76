package document

import (
	"encoding/json"
	"reflect"
	"sync"
)

// Shape says how encoding/json reads a Go type. It never changes.
type Shape struct {
	of   reflect.Type
	form form
	// own says that the type reads its JSON itself. Its form is then only a guess, for weighing.
	own bool

	elem   *Shape // of a pointer, a list, an array or a map
	fields []*shapeField
	byName map[string]*shapeField
	rest   *shapeField // stands for each entry of the struct's Rest; nil if it has none

	size      int         // bytes of a zero value, decoded and encoded again; see Survey.Weight
	takesNull func() bool // reports whether null is one of the type's values
}

// form is the kind of JSON that a type is read from.
type form uint8

const (
	scalarForm form = iota
	anyForm
	pointerForm
	listForm
	arrayForm
	mapForm
	structForm
)

type shapeField struct {
	Field
	index int
	shape *Shape
	zero  func() []byte // how the field's zero value is written; nil if it cannot be
}

// shapes maps each reflect.Type that ShapeOf was asked for to its *Shape.
var shapes sync.Map

// ShapeOf returns the shape of t.
func ShapeOf(t reflect.Type) *Shape {
	s, ok := shapes.Load(t)
	if !ok {
		s, _ = shapes.LoadOrStore(t, shapeSet{}.of(t))
	}
	return s.(*Shape)
}

// shapeSet has the shapes that are being made, since a type may contain itself.
type shapeSet map[reflect.Type]*Shape

func (set shapeSet) of(t reflect.Type) *Shape {
	if s := set[t]; s != nil {
		return s
	}
	s := &Shape{
		of:        t,
		own:       Unmarshaler(reflect.PointerTo(t)) != NoMethod,
		size:      int(t.Size()) + encodedWeight*encodedZero(t),
		takesNull: sync.OnceValue(func() bool { return takesNull(t) }),
	}
	set[t] = s
	switch t.Kind() {
	case reflect.Interface:
		s.form = anyForm
	case reflect.Pointer:
		s.form = pointerForm
		s.elem = set.of(t.Elem())
	case reflect.Slice:
		s.form = listForm
		s.elem = set.of(t.Elem())
	case reflect.Array:
		s.form = arrayForm
		s.elem = set.of(t.Elem())
	case reflect.Map:
		s.form = mapForm
		s.elem = set.of(t.Elem())
	case reflect.Struct:
		s.form = structForm
		set.addFields(s)
	}
	if t == reflect.TypeFor[json.RawMessage]() {
		s.form = scalarForm // it keeps the text
	}
	return s
}

func (set shapeSet) addFields(s *Shape) {
	s.byName = make(map[string]*shapeField)
	for i, f := range Fields(s.of) {
		field := &shapeField{Field: f, index: i, shape: set.of(f.Type), zero: sync.OnceValue(func() []byte { return zeroOfField(f) })}
		s.fields = append(s.fields, field)
		s.byName[f.Name] = field
		if f.Indirect {
			s.size += field.shape.size
		}
	}
	if entry := entryOfRest(s.of, "*"); entry != nil {
		s.rest = &shapeField{Field: *entry, shape: set.of(entry.Type), zero: func() []byte { return nil }}
	}
}

// field returns the field that a name of a member sets: the one of that name, or else one that differs only in
// case, or else s.rest. It is nil if there is none.
func (s *Shape) field(name []byte) *shapeField {
	if f := s.byName[string(name)]; f != nil {
		return f
	}
	if i := indexIgnoringCase(Fields(s.of), string(name)); i >= 0 {
		return s.fields[i]
	}
	return s.rest
}

// fieldOrAlias is field, and also knows the names that another version of Go writes.
func (s *Shape) fieldOrAlias(name []byte) *shapeField {
	f := s.field(name)
	if f != s.rest {
		return f
	}
	if i := indexOfAlias(Fields(s.of), string(name)); i >= 0 {
		return s.fields[i]
	}
	return f
}

// encodedZero estimates the length of the JSON of t's zero value.
func encodedZero(t reflect.Type) int {
	n := len(`0,`)
	switch t.Kind() {
	case reflect.Array:
		n += t.Len() * encodedZero(t.Elem())
	case reflect.Struct:
		for _, f := range Fields(t) {
			if !f.Omitted && !f.Indirect {
				n += len(`"":`) + len(f.Name) + encodedZero(f.Type)
			}
		}
	case reflect.Bool, reflect.Interface, reflect.Map, reflect.Pointer, reflect.Slice:
		n = len(`false,`)
	}
	return n
}

// takesNull reports whether null means something to t. A type that reads its own JSON is asked: null means nothing if it
// leaves the zero value, which is written otherwise, as with time.Time.
func takesNull(t reflect.Type) (takes bool) {
	switch t.Kind() {
	case reflect.Interface, reflect.Map, reflect.Pointer, reflect.Slice:
		return true
	}
	value := reflect.New(t)
	reads := Unmarshaler(value.Type()) == JSONMethod
	writes := Marshaler(value.Type()) == JSONMethod
	if !reads || !writes {
		return reads
	}
	defer func() { _ = recover() }() // it does not, then
	if json.Unmarshal([]byte("null"), value.Interface()) != nil {
		return false
	}
	return !value.Elem().IsZero() || string(Zero(t)) == "null"
}

// Zero returns the JSON of t's zero value; nil if it cannot be written.
func Zero(t reflect.Type) []byte {
	defer func() { _ = recover() }() // a marshaler need not expect a zero value
	text, _ := json.Marshal(reflect.New(t).Interface())
	return text
}

func zeroOfField(f Field) []byte {
	text := Zero(f.Type)
	if f.Quoted && f.Type.Kind() != reflect.Pointer {
		text, _ = json.Marshal(string(text)) // a string always can be
	}
	return text
}

// TakesNull reports whether [Shape.Check] accepts null.
func (s *Shape) TakesNull() bool { return s.takesNull() }
