package lua

import (
	"slices"
	"strings"
)

// pattern is a compiled Lua pattern, with the captures of its last match.
type pattern struct {
	m        *Machine
	anchored bool
	terms    []term
	subject  string
	captures []span
	open     []int // captures that the terms so far have not closed
}

// span is a part of the subject. A position capture has no end.
type span struct{ from, to int }

const noEnd = -1

// next is the offset at which the search goes on after a match.
func (s span) next() int { return max(s.to, s.from+1) }

// term is an element of a pattern.
type term struct {
	// op is a quantifier (* + - ?), once, malformed, one of ( ) $, b for a balanced pair, f for a
	// frontier, or % for a back reference.
	op      byte
	set     byteSet
	capture int
	text    string // the pair of b, or what is malformed
}

const (
	once      = 0
	malformed = 1 // an error, but only for a match that gets this far

	termSize    = 64
	maxCaptures = 32
	maxPattern  = 32 << 10 // bounds the recursion of a match
)

type byteSet [4]uint64

func (s *byteSet) has(c byte) bool { return s[c/64]>>(c%64)&1 != 0 }

func (s *byteSet) addRange(first, last byte) {
	for c := int(first); c <= int(last); c++ {
		s[c/64] |= 1 << (c % 64)
	}
}

func (s *byteSet) invert() {
	for i := range s {
		s[i] = ^s[i]
	}
}

// classes are the ranges of %a, %c and so on, as pairs of bounds.
var classes = map[byte]string{
	'a': "azAZ", 'c': "\x00\x1f\x7f\x7f", 'd': "09", 'l': "az", 'p': "!/:@[`{~",
	's': "\t\r  ", 'u': "AZ", 'w': "azAZ09", 'x': "afAF09", 'z': "\x00\x00",
}

// addEscape adds what %c stands for.
func (s *byteSet) addEscape(c byte) {
	const lowerCase = 'a' - 'A'
	bounds, isClass := classes[c|lowerCase]
	if !isClass {
		s.addRange(c, c)
		return
	}
	var class byteSet
	for ; bounds != ""; bounds = bounds[2:] {
		class.addRange(bounds[0], bounds[1])
	}
	if c&lowerCase == 0 {
		class.invert()
	}
	for i := range s {
		s[i] |= class[i]
	}
}

func (m *Machine) compilePattern(subject, text string, mayAnchor bool) *pattern {
	p := &pattern{m: m, subject: subject}
	text = CString(text)
	if len(text) > maxPattern {
		m.Refuse("a pattern may have at most 32 KiB")
	}
	if mayAnchor {
		text, p.anchored = strings.CutPrefix(text, "^")
	}
	for text != "" {
		var t term
		t, text = p.parseTerm(text)
		p.terms = append(p.terms, t)
	}
	return p
}

func malformedTerm(problem string) (t term, rest string) {
	return term{op: malformed, text: problem}, ""
}

func (p *pattern) parseTerm(text string) (t term, rest string) {
	t.op, rest = text[0], text[1:]
	switch {
	case text == "$":
	case t.op == '(':
		if len(p.captures) == maxCaptures {
			return malformedTerm("too many captures")
		}
		t.capture = len(p.captures)
		p.captures = append(p.captures, span{})
		var position bool
		rest, position = strings.CutPrefix(rest, ")")
		if !position {
			p.open = append(p.open, t.capture)
		}
	case t.op == ')':
		if len(p.open) == 0 {
			return malformedTerm("invalid pattern capture")
		}
		t.capture = p.open[len(p.open)-1]
		p.open = p.open[:len(p.open)-1]
	case strings.HasPrefix(text, "%b"):
		if len(text) < 4 {
			return malformedTerm("unbalanced pattern")
		}
		t.op = 'b'
		t.text = text[2:4]
		rest = text[4:]
	case strings.HasPrefix(text, "%f"):
		if !strings.HasPrefix(text, "%f[") {
			return malformedTerm("missing '[' after '%f' in pattern")
		}
		t, rest = parseSet(text[2:])
		if t.op == once {
			t.op = 'f'
		}
	case t.op == '%' && rest != "" && rest[0]-'0' <= 9:
		t.capture = int(rest[0] - '1')
		rest = rest[1:]
		if t.capture >= len(p.captures) || slices.Contains(p.open, t.capture) {
			return malformedTerm("invalid capture index")
		}
	default:
		t, rest = parseSet(text)
		if rest != "" && strings.Contains("*+-?", rest[:1]) {
			t.op, rest = rest[0], rest[1:]
		}
	}
	return t, rest
}

