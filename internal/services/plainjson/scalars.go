package plainjson

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"reflect"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"
)

func (r *reader) boolean(v reflect.Value) {
	isTrue := r.take("true")
	r.require(isTrue || r.take("false"))
	v.SetBool(isTrue)
}

func (r *reader) number(v reflect.Value) {
	end := 0
	for end < len(r.rest) && !endsValue(r.rest[end]) {
		end++
	}
	token := r.rest[:end]
	r.rest = r.rest[end:]
	switch {
	case v.CanInt():
		n, err := strconv.ParseInt(string(token), 10, 64)
		r.require(err == nil && beginsAsInteger(token) && !v.OverflowInt(n))
		v.SetInt(n)
	case v.CanUint():
		n, err := strconv.ParseUint(string(token), 10, 64)
		r.require(err == nil && beginsAsInteger(token) && !v.OverflowUint(n))
		v.SetUint(n)
	default:
		n, err := strconv.ParseFloat(string(token), v.Type().Bits())
		r.require(err == nil && json.Valid(token))
		v.SetFloat(n)
	}
}

func endsValue(c byte) bool { return c == ',' || c == '}' || c == ']' }

// beginsAsInteger reports whether a number that strconv has read is JSON too: it has no plus sign and no leading zero.
func beginsAsInteger(token []byte) bool {
	digits := bytes.TrimPrefix(token, []byte("-"))
	return len(digits) == 1 || digits[0] >= '1'
}

// quoted consumes a string, and returns what stands between its quotes. It does not check the escapes.
func (r *reader) quoted() (inside []byte, escaped bool) {
	r.require(r.takeByte('"'))
	text := r.rest
	end := endOfPlain(text, 0)
	for end < len(text) && text[end] == '\\' {
		escaped = true
		end = endOfPlain(text, end+len(`\n`))
	}
	if end == len(text) || text[end] != '"' {
		r.require(false)
		return nil, false
	}
	r.rest = text[end+1:]
	return text[:end], escaped
}

// endOfPlain returns the index of the first quote, backslash or control character from the index i on; len(text)
// if there is none.
func endOfPlain(text []byte, i int) int {
	for n, c := range text[min(i, len(text)):] {
		if !isPlain[c] {
			return i + n
		}
	}
	return len(text)
}

var isPlain = func() (table [256]bool) {
	for c := range table {
		table[c] = c >= ' ' && c != '"' && c != '\\'
	}
	return table
}()

func (r *reader) text() string {
	inside, escaped := r.quoted()
	r.require(utf8.Valid(inside))
	if r.declined || len(inside) == 0 {
		return ""
	}
	start := r.reserve(len(inside))
	if escaped {
		r.unescape(inside)
	} else {
		r.block.Write(inside)
	}
	return r.block.String()[start:]
}

// blockSize bounds the memory that a short string keeps alive.
const blockSize = 256

// reserve makes room for a string of n bytes at the end of the block, and returns where it will start. Short strings
// share a block, and so an allocation.
func (r *reader) reserve(n int) (start int) {
	if r.block.Cap()-r.block.Len() < n {
		r.block.Reset()
		r.block.Grow(max(n, min(n+len(r.rest), blockSize)))
	}
	return r.block.Len()
}

// unescape adds a string to the block. It reads the escapes that mean the same in Go, which are all that encoding/json writes.
func (r *reader) unescape(inside []byte) {
	for !r.declined {
		plain, after, found := bytes.Cut(inside, []byte(`\`))
		r.block.Write(plain)
		if !found {
			return
		}
		inside = inside[len(plain):]
		escape := inside[:min(len(inside), len(`\u0000`))]
		c, _, tail, err := strconv.UnquoteChar(string(escape), '"')
		r.require(err == nil && strings.IndexByte(`"\bfnrtu`, after[0]) >= 0)
		r.block.WriteRune(c)
		inside = inside[len(escape)-len(tail):]
	}
}

func (r *reader) base64() []byte {
	inside, _ := r.quoted() // an escape is not valid base64
	b := make([]byte, base64.StdEncoding.DecodedLen(len(inside)))
	n, err := base64.StdEncoding.Decode(b, inside)
	r.require(err == nil)
	return b[:n]
}

func (r *reader) time(v reflect.Value) {
	inside, _ := r.quoted() // an escape is not valid in a time
	err := v.Addr().Interface().(*time.Time).UnmarshalText(inside)
	r.require(err == nil)
}

// raw consumes any value, and returns a copy of its text.
func (r *reader) raw() []byte {
	text := r.rest
	for depth := 0; len(r.rest) > 0; {
		c := r.rest[0]
		if depth == 0 && endsValue(c) {
			break
		}
		switch c {
		case '"':
			r.quoted()
			continue
		case '[', '{':
			depth++
		case ']', '}':
			depth--
		}
		r.rest = r.rest[1:]
		r.require(c > ' ' && depth <= maxDepth)
	}
	text = text[:len(text)-len(r.rest)]
	r.require(!r.declined && json.Valid(text))
	if r.declined {
		return nil
	}
	return bytes.Clone(text)
}
