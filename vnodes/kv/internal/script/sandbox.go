package script

import (
	"errors"
	"strings"

	lua "github.com/yuin/gopher-lua"
)

// allowed are the standard globals that scripts see. None of them reaches files, the process, the
// compiler or the interpreter's own globals.
const allowed = "_VERSION assert error getmetatable ipairs math next pairs pcall rawequal rawget rawset " +
	"select setmetatable string table tonumber tostring type unpack xpcall"

const callDepth = 200

type functionsByName = map[string]lua.LGFunction

func newMachine() *machine {
	m := &machine{LState: lua.NewState(lua.Options{
		SkipOpenLibs: true, CallStackSize: callDepth, RegistrySize: 256, RegistryGrowStep: 1 << 10, RegistryMaxSize: 32 << 10,
	})}
	for _, open := range []lua.LGFunction{lua.OpenBase, lua.OpenTable, lua.OpenString, lua.OpenMath} {
		m.Push(m.NewFunction(open))
		m.Call(0, 0)
	}
	m.restrictBase(m.G.Global)
	m.restrictTable(m.GetGlobal("table").(*lua.LTable))
	m.restrictString(m.GetGlobal("string").(*lua.LTable))
	m.conform()
	m.onError, m.jsonNull = m.NewFunction(m.noteLine), m.NewUserData()
	m.globalsMeta = m.hiddenMetatable(functionsByName{"__index": m.global, "__newindex": func(l *lua.LState) int {
		l.RaiseError("Attempt to modify a readonly table")
		return 0
	}})
	m.builtins = map[string]lua.LValue{
		"redis": m.redisLibrary(), "cjson": m.jsonLibrary(),
		valueHook: m.NewFunction(m.valueHook), numberHook: m.NewFunction(m.numberHook),
		textHook: m.NewFunction(m.textHook), assignHook: m.NewFunction(m.assignHook),
	}
	for name := range strings.FieldsSeq(allowed) {
		m.builtins[name] = m.GetGlobal(name)
	}
	return m
}

func (m *machine) library(functions functionsByName) *lua.LTable {
	return m.SetFuncs(m.NewTable(), functions)
}

// hiddenMetatable returns a metatable that scripts can neither get nor replace.
func (m *machine) hiddenMetatable(functions functionsByName) *lua.LTable {
	t := m.library(functions)
	t.RawSetString("__metatable", lua.LFalse)
	return t
}

// guard makes a library's function call check first.
func (m *machine) guard(library *lua.LTable, name string, check func()) {
	plain := library.RawGetString(name).(*lua.LFunction).GFunction
	library.RawSetString(name, m.NewFunction(func(l *lua.LState) int {
		check()
		return plain(l)
	}))
}

func (m *machine) restrictBase(base *lua.LTable) {
	m.guard(base, "setmetatable", func() { m.CheckTable(1) }) // other types share theirs with later scripts
	m.guard(base, "rawset", func() {
		if m.CheckTable(1).Metatable == m.globalsMeta {
			m.RaiseError("Attempt to modify a readonly table")
		}
		m.chargeKey(m.Get(2), m.CheckTable(1).Len())
	})
	m.SetFuncs(base, functionsByName{"pcall": m.pcall})
}

// pcall returns the error of a command as a string, as that of Redis does.
func (m *machine) pcall(l *lua.LState) int {
	l.CheckAny(1)
	thrown, failed := errors.AsType[*lua.ApiError](l.PCall(l.GetTop()-1, lua.MultRet, m.onError))
	if !failed {
		l.Insert(lua.LTrue, 1)
		return l.GetTop()
	}
	m.charge(len(lua.LVAsString(thrown.Object)))
	if text, ok := member(thrown.Object, "err"); ok {
		return m.push(lua.LFalse, lua.LString(text))
	}
	return m.push(lua.LFalse, thrown.Object)
}

func (m *machine) restrictTable(table *lua.LTable) {
	m.guard(table, "insert", func() {
		if m.charge(itemCost); m.GetTop() > 2 {
			m.chargeKey(lua.LNumber(m.CheckInt(2)), m.CheckTable(1).Len())
		}
	})
	less := m.NewFunction(func(l *lua.LState) int {
		m.charge(0)
		return m.push(lua.LBool(l.LessThan(l.Get(1), l.Get(2))))
	})
	m.guard(table, "sort", func() {
		if m.GetTop() == 1 {
			m.Push(less)
		}
	})
	m.SetFuncs(table, functionsByName{"concat": m.concat})
}

func (m *machine) concat(l *lua.LState) int {
	t, separator := l.CheckTable(1), l.OptString(2, "")
	var parts []string
	for i, last := l.OptInt(3, 1), l.OptInt(4, t.Len()); i <= last; i++ {
		v := t.RawGetInt(i)
		if !lua.LVCanConvToString(v) {
			l.RaiseError("invalid value (%s) at index %d in table for 'concat'", v.Type(), i)
		}
		parts = append(parts, numberAsText(v).String())
		m.charge(len(separator) + len(parts[len(parts)-1]))
	}
	return m.push(lua.LString(strings.Join(parts, separator)))
}

func (m *machine) restrictString(str *lua.LTable) {
	str.RawSetString("__index", lua.LNil)
	meta := m.hiddenMetatable(nil)
	meta.RawSetString("__index", str)
	m.SetMetatable(lua.LString(""), meta)

	m.guard(str, "rep", func() {
		m.charge(int(min(float64(len(m.CheckString(1)))*float64(max(m.CheckInt(2), 0)), MaxMemory+1)))
	})
	m.guard(str, "format", m.checkFormat)
	m.guard(str, "reverse", func() { m.charge(len(m.CheckString(1))) })
	m.SetFuncs(str, functionsByName{
		"find": m.find, "match": m.match, "gmatch": m.gmatch, "gfind": m.gmatch, "gsub": m.gsub,
		"lower": m.changeCase('A', 'a'), "upper": m.changeCase('a', 'A'),
	})
}

// changeCase maps the ASCII letters only. The library's functions would damage binary values.
func (m *machine) changeCase(from, to byte) lua.LGFunction {
	return func(l *lua.LState) int {
		b := []byte(l.CheckString(1))
		m.charge(len(b))
		for i, c := range b {
			if c-from <= 'z'-'a' {
				b[i] = c - from + to
			}
		}
		return m.push(lua.LString(b))
	}
}
