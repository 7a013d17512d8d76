package jsoncodec

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"
)

// node is a JSON value, taken apart. Numbers and strings keep their text, so writing it again changes none.
type node struct {
	text    []byte    // as it was parsed
	members []*member // of an object
	added   []*member // those that it has got since; they are written last, by name
	items   []*node   // of a list

	byName map[string]*member // built by find
}

// member is a name and its value in an object.
type member struct {
	name   string
	quoted []byte // the name as text
	value  *node

	added    bool
	withheld bool // it is not written
}

func (n *node) isObject() bool { return n != nil && n.text[0] == '{' }
func (n *node) isList() bool   { return n != nil && n.text[0] == '[' }

// find returns the member of a name; nil if there is none, or n is nil or no object.
func (n *node) find(name string) *member {
	if !n.isObject() {
		return nil
	}
	if n.byName == nil {
		n.byName = make(map[string]*member, len(n.members))
		for _, m := range n.members {
			n.byName[m.name] = m
		}
	}
	return n.byName[name]
}

// item returns an item of a list; nil if there is none, or n is nil.
func (n *node) item(i int) *node {
	if n == nil || i >= len(n.items) {
		return nil
	}
	return n.items[i]
}

// node returns the value of m; nil if m is.
func (m *member) node() *node {
	if m == nil {
		return nil
	}
	return m.value
}

// add gives the object n a member with the name of like, which find has not found.
func (n *node) add(like *member, value *node) *member {
	m := &member{name: like.name, quoted: like.quoted, value: value, added: true}
	n.added = append(n.added, m)
	n.byName[m.name] = m
	return m
}

// appendTo appends n as compact JSON.
func (n *node) appendTo(b []byte) []byte {
	switch {
	case n.isObject():
		slices.SortFunc(n.added, func(x, y *member) int { return strings.Compare(x.name, y.name) })
		b = append(b, '{')
		for _, m := range slices.Concat(n.members, n.added) {
			if !m.withheld {
				b = append(append(b, m.quoted...), ':')
				b = append(m.value.appendTo(b), ',')
			}
		}
		return append(bytes.TrimSuffix(b, []byte(",")), '}')
	case n.isList():
		b = append(b, '[')
		for _, item := range n.items {
			b = append(item.appendTo(b), ',')
		}
		return append(bytes.TrimSuffix(b, []byte(",")), ']')
	}
	return append(b, n.text...)
}

// parse takes JSON apart; nil if text is none. The result shares its memory.
func parse(text []byte) *node {
	if !json.Valid(text) { // which also limits the depth
		return nil
	}
	return (&parser{text: text}).value()
}

// parser reads valid JSON.
type parser struct {
	text []byte
	at   int
}

const space = " \t\r\n"

// peek moves to the next value, name or closing bracket, and returns its first byte.
func (p *parser) peek() byte {
	for strings.IndexByte(space+",:", p.text[p.at]) >= 0 {
		p.at++
	}
	return p.text[p.at]
}

func (p *parser) value() *node {
	first := p.peek()
	start := p.at
	n := new(node)
	switch first {
	case '{':
		p.at++
		for p.peek() != '}' {
			quoted := p.value().text
			n.members = append(n.members, &member{name: unquote(quoted), quoted: quoted, value: p.value()})
		}
		p.at++
	case '[':
		p.at++
		for p.peek() != ']' {
			n.items = append(n.items, p.value())
		}
		p.at++
	case '"':
		p.at = stringEnd(p.text, p.at)
	default:
		for p.at < len(p.text) && strings.IndexByte(space+",]}", p.text[p.at]) < 0 {
			p.at++
		}
	}
	n.text = p.text[start:p.at]
	return n
}

// stringEnd returns the position after the string that begins at start.
func stringEnd(text []byte, start int) int {
	for i := start + 1; i < len(text); i++ {
		switch text[i] {
		case '\\':
			i++
		case '"':
			return i + 1
		}
	}
	return len(text)
}

func unquote(quoted []byte) (name string) {
	if bytes.IndexByte(quoted, '\\') < 0 {
		return string(quoted[1 : len(quoted)-1])
	}
	_ = json.Unmarshal(quoted, &name) // it is valid
	return name
}

// sameOutline reports whether two texts have the same brackets and member names in the same order. Then neither has
// a field that the other lacks. It allocates nothing.
func sameOutline(a, b []byte) bool {
	for len(a) > 0 || len(b) > 0 {
		var x, y []byte
		x, a = nextOutline(a)
		y, b = nextOutline(b)
		if !bytes.Equal(x, y) {
			return false
		}
	}
	return true
}

// nextOutline returns the first bracket or member name in text, and what follows it.
func nextOutline(text []byte) (token, rest []byte) {
	for i := 0; i < len(text); {
		switch text[i] {
		case '{', '}', '[', ']':
			return text[i : i+1], text[i+1:]
		case '"':
			end := stringEnd(text, i)
			if bytes.HasPrefix(bytes.TrimLeft(text[end:], space), []byte(":")) {
				return text[i:end], text[end:]
			}
			i = end
		default:
			i++
		}
	}
	return nil, nil
}
