package script

import (
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/ringcore/ringcore/vnodes/kv/internal/lua"
)

// jsonDecoder reads what cjson does, which is more than JSON: any bytes in strings, and C's numbers.
type jsonDecoder struct {
	lua.Call
	*jsonSettings
	text string
	at   int
}

// jsonToken has the name that errors show. For what is malformed, that says why.
type jsonToken struct {
	name  string
	at    int
	value lua.Value // nil unless the token is a value by itself
}

const (
	objectBegin = "T_OBJ_BEGIN"
	objectEnd   = "T_OBJ_END"
	arrayBegin  = "T_ARR_BEGIN"
	arrayEnd    = "T_ARR_END"
	colon       = "T_COLON"
	comma       = "T_COMMA"
	quotedText  = "T_STRING"
	textEnd     = "T_END"
)

var jsonWords = []struct {
	text, name string
	value      lua.Value
}{
	{",", comma, nil},
	{":", colon, nil},
	{"{", objectBegin, nil},
	{"}", objectEnd, nil},
	{"[", arrayBegin, nil},
	{"]", arrayEnd, nil},
	{"true", "T_BOOLEAN", true},
	{"false", "T_BOOLEAN", false},
	{"null", "T_NULL", lua.Null{}},
}

func jsonDecode(c lua.Call, settings *jsonSettings) []lua.Value {
	c.Require(len(c.Args) == 1, 1, "expected 1 argument")
	text := c.String(1)
	if len(text) >= 2 && (text[0] == 0 || text[1] == 0) {
		c.Fail("JSON parser does not support UTF-16 or UTF-32")
	}
	d := &jsonDecoder{Call: c, jsonSettings: settings, text: lua.CString(text)}
	v := d.value(d.scan(), 1)
	d.expect(d.scan(), textEnd, "the end")
	return lua.Values(v)
}

func (d *jsonDecoder) expect(t jsonToken, name, wanted string) {
	if t.name != name {
		d.Fail("Expected %s but found %s at character %d", wanted, t.name, t.at+1)
	}
}

func (d *jsonDecoder) value(t jsonToken, depth int) lua.Value {
	if t.value != nil {
		return t.value
	}
	if t.name != objectBegin {
		d.expect(t, arrayBegin, "value")
	}
	if depth > d.decodeDepth {
		d.Fail("Found too many nested data structures (%d) at character %d", depth, d.at)
	}
	checkJSONDepth(d.Call, depth)
	if t.name == objectBegin {
		return d.object(depth + 1)
	}
	return d.array(depth + 1)
}

func (d *jsonDecoder) array(depth int) *lua.Table {
	array := d.NewTable(0, 0)
	t := d.scan()
	if t.name == arrayEnd {
		return array
	}
	for i := 1; ; i++ {
		d.SetAt(array, i, d.value(t, depth))
		t = d.scan()
		if t.name == arrayEnd {
			return array
		}
		d.expect(t, comma, "comma or array end")
		t = d.scan()
	}
}

func (d *jsonDecoder) object(depth int) *lua.Table {
	object := d.NewTable(0, 0)
	t := d.scan()
	if t.name == objectEnd {
		return object
	}
	for ; ; t = d.scan() {
		d.expect(t, quotedText, "object key string")
		d.expect(d.scan(), colon, "colon")
		d.Set(object, t.value, d.value(d.scan(), depth))
		t = d.scan()
		if t.name == objectEnd {
			return object
		}
		d.expect(t, comma, "comma or object end")
	}
}

func (d *jsonDecoder) scan() jsonToken {
	rest := strings.TrimLeft(d.text[d.at:], " \t\r\n")
	d.at = len(d.text) - len(rest)
	t := jsonToken{at: d.at}
	for _, word := range jsonWords {
		if strings.HasPrefix(rest, word.text) {
			d.at += len(word.text)
			return jsonToken{word.name, t.at, word.value}
		}
	}
	switch {
	case rest == "":
		t.name = textEnd
	case rest[0] == '"':
		return d.quoted()
	default:
		t.name, t.value = d.number(rest)
	}
	return t
}

func (d *jsonDecoder) number(s string) (name string, v lua.Value) {
	standard := s[0] == '-' || s[0]-'0' <= 9
	lenient := d.decodeNonStandard == on
	if !standard && !(lenient && nonStandard(s)) {
		return "invalid token", nil
	}
	n, rest, ok := lua.ParseNumberPrefix(s)
	if !ok || !lenient && nonStandard(s) {
		return "invalid number", nil
	}
	d.at = len(d.text) - len(rest)
	return "T_NUMBER", n
}

// nonStandard reports whether s begins like a number of C that is none in JSON.
func nonStandard(s string) bool {
	head := strings.TrimPrefix(s, "-")
	head = strings.ToLower(head[:min(len(head), 3)])
	return s[0] == '+' || head == "inf" || head == "nan" || len(head) > 1 && head[0] == '0' && (head[1] == 'x' || head[1]-'0' <= 9)
}

func (d *jsonDecoder) quoted() jsonToken {
	start := d.at
	out := d.NewBuffer()
	for d.at++; ; {
		n := strings.IndexAny(d.text[d.at:], `"\`)
		if n < 0 {
			return jsonToken{name: "unexpected end of string", at: len(d.text)}
		}
		out.Add(d.text[d.at : d.at+n])
		d.at += n
		rest := d.text[d.at:]
		switch {
		case rest[0] == '"':
			d.at++
			return jsonToken{quotedText, start, out.String()}
		case strings.HasPrefix(rest, `\u`):
			r, size := parseCodePoint(rest)
			if size == 0 {
				return jsonToken{name: "invalid unicode escape code", at: d.at}
			}
			out.Add(string(r))
			d.at += size
		case len(rest) > 1 && strings.IndexByte(jsonEscapes, rest[1]) >= 0:
			out.AddBytes(jsonEscaped[strings.IndexByte(jsonEscapes, rest[1])])
			d.at += 2
		default:
			return jsonToken{name: "invalid escape code", at: d.at}
		}
	}
}

// parseCodePoint reads a \uXXXX, or two of them for a surrogate pair. The size is 0 if they are malformed.
func parseCodePoint(s string) (r rune, size int) {
	const length = len(`\u0000`)
	unit := func(s string) rune {
		if len(s) >= length && strings.HasPrefix(s, `\u`) {
			if n, err := strconv.ParseUint(s[2:length], 16, 16); err == nil {
				return rune(n)
			}
		}
		return -1
	}
	r = unit(s)
	switch {
	case r < 0:
		return 0, 0
	case !utf16.IsSurrogate(r):
		return r, length
	}
	r = utf16.DecodeRune(r, unit(s[length:]))
	if r == utf8.RuneError {
		return 0, 0
	}
	return r, 2 * length
}
