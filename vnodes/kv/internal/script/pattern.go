package script

import (
	"strings"

	lua "github.com/yuin/gopher-lua"
)

// The interpreter's pattern matcher cannot be interrupted, and a pattern that backtracks would block
// its partition for hours. This one keeps to the script's limits.

// pattern is a compiled Lua pattern, with the captures of its last match.
type pattern struct {
	m        *machine
	anchored bool
	terms    []term
	subject  string
	captures []span
	steps    int
}

// span is a part of the subject. A position capture has no end.
type span struct{ from, to int }

const noEnd = -1

// term is an element of a pattern.
type term struct {
	// op is a quantifier (* + - ?), once, one of ( ) $, b for a balanced pair, f for a frontier, or
	// % for a back reference.
	op      byte
	set     *byteSet
	capture int
	pair    string
}

const once = 0

type byteSet [256]bool

// classes are the ranges of %a, %c and so on, as pairs of bounds.
var classes = map[byte]string{
	'a': "azAZ", 'c': "\x00\x1f\x7f\x7f", 'd': "09", 'l': "az", 'p': "!/:@[`{~",
	's': "\t\r  ", 'u': "AZ", 'w': "azAZ09", 'x': "afAF09", 'z': "\x00\x00",
}

func (s *byteSet) addRange(first, last byte) {
	for c := int(first); c <= int(last); c++ {
		s[c] = true
	}
}

// addEscape adds what %c stands for.
func (s *byteSet) addEscape(c byte) {
	const lowerCase = 'a' - 'A'
	bounds, isClass := classes[c|lowerCase]
	if !isClass {
		s[c] = true
		return
	}
	var class byteSet
	for ; bounds != ""; bounds = bounds[2:] {
		class.addRange(bounds[0], bounds[1])
	}
	for i := range s {
		s[i] = s[i] || class[i] == (c&lowerCase != 0)
	}
}

// compilePattern takes the subject and the pattern from the stack.
func (m *machine) compilePattern() *pattern {
	const maxLength = 4 << 10
	p, text := &pattern{m: m, subject: m.CheckString(1)}, m.CheckString(2)
	p.require(len(text) <= maxLength, "pattern too complex")
	text, p.anchored = strings.CutPrefix(text, "^")
	var open []int
	for text != "" {
		t, rest := term{op: text[0]}, text[1:]
		switch {
		case text == "$":
		case t.op == '(':
			t.capture, p.captures = len(p.captures), append(p.captures, span{})
			var position bool
			if rest, position = strings.CutPrefix(rest, ")"); !position {
				open = append(open, t.capture)
			}
		case t.op == ')':
			p.require(len(open) > 0, "invalid pattern capture")
			t.capture, open = open[len(open)-1], open[:len(open)-1]
		case strings.HasPrefix(text, "%b"):
			p.require(len(text) >= 4, "unbalanced pattern")
			t.op, t.pair, rest = 'b', text[2:4], text[4:]
		case strings.HasPrefix(text, "%f["):
			t.op = 'f'
			t.set, rest = p.cutSet(text[2:])
		case t.op == '%' && rest != "" && rest[0]-'0' <= 9:
			t.capture, rest = int(rest[0]-'1'), rest[1:]
			p.require(t.capture < len(p.captures), "invalid capture index")
		default:
			t.op = once
			if t.set, rest = p.cutSet(text); rest != "" && strings.Contains("*+-?", rest[:1]) {
				t.op, rest = rest[0], rest[1:]
			}
		}
		p.terms, text = append(p.terms, t), rest
	}
	p.require(len(open) == 0, "unfinished capture")
	return p
}

func (p *pattern) require(ok bool, problem string) {
	if !ok {
		p.m.RaiseError("%s", problem)
	}
}

// cutSet reads what matches a single byte.
func (p *pattern) cutSet(text string) (s *byteSet, rest string) {
	s, rest = new(byteSet), text[1:]
	switch text[0] {
	case '.':
		s.addRange(0, 255)
	case '%':
		p.require(rest != "", "malformed pattern (ends with '%')")
		s.addEscape(rest[0])
		rest = rest[1:]
	case '[':
		rest = p.cutBrackets(s, rest)
	default:
		s[text[0]] = true
	}
	return s, rest
}

func (p *pattern) cutBrackets(s *byteSet, text string) (rest string) {
	text, negated := strings.CutPrefix(text, "^")
	for closed := false; !closed; text, closed = strings.CutPrefix(text, "]") {
		p.require(len(text) >= 2, "malformed pattern (missing ']')")
		switch {
		case text[0] == '%':
			s.addEscape(text[1])
			text = text[2:]
		case len(text) > 2 && text[1] == '-' && text[2] != ']':
			s.addRange(text[0], text[2])
			text = text[3:]
		default:
			s[text[0]] = true
			text = text[1:]
		}
	}
	for i := range s {
		s[i] = s[i] != negated
	}
	return text
}

// search returns the first match at or after from.
func (p *pattern) search(from int) (span, bool) {
	for ; from <= len(p.subject); from++ {
		if to := p.end(p.terms, from); to != noEnd || p.anchored {
			return span{from, to}, to != noEnd
		}
	}
	return span{}, false
}

// work counts n steps, and checks the time now and then.
func (p *pattern) work(n int) {
	if p.steps += n; p.steps > 1<<12 {
		p.steps = 0
		p.m.charge(0)
	}
}

// end returns where a match of terms that starts at i ends, or noEnd.
func (p *pattern) end(terms []term, i int) int {
	if p.work(1); len(terms) == 0 || i == noEnd {
		return i
	}
	t, rest, ok := &terms[0], terms[1:], true
	switch t.op {
	case '(':
		p.captures[t.capture] = span{i, noEnd}
	case ')':
		p.captures[t.capture].to = i
	case '$':
		ok = i == len(p.subject)
	case 'b':
		i = p.balanced(t.pair, i)
	case 'f':
		ok = !t.set[p.at(i-1)] && t.set[p.at(i)]
	case '%':
		c := p.captures[t.capture]
		p.work(max(c.to-c.from, 0))
		ok, i = c.to != noEnd && strings.HasPrefix(p.subject[i:], p.subject[c.from:c.to]), i+c.to-c.from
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
	for ; i < most && t.set[p.subject[i]]; i++ {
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
	for depth := 1; depth > 0; p.work(1) {
		switch i++; {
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

// values returns the captures of a match or, if the pattern has none, the whole match.
func (p *pattern) values(whole span) (values []lua.LValue) {
	spans := p.captures
	if len(spans) == 0 {
		spans = []span{whole}
	}
	for _, c := range spans {
		if c.to == noEnd {
			values = append(values, lua.LNumber(c.from+1))
		} else {
			values = append(values, lua.LString(p.subject[c.from:c.to]))
		}
	}
	return values
}
