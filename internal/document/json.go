package document

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"reflect"
	"strconv"
	"strings"
	"time"
	"unicode/utf16"
)

// JSON decodes the file content b, a single JSON document, into v. Unknown fields are ignored,
// since a newer version may have written them.
func JSON(b []byte, v any) error { return read(b, v, false) }

// Strict is like JSON, but rejects unknown fields.
func Strict(b []byte, v any) error { return read(b, v, true) }

func read(b []byte, v any, strict bool) error {
	b, err := Text(b)
	if err != nil {
		return err
	}
	at, err := decode(b, v, strict)
	if err != nil && at >= 0 && bytes.IndexByte(b, '\n') >= 0 {
		return fmt.Errorf("%s: %w", position(b, at), err)
	}
	return err
}

// decode decodes the single document in b, which is valid UTF-8. at is the error's offset; -1 if
// unknown.
func decode(b []byte, v any, strict bool) (at int, err error) {
	d := json.NewDecoder(bytes.NewReader(b))
	if strict {
		d.DisallowUnknownFields()
	}
	if err := d.Decode(v); err != nil {
		return explain(b, err)
	}
	end := int(d.InputOffset())
	if rest := bytes.TrimLeft(b[end:], " \t\r\n"); len(rest) > 0 {
		at := len(b) - len(rest)
		if cause := commonMistake(b, at); cause != "" {
			return at, errors.New(cause)
		}
		return at, errors.New("something follows the end of the JSON")
	}
	return check(b, strict)
}

// explain rewords an encoding/json error for the document's author.
func explain(b []byte, err error) (at int, cause error) {
	if err == io.EOF {
		return -1, errors.New("it is empty, and JSON is needed")
	}
	if errors.Is(err, io.ErrUnexpectedEOF) {
		return len(b), errors.New("the JSON ends in the middle")
	}
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		at := max(int(syntax.Offset)-1, 0)
		if cause := commonMistake(b, at); cause != "" {
			return at, errors.New(cause)
		}
		return at, fmt.Errorf("it is no JSON: %w", err)
	}
	if kind, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		what := "the document"
		if kind.Field != "" {
			what = strconv.Quote(kind.Field)
		}
		return int(kind.Offset), fmt.Errorf("%s is %s, and must be %s", what, article(kind.Value), kindName(kind.Type))
	}
	if _, ok := errors.AsType[*time.ParseError](err); ok || strings.HasPrefix(err.Error(), "Time.UnmarshalJSON") {
		return -1, errors.New(`a time is written "2027-01-02T03:04:05Z"`)
	}
	if name, ok := strings.CutPrefix(err.Error(), "json: unknown field "); ok {
		return -1, fmt.Errorf("there is no field %s", name)
	}
	return -1, err
}

// commonMistake describes syntax at offset at that other languages allow and JSON does not, such as
// comments and trailing commas; empty if there is none.
func commonMistake(b []byte, at int) string {
	if at >= len(b) {
		return ""
	}
	before, rest := bytes.TrimRight(b[:at], " \t\r\n"), b[at:]
	switch {
	case rest[0] == '#', rest[0] == '/':
		return "there is a comment, which JSON does not have: take it out"
	case rest[0] == ',':
		return "there is a comma that separates nothing: take it out"
	case (rest[0] == '}' || rest[0] == ']') && bytes.HasSuffix(before, []byte(",")):
		return "there is a comma behind the last item: take it out"
	case rest[0] == '\'', bytes.HasPrefix(rest, []byte("“")), bytes.HasPrefix(rest, []byte("”")), bytes.HasPrefix(rest, []byte("„")):
		return `text stands in other quotes than "these"`
	case rest[0] == '`':
		return "there is a code fence of Markdown: take it out"
	case rest[0] == '\t', rest[0] == '\n', rest[0] == '\r':
		return `there is a tab or a line break in a text: write \t, \r and \n`
	}
	return ""
}

func article(kind string) string {
	switch kind {
	case "string":
		return "text"
	case "bool":
		return "true or false"
	case "array":
		return "a list"
	case "object":
		return "an object"
	}
	if digits, ok := strings.CutPrefix(kind, "number "); ok {
		return "the number " + digits
	}
	return "a " + kind
}

func kindName(t reflect.Type) string {
	switch t.Kind() {
	case reflect.String:
		return `text, in "quotes"`
	case reflect.Bool:
		return "true or false"
	case reflect.Slice, reflect.Array:
		return "a list"
	case reflect.Struct, reflect.Map:
		return "an object"
	case reflect.Float32, reflect.Float64:
		return "a number"
	}
	return "a whole number"
}

// check rejects valid JSON that encoding/json would silently alter: duplicate fields, and unpaired
// surrogates, which become U+FFFD. With fold, names are compared ignoring case, as struct fields
// are, except in an object that is a field's value: that may be a map.
func check(b []byte, fold bool) (at int, err error) {
	var objects []map[string]bool // stack of the field names seen in each open object; nil for an array
	for i := 0; i < len(b); i++ {
		switch b[i] {
		case '{':
			objects = append(objects, map[string]bool{})
		case '[':
			objects = append(objects, nil)
		case '}', ']':
			objects = objects[:len(objects)-1]
		case '"':
			end, half := scanString(b, i)
			if half != "" {
				return i, fmt.Errorf("%s is half a character, and no text has that", half)
			}
			if next := bytes.TrimLeft(b[end+1:], " \t\r\n"); len(next) > 0 && next[0] == ':' {
				var name string
				if err := json.Unmarshal(b[i:end+1], &name); err != nil {
					return i, err
				}
				id := name
				if depth := len(objects); fold && (depth == 1 || objects[depth-2] == nil) {
					id = strings.ToLower(name)
				}
				open := objects[len(objects)-1]
				if open[id] {
					return i, fmt.Errorf("the field %q is there twice", name)
				}
				open[id] = true
			}
			i = end
		}
	}
	return -1, nil
}

// scanString returns the end of the string that starts at i, and its first unpaired surrogate
// escape.
func scanString(b []byte, i int) (end int, half string) {
	for i++; b[i] != '"'; i++ {
		if b[i] != '\\' {
			continue
		}
		if i++; b[i] != 'u' {
			continue
		}
		unit := escaped(b[i-1:])
		i += 4
		if !utf16.IsSurrogate(unit) || half != "" {
			continue
		}
		if utf16.DecodeRune(unit, escaped(b[i+1:])) == '\ufffd' {
			half = string(b[i-5 : i+1])
			continue
		}
		i += 6
	}
	return i, half
}

// escaped returns the value of the \uXXXX escape at the start of b; 0 if there is none.
func escaped(b []byte) rune {
	if len(b) < 6 || b[0] != '\\' || b[1] != 'u' {
		return 0
	}
	n, err := strconv.ParseUint(string(b[2:6]), 16, 16)
	if err != nil {
		return 0
	}
	return rune(n)
}
