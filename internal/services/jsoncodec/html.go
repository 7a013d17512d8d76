package jsoncodec

import (
	"bytes"
	"encoding/json"
	"slices"
	"sync"
)

// longestEscaped is the length up to which Marshal writes < > & as encoding/json does, in six bytes each. Replies are
// compared and arguments hashed across releases, so their bytes must stay. A longer text would fit no record.
const longestEscaped = 8 << 20

// longestStoredEscaped is the length up to which Shorten leaves a value as it is.
const longestStoredEscaped = 4 << 10

// Shorten returns an encoded value with < > & in one byte each, so that they count as one towards the limits on what
// is stored. Every JSON decoder reads both forms alike.
func Shorten(c Codec, data []byte) []byte {
	if len(data) <= longestStoredEscaped || !isJSON(c) || !bytes.Contains(data, []byte(`\u00`)) {
		return data
	}
	return unescapeHTML(bytes.Clone(data))
}

// marshalEscaped is json.Marshal, unless escaping < > & would make the text longer than longestEscaped. It escapes last,
// so that a long text of those never takes six times its memory.
func marshalEscaped(v any) ([]byte, error) {
	text, err := marshalUnescaped(v)
	if err != nil {
		return nil, err
	}
	if len(text) <= shortText && !slices.ContainsFunc(text, mayBeEscaped) {
		return text, nil
	}
	growth := 0
	for _, special := range escapedRunes {
		growth += bytes.Count(text, special) * (len(`\u0026`) - len(special))
	}
	if growth == 0 || len(text)+growth > longestEscaped {
		return text, nil
	}
	if bytes.Contains(text, []byte(`:"\"`)) { // a field with the option "string" is escaped twice
		return json.Marshal(v)
	}
	escaped := bytes.NewBuffer(make([]byte, 0, len(text)+growth))
	json.HTMLEscape(escaped, text)
	return escaped.Bytes(), nil
}

// shortText is the length up to which one pass over a text costs less than a search for each of escapedRunes.
const shortText = 32

// mayBeEscaped reports whether c begins one of escapedRunes.
func mayBeEscaped(c byte) bool { return c == '<' || c == '>' || c == '&' || c == "\u2028"[0] }

var escapedRunes = [][]byte{[]byte("<"), []byte(">"), []byte("&"), []byte("\u2028"), []byte("\u2029")}

// encoder is a json.Encoder with its writer, which allocates no more than it is given.
type encoder struct {
	*json.Encoder
	text []byte
}

func (e *encoder) Write(b []byte) (int, error) {
	e.text = append(e.text, b...)
	return len(b), nil
}

var encoders = sync.Pool{New: func() any {
	e := new(encoder)
	e.Encoder = json.NewEncoder(e)
	e.SetEscapeHTML(false)
	return e
}}

func marshalUnescaped(v any) ([]byte, error) {
	e := encoders.Get().(*encoder)
	if err := e.Encode(v); err != nil {
		return nil, err
	}
	text := bytes.TrimSuffix(e.text, []byte("\n"))
	e.text = nil
	encoders.Put(e)
	return text, nil
}

// unescapeHTML undoes, in place, the escaping of < > & in valid JSON.
func unescapeHTML(text []byte) []byte {
	out := text[:0]
	rest := text
	for {
		at := bytes.IndexByte(rest, '\\')
		if at < 0 {
			break
		}
		out = append(out, rest[:at]...)
		rest = rest[at:]
		var plain byte
		length := len(`\u0026`)
		switch string(rest[:min(length, len(rest))]) {
		case `\u0026`:
			plain = '&'
		case `\u003c`:
			plain = '<'
		case `\u003e`:
			plain = '>'
		}
		if plain == 0 {
			length = len(`\n`)
			out = append(out, rest[:length]...)
		} else {
			out = append(out, plain)
		}
		rest = rest[length:]
	}
	out = append(out, rest...)
	if len(out) < len(text)/2 {
		return bytes.Clone(out) // budgets count its length
	}
	return out
}
