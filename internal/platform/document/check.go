package document

import (
	"bytes"
	"encoding"
	"errors"
	"fmt"
	"reflect"
	"strconv"
)

// ErrNoField is wrapped by the error for a field that a struct lacks.
var ErrNoField = errors.New("there is no field")

// Check refuses valid JSON that encoding/json would read as something else than it says:
//
//   - a field that its struct lacks
//   - two names for one field of a struct, or for one key of a map
//   - null for a type that has no such value
//   - a list for an array of another length
//   - a whole number that an interface, which holds a float64, would round
//   - half a surrogate pair, which becomes U+FFFD
//
// Values of the wrong kind are left to the decoder. In a type that reads its own JSON, only names that are there twice and
// surrogates are refused.
func (s *Shape) Check(b []byte) error {
	c := checker{cursor: cursor{b: b}}
	err := c.value(s, "")
	return locate(b, err, c.failedAt)
}

type checker struct {
	cursor
	nullIsZero bool
	failedAt   int
}

func (c *checker) fail(token []byte, format string, args ...any) error {
	c.failedAt = c.at - len(token)
	return fmt.Errorf(format, args...)
}

// value checks the next value, which is that of the field name or lies in it. s is nil if its type is not known.
func (c *checker) value(s *Shape, name string) error {
	next := c.peek()
	if next == 'n' {
		return c.null(s, name, c.token())
	}
	for depth := 0; s != nil && s.form == pointerForm && depth < maxDepth; depth++ {
		s = s.elem
	}
	if s != nil && s.own {
		s = nil
	}
	switch {
	case next == '[':
		return c.list(s, name)
	case next == '{' && s != nil && s.form == structForm:
		return c.members(s)
	case next == '{':
		return c.entries(s, name)
	case next == '"':
		return c.text(c.token())
	case s != nil && s.form == anyForm:
		return c.number(name, c.token())
	}
	c.token()
	return nil
}

func (c *checker) null(s *Shape, name string, token []byte) error {
	if s == nil || c.nullIsZero || s.takesNull() {
		return nil
	}
	if s.own {
		return c.fail(token, "%s is null, which no %s is", subject(name), s.of)
	}
	return c.fail(token, "%s is null, and must be %s", subject(name), kindName(s.of))
}

func subject(name string) string {
	if name == "" {
		return "the document"
	}
	return strconv.Quote(name)
}

func (c *checker) text(token []byte) error {
	if !bytes.Contains(token, []byte(`\u`)) {
		return nil
	}
	if _, half := scanString(token, 0); half != "" {
		return c.fail(token, "%s is half a character, and no text has that", half)
	}
	return nil
}

// number refuses a whole number that a float64 neither holds nor is printed as.
func (c *checker) number(name string, token []byte) error {
	read := rounded(token)
	if read == "" {
		return nil
	}
	return c.fail(token, `%s has the number %.40s, which would be read as %.40s: send it as text, in "quotes"`, subject(name), token, read)
}

// inner is the shape of the items of s.
func (s *Shape) inner() *Shape {
	if s == nil || s.form == anyForm {
		return s
	}
	return s.elem
}

func (c *checker) list(s *Shape, name string) error {
	c.token()
	n := 0
	for ; c.more(); n++ {
		if err := c.value(s.inner(), name); err != nil {
			return err
		}
	}
	if s != nil && s.form == arrayForm && n != s.of.Len() {
		return c.fail(nil, "%s has %d items, and must have %d", subject(name), n, s.of.Len())
	}
	return nil
}

func (c *checker) members(s *Shape) error {
	seen := make([]bool, len(s.fields))
	seenInRest := map[string]bool{}
	c.token()
	for c.more() {
		token := c.token()
		name := unquote(token)
		f := s.field(name)
		if f == nil {
			return c.fail(token, "%w %.100q", ErrNoField, name)
		}
		var twice bool
		if f == s.rest {
			if err := c.text(token); err != nil {
				return err
			}
			twice = seenInRest[string(name)]
			seenInRest[string(name)] = true
		} else {
			twice = seen[f.index]
			seen[f.index] = true
		}
		if twice {
			return c.fail(token, "the field %q is there twice", name)
		}
		if err := c.member(f); err != nil {
			return err
		}
	}
	return nil
}

func (c *checker) member(f *shapeField) error {
	if f.Quoted && c.peek() == '"' && bytes.HasPrefix(c.b[c.at:], []byte(`"null"`)) {
		return c.null(f.shape, f.Name, c.token())
	}
	return c.value(f.shape, f.Name)
}

// entries checks an object that is no struct.
func (c *checker) entries(s *Shape, name string) error {
	seen := map[any]bool{}
	c.token()
	for c.more() {
		token := c.token()
		if err := c.text(token); err != nil {
			return err
		}
		key := s.key(unquote(token))
		if seen[key] {
			return c.fail(token, "the field %.100q is there twice", unquote(token))
		}
		seen[key] = true
		if err := c.value(s.inner(), name); err != nil {
			return err
		}
	}
	return nil
}

// key returns the key of a map that a name stands for: 1 and 01 are one key among numbers.
func (s *Shape) key(name []byte) any {
	if s == nil || s.form != mapForm || s.of.Key() == reflect.TypeFor[string]() {
		return string(name)
	}
	key := reflect.New(s.of.Key())
	if reader, ok := key.Interface().(encoding.TextUnmarshaler); ok {
		if reader.UnmarshalText(name) == nil && key.Elem().Comparable() {
			return key.Elem().Interface()
		}
	} else if key.Elem().CanFloat() { // Go 1.27 takes such keys
		n, _ := strconv.ParseFloat(string(name), s.of.Key().Bits()) // the decoder refuses what is no number
		return n
	} else if n, err := strconv.ParseInt(string(name), 10, 64); err == nil && key.Elem().Kind() != reflect.String {
		return n
	}
	return string(name)
}
