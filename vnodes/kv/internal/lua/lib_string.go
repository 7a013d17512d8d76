package lua

import (
	"math"
	"slices"
	"strings"
)

func (m *Machine) stringLibrary() *Table {
	gmatch := m.newFunction(stringGMatch)
	members := []Member{
		{"byte", stringByte},
		{"char", stringChar},
		{"dump", Unavailable("string.dump")},
		{"find", stringFind},
		{"format", stringFormat},
		{"gfind", gmatch},
		{"gmatch", gmatch},
		{"gsub", stringGSub},
		{"len", func(c Call) []Value { return Values(float64(len(c.String(1)))) }},
		{"lower", changeCase('A', 'a')},
		{"match", stringMatch},
		{"rep", stringRep},
		{"reverse", stringReverse},
		{"sub", stringSub},
		{"upper", changeCase('a', 'A')},
	}
	return m.Library(len(members), members)
}

// absolute converts a position in s that may count from the end.
func absolute(i int64, s string) int64 {
	if i < 0 {
		i += int64(len(s)) + 1
	}
	return max(i, 0)
}

// substring returns the bytes from one position to another, as far as s has them.
func substring(s string, from, to int64) string {
	from, to = max(absolute(from, s), 1), min(absolute(to, s), int64(len(s)))
	if from > to {
		return ""
	}
	return s[from-1 : to]
}

func stringSub(c Call) []Value { return Values(substring(c.String(1), c.Long(2), c.OptLong(3, -1))) }

func stringByte(c Call) []Value {
	s := c.String(1)
	from := c.OptLong(2, 1)
	s = substring(s, from, c.OptLong(3, from))
	c.RequireRoom(len(s), "string slice too long")
	codes := make([]Value, len(s))
	for i := range codes {
		codes[i] = float64(s[i])
	}
	return codes
}

func stringChar(c Call) []Value {
	c.Charge(len(c.Args))
	b := make([]byte, len(c.Args))
	for i := range b {
		code := c.Int(i + 1)
		c.Require(code >= 0 && code <= math.MaxUint8, i+1, "invalid value")
		b[i] = byte(code)
	}
	return Values(string(b))
}

func stringRep(c Call) []Value {
	s := c.String(1)
	n := max(c.Int(2), 0)
	c.Charge(int(min(float64(len(s))*float64(max(int64(n), c.Long(2))), math.MaxInt32)))
	return Values(strings.Repeat(s, n))
}

// editable returns a copy of the first argument.
func (c Call) editable() []byte {
	s := c.String(1)
	c.Charge(len(s))
	return []byte(s)
}

func stringReverse(c Call) []Value {
	b := c.editable()
	slices.Reverse(b)
	return Values(string(b))
}

// changeCase maps the ASCII letters only.
func changeCase(from, to byte) Native {
	return func(c Call) []Value {
		b := c.editable()
		for i, letter := range b {
			if letter-from <= 'z'-'a' {
				b[i] = letter - from + to
			}
		}
		return Values(string(b))
	}
}

// searchArguments returns the subject, the pattern, and the offset at which find and match begin.
func (c Call) searchArguments() (subject, pattern string, from int) {
	subject = c.String(1)
	pattern = c.String(2)
	return subject, pattern, int(min(max(absolute(c.OptLong(3, 1), subject)-1, 0), int64(len(subject))))
}

func stringFind(c Call) []Value {
	subject, text, from := c.searchArguments()
	if True(c.Arg(4)) || !strings.ContainsAny(CString(text), "^$*+?.([%-") {
		if i := c.indexOf(subject[from:], text); i >= 0 {
			return Values(float64(from+i+1), float64(from+i+len(text)))
		}
		return Values(nil)
	}
	p := c.compilePattern(subject, text, true)
	found, ok := p.search(from)
	if !ok {
		return Values(nil)
	}
	return append(Values(float64(found.from+1), float64(found.to)), p.values(found)[:len(p.captures)]...)
}

// indexOf is strings.Index, whose worst case for a long text is quadratic and cannot be interrupted.
func (m *Machine) indexOf(s, text string) int {
	const short = 32
	head := text[:min(len(text), short)]
	for from := 0; from+len(text) <= len(s); from++ {
		m.tick()
		i := strings.Index(s[from:], head)
		from += i
		if i < 0 {
			break
		}
		if strings.HasPrefix(s[from:], text) {
			return from
		}
	}
	return -1
}

func stringMatch(c Call) []Value {
	subject, text, from := c.searchArguments()
	p := c.compilePattern(subject, text, true)
	if found, ok := p.search(from); ok {
		return p.values(found)
	}
	return Values(nil)
}

func stringGMatch(c Call) []Value {
	p := c.compilePattern(c.String(1), c.String(2), false)
	from := 0
	c.Charge(functionSize + cap(p.terms)*termSize)
	return Values(c.newFunction(func(Call) []Value {
		found, ok := p.search(from)
		if !ok {
			return nil
		}
		from = found.next()
		return p.values(found)
	}))
}

func stringGSub(c Call) []Value {
	p := c.compilePattern(c.String(1), c.String(2), true)
	most := c.OptInt(4, len(p.subject)+1)
	with := c.Arg(3)
	switch with.(type) {
	case *Table, *Function:
	default:
		c.Require(isText(with), 3, "string/function/table expected")
	}
	if p.anchored {
		most = min(most, 1)
	}
	out := c.NewBuffer()
	n := 0
	copied := 0
	defer c.hold(cap(p.terms) * termSize)() // a replacement may call gsub again
	for from := 0; n < most; n++ {
		found, ok := p.search(from)
		if !ok {
			break
		}
		out.Add(p.subject[copied:found.from])
		p.substitute(out, found, with)
		from = found.next()
		copied = found.to
	}
	out.Add(p.subject[copied:])
	return Values(out.String(), float64(n))
}

// substitute adds what gsub puts in the place of a match.
func (p *pattern) substitute(out *Buffer, found span, with Value) {
	switch how := with.(type) {
	case *Table:
		with = p.m.Index(how, p.capture(0, found))
	case *Function:
		with = first(p.m.Call(how, p.values(found)...))
	default:
		p.expand(out, found, Describe(with))
		return
	}
	if !True(with) {
		with = p.subject[found.from:found.to]
	}
	if !isText(with) {
		p.fail("invalid replacement value (a " + TypeName(with) + ")")
	}
	out.Add(Describe(with))
}

// expand adds template with %0 to %9 replaced.
func (p *pattern) expand(out *Buffer, found span, template string) {
	for {
		plain, rest, escaped := strings.Cut(template, "%")
		out.Add(plain)
		switch {
		case !escaped:
			return
		case rest == "":
			out.AddBytes(0) // Lua reads the end of the C string
			return
		case rest[0] == '0':
			out.Add(p.subject[found.from:found.to])
		case rest[0]-'1' < 9:
			out.Add(Describe(p.capture(int(rest[0]-'1'), found)))
		default:
			out.Add(rest[:1])
		}
		template = rest[1:]
	}
}
