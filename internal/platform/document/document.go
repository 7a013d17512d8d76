package document

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"reflect"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// signatures are the magic bytes of files that are not UTF-8 text, with advice for each.
var signatures = []struct{ prefix, what string }{
	{"\xff\xfe", "it is in UTF-16: save it as UTF-8"},
	{"\xfe\xff", "it is in UTF-16: save it as UTF-8"},
	{"\x1f\x8b", "it is compressed with gzip: unpack it first, with gunzip"},
	{"\x28\xb5\x2f\xfd", "it is compressed with zstd: unpack it first, with unzstd"},
	{"PK\x03\x04", "it is a zip archive: unpack it first"},
}

// stripBOM removes a UTF-8 byte order mark from the start of a document. It rejects UTF-16 and
// compressed files.
func stripBOM(b []byte) ([]byte, error) {
	for _, m := range signatures {
		if bytes.HasPrefix(b, []byte(m.prefix)) {
			return nil, errors.New(m.what)
		}
	}
	if len(b) > 1 && (b[0] == 0) != (b[1] == 0) { // an ASCII character in UTF-16
		return nil, errors.New(signatures[0].what)
	}
	return bytes.TrimPrefix(b, []byte("\ufeff")), nil
}

// Text returns the text of a file: UTF-8, without a byte order mark.
func Text(b []byte) ([]byte, error) {
	b, err := stripBOM(b)
	if err != nil {
		return nil, err
	}
	if at := firstInvalidUTF8(b); at >= 0 {
		return nil, fmt.Errorf("%s: %w", position(b, at), notUTF8(b[at]))
	}
	return b, nil
}

// firstInvalidUTF8 returns the offset of the first invalid byte; -1 if there is none.
func firstInvalidUTF8(b []byte) int {
	if utf8.Valid(b) {
		return -1
	}
	at := 0
	for {
		r, n := utf8.DecodeRune(b[at:])
		if r == utf8.RuneError && n <= 1 {
			return at
		}
		at += n
	}
}

func notUTF8(b byte) error {
	return fmt.Errorf("byte 0x%02x is not UTF-8: if the text is in Latin-1 or Windows-1252, save it as UTF-8", b)
}

// position formats the offset at as a line and a column.
func position(b []byte, at int) string {
	before := b[:min(at, len(b))]
	start := bytes.LastIndexByte(before, '\n') + 1
	return fmt.Sprintf("line %d, column %d", bytes.Count(before, []byte("\n"))+1, utf8.RuneCount(before[start:])+1)
}

// JSON decodes the file content b, a single JSON document, into v. Unknown fields are ignored,
// since a newer version may have written them.
func JSON(b []byte, v any) error { return read(b, v, false) }

// Strict is like JSON, but rejects what [Shape.Check] does, except null.
func Strict(b []byte, v any) error { return read(b, v, true) }

func read(b []byte, v any, strict bool) error {
	b, err := Text(b)
	if err != nil {
		return err
	}
	at, err := decode(b, v, strict)
	return locate(b, err, at)
}

// Valid returns the single JSON document in b, without a byte order mark, or what is wrong with its syntax.
func Valid(b []byte) ([]byte, error) {
	b, err := Text(b)
	if err == nil && !json.Valid(b) {
		err = JSON(b, new(json.RawMessage))
	}
	return b, err
}

// Exact decodes b, which [Valid] has returned, into v, a pointer to a value of s. It rejects what Check does.
func (s *Shape) Exact(b []byte, v any) error {
	if err := json.Unmarshal(b, v); err != nil {
		at, cause := explain(b, s.of, err)
		return locate(b, cause, at)
	}
	return s.Check(b)
}

// locate adds the position at, unless it is -1, to an error in a text of several lines.
func locate(b []byte, err error, at int) error {
	if err != nil && at >= 0 && bytes.IndexByte(b, '\n') >= 0 {
		return fmt.Errorf("%s: %w", position(b, at), err)
	}
	return err
}

// decode decodes the single document in b, which is valid UTF-8. at is the error's offset; -1 if
// unknown.
func decode(b []byte, v any, strict bool) (at int, err error) {
	d := json.NewDecoder(bytes.NewReader(b))
	if err := d.Decode(v); err != nil {
		return explain(b, reflect.TypeOf(v), err)
	}
	end := int(d.InputOffset())
	if rest := bytes.TrimLeft(b[end:], " \t\r\n"); len(rest) > 0 {
		at := len(b) - len(rest)
		if cause := commonMistake(b, at); cause != "" {
			return at, errors.New(cause)
		}
		return at, errors.New("something follows the end of the JSON")
	}
	var shape *Shape
	if strict {
		shape = ShapeOf(reflect.TypeOf(v))
	}
	c := checker{cursor: cursor{b: b}, nullIsZero: true}
	err = c.value(shape, "")
	return c.failedAt, err
}

