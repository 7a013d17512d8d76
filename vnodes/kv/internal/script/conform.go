package script

import (
	"math"
	"regexp"
	"strconv"
	"strings"

	lua "github.com/yuin/gopher-lua"
)

// conform corrects where the interpreter's libraries differ from those of Lua 5.1. Most of it is the
// conversion between numbers and strings, which scripts rely on because ARGV holds only strings.
func (m *machine) conform() {
	for library, functions := range map[string]map[string][]int{ // the arguments that are integers
		"_G":     {"unpack": {2, 3}, "select": {1}},
		"math":   {"random": {1, 2}, "randomseed": {1}},
		"table":  {"remove": {2}, "concat": {3, 4}},
		"string": {"sub": {2, 3}, "rep": {2}, "byte": {2, 3}, "char": {1}, "find": {3}, "match": {3}, "gsub": {4}},
	} {
		for name, args := range functions {
			m.guard(m.GetGlobal(library).(*lua.LTable), name, func() { m.toNumbers(args...) })
		}
	}
	m.guard(m.G.Global, "tonumber", func() {
		if m.GetTop() == 1 {
			m.toNumbers(1)
		}
	})
	m.guard(m.G.Global, "tostring", func() { m.Replace(1, numberAsText(m.CheckAny(1))) })
	m.guard(m.GetGlobal("string").(*lua.LTable), "byte", func() {
		if m.GetTop() == 1 {
			m.Push(lua.LNumber(1))
		}
	})
	m.SetField(m.GetGlobal("math"), "huge", lua.LNumber(math.Inf(1)))
}

// toNumbers converts those of the given arguments that are numerals.
func (m *machine) toNumbers(args ...int) {
	for _, i := range args {
		if s, ok := m.Get(i).(lua.LString); ok && !strings.Contains(string(s), "_") {
			if f, err := strconv.ParseFloat(strings.TrimSpace(string(s)), 64); err == nil {
				m.Replace(i, lua.LNumber(f))
			}
		}
	}
}

// numberAsText formats a number with 14 digits, and returns any other value unchanged.
func numberAsText(v lua.LValue) lua.LValue {
	if n, ok := v.(lua.LNumber); ok {
		return lua.LString(strconv.FormatFloat(float64(n), 'g', 14, 64))
	}
	return v
}

// directive matches what follows a % in Lua's formats.
var directive = regexp.MustCompile(`^(%|[-+ #0]{0,5}\d{0,2}(\.\d{0,2})?[cdioxXeEfgGqs])`)

// checkFormat prepares the arguments of string.format. The library passes them to package fmt, which
// converts nothing and accepts far more.
func (m *machine) checkFormat() {
	format := m.CheckString(1)
	m.charge(len(format))
	for arg := 1; strings.Contains(format, "%"); {
		_, format, _ = strings.Cut(format, "%")
		d := directive.FindString(format)
		if d == "" {
			m.RaiseError("invalid option to 'format'")
		}
		switch format = format[len(d):]; d[len(d)-1] {
		case '%':
			m.charge(0)
		case 's', 'q':
			arg++
			m.charge(itemCost + len(m.CheckString(arg)))
			m.Replace(arg, numberAsText(m.Get(arg)))
		default:
			arg++
			m.charge(itemCost)
			m.Replace(arg, m.CheckNumber(arg))
		}
	}
}
