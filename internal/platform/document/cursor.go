package document

import (
	"bytes"
	"encoding/json"
)

// maxDepth is how deeply encoding/json lets values nest.
const maxDepth = 10_000

// cursor steps through JSON without allocating. It checks no syntax: on other text it yields nonsense, but it
// always comes to an end.
type cursor struct {
	b  []byte
	at int
}

// peek moves to the next value, name or closing bracket, and returns its first byte; 0 at the end.
func (c *cursor) peek() byte {
	for ; c.at < len(c.b); c.at++ {
		switch b := c.b[c.at]; b {
		case ' ', '\t', '\r', '\n', ',', ':':
		default:
			return b
		}
	}
	return 0
}

// more reports whether the open list or object has another item. If not, it steps over the closing bracket.
func (c *cursor) more() bool {
	switch c.peek() {
	case ']', '}', 0:
		c.at = min(c.at+1, len(c.b))
		return false
	}
	return true
}

// token steps over a string, a number, a word or one bracket, and returns it.
func (c *cursor) token() []byte {
	first := c.peek()
	from := c.at
	c.at = min(c.at+1, len(c.b))
	switch first {
	case '"':
		c.endString()
	case '[', ']', '{', '}':
	default:
		for c.at < len(c.b) && inWord(c.b[c.at]) {
			c.at++
		}
	}
	return c.b[from:c.at]
}

func inWord(b byte) bool { return b > ' ' && b != ',' && b != ']' && b != '}' }

// endString moves behind the quote that ends the open string.
func (c *cursor) endString() {
	for {
		n := bytes.IndexByte(c.b[c.at:], '"')
		if n < 0 {
			c.at = len(c.b)
			return
		}
		backslashes := 0
		for backslashes < n && c.b[c.at+n-1-backslashes] == '\\' {
			backslashes++
		}
		c.at += n + 1
		if backslashes%2 == 0 {
			return
		}
	}
}

// skip steps over a whole value, and returns it.
func (c *cursor) skip() []byte {
	c.peek()
	from := c.at
	for depth := 0; c.at < len(c.b); {
		switch c.peek() {
		case '[', '{':
			depth++
		case ']', '}':
			depth--
		}
		c.token()
		if depth <= 0 {
			break
		}
	}
	return c.b[from:c.at]
}

// unquote returns the text of a string token.
func unquote(token []byte) []byte {
	if len(token) >= 2 && bytes.IndexByte(token, '\\') < 0 {
		return token[1 : len(token)-1]
	}
	var text string
	_ = json.Unmarshal(token, &text) // what is no string has no text
	return []byte(text)
}