// explain rewords an encoding/json error for the document's author.
func explain(b []byte, into reflect.Type, err error) (at int, cause error) {
	if err == io.EOF {
		return -1, errors.New("it is empty, and JSON is needed")
	}
	if errors.Is(err, io.ErrUnexpectedEOF) {
		return len(b), errors.New("the JSON ends in the middle")
	}
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		at := max(int(syntax.Offset)-1, 0)
		for at > 0 && at < len(b) && !utf8.RuneStart(b[at]) { // Go 1.27 counts all bytes of the character
			at--
		}
		if cause := commonMistake(b, at); cause != "" {
			return at, errors.New(cause)
		}
		return at, fmt.Errorf("it is no JSON: %w", err)
	}
	found := ShapeOf(into).blame(b)
	if found == nil {
		found = &refusal{at: -1, into: into, err: err}
	}
	return found.at, found.cause()
}

// commonMistake describes syntax at offset at that other languages allow and JSON does not, such as
// comments and trailing commas; empty if there is none.
func commonMistake(b []byte, at int) string {
	if at >= len(b) {
		return ""
	}
	before := bytes.TrimRight(b[:at], " \t\r\n")
	rest := b[at:]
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
	t = targetOf(t)
	switch {
	case isNumber(t):
		return "a number"
	case Unmarshaler(reflect.PointerTo(t)) == TextMethod:
		return `text, in "quotes"`
	}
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

// rangeOf gives the limits of an integer type that has refused a whole number; else it is empty.
func rangeOf(e *json.UnmarshalTypeError) string {
	digits, isNumber := strings.CutPrefix(e.Value, "number ")
	if !isNumber || strings.ContainsAny(digits, ".eE") {
		return ""
	}
	return limitsOf(e.Type)
}

// limitsOf gives the limits of t; empty if it is no integer type.
func limitsOf(t reflect.Type) string {
	switch zero := reflect.Zero(t); {
	case zero.CanInt():
		most := int64(math.MaxInt64) >> (64 - t.Bits())
		return fmt.Sprintf(" from %d to %d", -most-1, most)
	case zero.CanUint():
		return fmt.Sprintf(" from 0 to %d", uint64(math.MaxUint64)>>(64-t.Bits()))
	}
	return ""
}

// scanString returns the end of the string that starts at i, and its first unpaired surrogate
// escape.
func scanString(b []byte, i int) (end int, half string) {
	for i++; b[i] != '"'; i++ {
		if b[i] != '\\' {
			continue
		}
		i++
		if b[i] != 'u' {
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

// Lines reads JSON Lines. It accepts blank lines, LF or CRLF, and a missing final newline.
type Lines struct {
	r    *bufio.Reader
	most int // maximum line length in bytes
	n    int
}

// NewLines returns a reader whose line length is limited to most bytes.
func NewLines(r io.Reader, most int) *Lines {
	return &Lines{r: bufio.NewReaderSize(r, 1<<20), most: most}
}

// Number returns the 1-based number of the line that Next read last.
func (l *Lines) Number() int { return l.n }

// Next returns the next line that is not blank; io.EOF if there is none.
func (l *Lines) Next() ([]byte, error) {
	for {
		line, err := l.read()
		if err == nil && l.n == 1 {
			line, err = stripBOM(line)
		}
		line = bytes.TrimSpace(line)
		if err != nil || len(line) > 0 {
			return line, err
		}
	}
}

func (l *Lines) read() ([]byte, error) {
	var line []byte
	for {
		piece, err := l.r.ReadSlice('\n')
		if line == nil && len(piece) > 0 {
			l.n++
		}
		line = append(line, piece...)
		switch {
		case len(line) > l.most:
			return nil, fmt.Errorf("it is longer than %d bytes", l.most)
		case err == io.EOF && len(line) > 0, err == nil:
			return line, nil
		case err != bufio.ErrBufferFull:
			return nil, err
		}
	}
}

// Line reads the one document of a line into v, and refuses fields that v does not have.
func Line(line []byte, v any) error {
	if at := firstInvalidUTF8(line); at >= 0 {
		return notUTF8(line[at])
	}
	switch {
	case line[0] == '[' || line[0] == ']':
		return errors.New("it is part of a list, and lines of JSON are needed, an object each: jq -c '.[]' makes such lines of a list")
	case bytes.Equal(line, []byte("{")):
		return errors.New("its object goes on in the next line, and must be in one: jq -c . makes such lines")
	case bytes.Contains(line, []byte("}\r")):
		return errors.New("the lines end with CR alone: save the file with LF as its line end")
	}
	_, err := decode(line, v, true)
	return err
}
