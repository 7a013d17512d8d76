package document

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"
)

// refusal is a value that encoding/json does not read.
type refusal struct {
	path string       // the fields around it; empty if it lies in none
	at   int          // its offset; -1 if unknown
	into reflect.Type // what it was to be read as
	err  error
}

// blame finds the first value in the valid JSON b that encoding/json refuses, by having it decode each value alone. The
// error for the whole text does not tell: it has no place if it comes from an unmarshaler, and versions of Go count
// offsets and write paths differently. It returns nil if there is no such value.
func (s *Shape) blame(b []byte) *refusal {
	search := blamer{cursor: cursor{b: b}}
	found := search.value(s)
	if found != nil {
		slices.Reverse(search.fields)
		found.path = strings.Join(search.fields, ".")
	}
	return found
}

type blamer struct {
	cursor
	fields []string // around the refused value, the innermost first
}

// value steps over the next value, unless a part of it is refused.
func (b *blamer) value(s *Shape) *refusal {
	next := b.peek()
	for depth := 0; s.form == pointerForm && next != 'n' && depth < maxDepth; depth++ {
		s = s.elem
	}
	isList := next == '[' && (s.form == listForm || s.form == arrayForm)
	isObject := next == '{' && (s.form == mapForm || s.form == structForm)
	if s.own || !isList && !isObject {
		return b.whole(s)
	}
	b.token()
	for i := 0; b.more(); i++ {
		if found := b.item(s, i); found != nil {
			return found
		}
	}
	return nil
}

// whole is value for one that is not taken apart.
func (b *blamer) whole(s *Shape) *refusal {
	at := b.at
	err := json.Unmarshal(b.skip(), reflect.New(s.of).Interface())
	if err == nil {
		return nil
	}
	if inner, ok := errors.AsType[*json.UnmarshalTypeError](err); ok && s.own && inner.Field != "" {
		b.fields = append(b.fields, inner.Field)
	}
	return &refusal{at: at, into: s.of, err: err}
}

// item is value for item i of a list, a map or a struct.
func (b *blamer) item(s *Shape, i int) *refusal {
	switch {
	case s.form == structForm:
		return b.member(s.field(unquote(b.token())))
	case s.form == mapForm:
		if found := b.key(s.of.Key()); found != nil {
			return found
		}
	case s.form == arrayForm && i >= s.of.Len():
		b.skip()
		return nil
	}
	return b.value(s.elem)
}

// member is value for the field f, which is nil if the struct has none for it.
func (b *blamer) member(f *shapeField) (found *refusal) {
	switch {
	case f == nil:
		b.skip()
	case f.Quoted:
		found = b.quoted(f.Type)
	default:
		found = b.value(f.shape)
	}
	if found != nil {
		b.fields = append(b.fields, f.Name)
	}
	return found
}

// key is value for the key of a map.
func (b *blamer) key(t reflect.Type) *refusal {
	name := b.token()
	if t == reflect.TypeFor[string]() {
		return nil
	}
	alone := reflect.New(reflect.MapOf(t, reflect.TypeFor[int]()))
	err := json.Unmarshal(fmt.Appendf(nil, "{%s:0}", name), alone.Interface())
	if err == nil {
		return nil
	}
	if _, mistyped := errors.AsType[*json.UnmarshalTypeError](err); mistyped {
		err = fmt.Errorf("the key %.100q is no %v", unquote(name), t)
	}
	return &refusal{at: b.at - len(name), into: t, err: err}
}

// quoted is value for a field with the option string.
func (b *blamer) quoted(t reflect.Type) *refusal {
	text := b.skip()
	alone := newProbe(`json:"v,string"`, reflect.Zero(t).Interface())
	err := json.Unmarshal(fmt.Appendf(nil, `{"v":%s}`, text), alone.Interface())
	if err == nil {
		return nil
	}
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if Unmarshaler(reflect.PointerTo(t)) == NoMethod {
		err = fmt.Errorf(`it must be "quoted" text that holds %s%s`, kindName(t), limitsOf(t))
	}
	return &refusal{at: b.at - len(text), into: t, err: err}
}

// cause words the refusal for the document's author.
func (r *refusal) cause() error {
	why := r.err
	kind, mistyped := errors.AsType[*json.UnmarshalTypeError](why)
	corrupt, notBase64 := errors.AsType[base64.CorruptInputError](why)
	switch {
	case r.isOfTime():
		why = errors.New(`a time is written "2027-01-02T03:04:05Z"`)
	case notBase64:
		why = corrupt
	case r.into == reflect.TypeFor[json.Number]() && (mistyped || strings.HasPrefix(why.Error(), "json: ")):
		why = errors.New("it must be a number")
	case mistyped && kind.Type != nil:
		return fmt.Errorf("%s is %s, and must be %s", subject(r.path), article(kind.Value), kindName(kind.Type)+rangeOf(kind))
	}
	if r.path == "" {
		return why
	}
	return fmt.Errorf("%.200q is not valid: %w", r.path, why)
}

// isOfTime reports whether a time.Time has refused the value, perhaps inside another type's unmarshaler.
func (r *refusal) isOfTime() bool {
	if kind, ok := errors.AsType[*json.UnmarshalTypeError](r.err); ok {
		return kind.Type == reflect.TypeFor[time.Time]()
	}
	_, misspelt := errors.AsType[*time.ParseError](r.err)
	return misspelt || strings.HasPrefix(r.err.Error(), "Time.UnmarshalJSON")
}
