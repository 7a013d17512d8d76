package jsoncodec

import "bytes"

// longestEscaped is the length up to which Marshal writes < > & as encoding/json does, in six bytes each. Replies are
// compared and arguments hashed across releases, so their bytes must stay. A longer text would fit no record.
const longestEscaped = 8 << 20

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