// parseSet reads what matches a single byte.
func parseSet(text string) (t term, rest string) {
	switch text[0] {
	case '.':
		t.set.invert()
	case '%':
		text = text[1:]
		if text == "" {
			return malformedTerm("malformed pattern (ends with '%')")
		}
		t.set.addEscape(text[0])
	case '[':
		return parseBrackets(text[1:])
	default:
		t.set.addRange(text[0], text[0])
	}
	return t, text[1:]
}

func parseBrackets(text string) (t term, rest string) {
	text, negated := strings.CutPrefix(text, "^")
	end := 0
	for closed := false; !closed; closed = text[end] == ']' {
		if strings.HasPrefix(text[end:], "%") {
			end++
		}
		end++
		if end >= len(text) {
			return malformedTerm("malformed pattern (missing ']')")
		}
	}
	for i := 0; i < end; i++ {
		switch {
		case text[i] == '%':
			i++
			t.set.addEscape(text[i])
		case text[i+1] == '-' && i+2 < end:
			t.set.addRange(text[i], text[i+2])
			i += 2
		default:
			t.set.addRange(text[i], text[i])
		}
	}
	if negated {
		t.set.invert()
	}
	return t, text[end+1:]
}

func (p *pattern) fail(problem string) { p.m.raise(1, problem) }

// search returns the first match at or after from.
func (p *pattern) search(from int) (span, bool) {
	for ; from <= len(p.subject); from++ {
		if to := p.end(p.terms, from); to != noEnd || p.anchored {
			return span{from, to}, to != noEnd
		}
	}
	return span{}, false
}

// end returns where a match of terms that starts at i ends, or noEnd.
func (p *pattern) end(terms []term, i int) int {
	p.m.tick()
	if len(terms) == 0 || i == noEnd {
		return i
	}
	t := &terms[0]
	rest := terms[1:]
	ok := true
	switch t.op {
	case malformed:
		p.fail(t.text)
	case '(':
		p.captures[t.capture] = span{i, noEnd}
	case ')':
		p.captures[t.capture].to = i
	case '$':
		ok = i == len(p.subject)
	case 'b':
		i = p.balanced(t.text, i)
	case 'f':
		ok = !t.set.has(p.at(i-1)) && t.set.has(p.at(i))
	case '%':
		c := p.captures[t.capture]
		ok = c.to != noEnd && strings.HasPrefix(p.subject[i:], p.subject[c.from:c.to])
		i += c.to - c.from
	default:
		return p.repeated(t, rest, i)
	}
	if !ok {
		return noEnd
	}
	return p.end(rest, i)
}

// at returns a byte of the subject, and 0 outside of it.
func (p *pattern) at(i int) byte {
	if i < 0 || i >= len(p.subject) {
		return 0
	}
	return p.subject[i]
}

// repeated is end for a term with a set.
func (p *pattern) repeated(t *term, rest []term, i int) int {
	least, most := i, len(p.subject)
	if t.op == once || t.op == '+' {
		least++
	}
	if t.op == once || t.op == '?' {
		most = min(most, i+1)
	}
	for ; i < most && t.set.has(p.subject[i]); i++ {
		if t.op == '-' { // the shortest match counts
			if to := p.end(rest, i); to != noEnd {
				return to
			}
			least++
		}
	}
	for ; i >= least; i-- {
		if to := p.end(rest, i); to != noEnd {
			return to
		}
	}
	return noEnd
}

func (p *pattern) balanced(pair string, i int) int {
	if !strings.HasPrefix(p.subject[i:], pair[:1]) {
		return noEnd
	}
	for depth := 1; depth > 0; {
		i++
		switch {
		case i == len(p.subject):
			return noEnd
		case p.subject[i] == pair[1]:
			depth--
		case p.subject[i] == pair[0]:
			depth++
		}
	}
	return i + 1
}

// capture returns a capture of a match. The first of a pattern that has none is the whole match.
func (p *pattern) capture(i int, whole span) Value {
	switch {
	case slices.Contains(p.open, i):
		p.fail("unfinished capture")
	case i < len(p.captures):
		whole = p.captures[i]
	case i > 0:
		p.fail("invalid capture index")
	}
	if whole.to == noEnd {
		return float64(whole.from + 1)
	}
	return p.subject[whole.from:whole.to]
}

// values returns all captures of a match.
func (p *pattern) values(whole span) []Value {
	values := make([]Value, max(len(p.captures), 1))
	for i := range values {
		values[i] = p.capture(i, whole)
	}
	return values
}
