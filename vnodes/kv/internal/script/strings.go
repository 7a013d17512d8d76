package script

import (
	"strings"

	lua "github.com/yuin/gopher-lua"
)

// start returns the offset at which string.find and string.match begin.
func (m *machine) start() int {
	n, i := len(m.CheckString(1)), m.OptInt(3, 1)
	if i < 0 {
		i += n + 1
	}
	return min(max(i-1, 0), n)
}

// next is the offset at which the search goes on after a match.
func (s span) next() int { return max(s.to, s.from+1) }

func (m *machine) find(l *lua.LState) int {
	from := m.start()
	if text := l.CheckString(2); l.ToBool(4) || !strings.ContainsAny(text, "^$*+?.([%-") {
		if i := strings.Index(l.CheckString(1)[from:], text); i >= 0 {
			return m.push(lua.LNumber(from+i+1), lua.LNumber(from+i+len(text)))
		}
		return m.push(lua.LNil)
	}
	p := m.compilePattern()
	found, ok := p.search(from)
	if !ok {
		return m.push(lua.LNil)
	}
	return m.push(lua.LNumber(found.from+1), lua.LNumber(found.to)) + m.push(p.values(found)[:len(p.captures)]...)
}

func (m *machine) match(*lua.LState) int {
	p := m.compilePattern()
	if found, ok := p.search(m.start()); ok {
		return m.push(p.values(found)...)
	}
	return m.push(lua.LNil)
}

func (m *machine) gmatch(l *lua.LState) int {
	p, from := m.compilePattern(), 0
	m.charge(len(p.terms) * len(byteSet{}))
	return m.push(l.NewFunction(func(*lua.LState) int {
		found, ok := p.search(from)
		if !ok {
			return 0
		}
		from = found.next()
		return m.push(p.values(found)...)
	}))
}

func (m *machine) gsub(l *lua.LState) int {
	l.CheckTypes(3, lua.LTString, lua.LTNumber, lua.LTTable, lua.LTFunction)
	p := m.compilePattern()
	most := l.OptInt(4, len(p.subject)+1)
	if p.anchored {
		most = min(most, 1)
	}
	var out strings.Builder
	write := func(s string) {
		m.charge(len(s))
		out.WriteString(s)
	}
	n, copied := 0, 0
	for from := 0; n < most; n++ {
		found, ok := p.search(from)
		if !ok {
			break
		}
		write(p.subject[copied:found.from])
		p.substitute(found, l.Get(3), write)
		from, copied = found.next(), found.to
	}
	write(p.subject[copied:])
	return m.push(lua.LString(out.String()), lua.LNumber(n))
}

// substitute writes what gsub puts in the place of a match.
func (p *pattern) substitute(found span, with lua.LValue, write func(string)) {
	m, whole, values := p.m, p.subject[found.from:found.to], p.values(found)
	switch with.Type() {
	case lua.LTTable:
		with = m.GetTable(with, values[0])
	case lua.LTFunction:
		m.Push(with)
		m.Call(m.push(values...), 1)
		with = m.Get(-1)
		m.Pop(1)
	default:
		p.expand(with.String(), whole, values, write)
		return
	}
	if lua.LVIsFalse(with) {
		with = lua.LString(whole)
	}
	p.require(lua.LVCanConvToString(with), "invalid replacement value")
	write(with.String())
}

// expand writes template with %0 to %9 replaced.
func (p *pattern) expand(template, whole string, values []lua.LValue, write func(string)) {
	for {
		plain, rest, _ := strings.Cut(template, "%")
		switch write(plain); {
		case rest == "":
			return
		case rest[0] == '0':
			write(whole)
		case rest[0]-'1' < 9:
			p.require(int(rest[0]-'1') < len(values), "invalid capture index")
			write(values[rest[0]-'1'].String())
		default:
			write(rest[:1])
		}
		template = rest[1:]
	}
}
