package script

import (
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	lua "github.com/yuin/gopher-lua"
)

// jsonLibrary is Redis' cjson, without its settings.
func (m *machine) jsonLibrary() *lua.LTable {
	t := m.library(functionsByName{
		"encode": func(l *lua.LState) int { return m.push(lua.LString(m.appendJSON(nil, l.CheckAny(1), maxNesting))) },
		"decode": func(l *lua.LState) int {
			const expansion = 12
			text := l.CheckString(1)
			m.charge(expansion * len(text))
			var v any
			if err := json.Unmarshal([]byte(text), &v); err != nil {
				l.RaiseError("%v", err)
			}
			return m.push(m.fromJSON(v))
		},
	})
	t.RawSetString("null", m.jsonNull)
	return t
}

func (m *machine) fromJSON(v any) lua.LValue {
	m.charge(itemCost)
	switch v := v.(type) {
	case bool:
		return lua.LBool(v)
	case float64:
		return lua.LNumber(v)
	case string:
		return lua.LString(v)
	case []any:
		t := m.CreateTable(len(v), 0)
		for _, item := range v {
			t.Append(m.fromJSON(item))
		}
		return t
	case map[string]any:
		m.charge(tableCost)
		t := m.CreateTable(0, len(v))
		for _, name := range slices.Sorted(maps.Keys(v)) {
			t.RawSetString(name, m.fromJSON(v[name]))
		}
		return t
	}
	return m.jsonNull
}

func (m *machine) appendJSON(dst []byte, v lua.LValue, depth int) []byte {
	m.charge(itemCost)
	switch v := v.(type) {
	case *lua.LNilType, *lua.LUserData:
		return append(dst, "null"...)
	case lua.LBool:
		return strconv.AppendBool(dst, bool(v))
	case lua.LString:
		return m.appendQuoted(dst, string(v))
	case lua.LNumber:
		if f := float64(v); !math.IsNaN(f) && !math.IsInf(f, 0) {
			return strconv.AppendFloat(dst, f, 'g', 14, 64)
		}
	case *lua.LTable:
		if depth == 0 {
			m.RaiseError("Cannot serialise, excessive nesting")
		}
		return m.appendTable(dst, v, depth-1)
	}
	m.RaiseError("Cannot serialise %s: type not supported", v.Type())
	return nil
}

// appendTable writes an array if t has only positive integers as keys, and otherwise an object.
func (m *machine) appendTable(dst []byte, t *lua.LTable, depth int) []byte {
	n, members := t.Len(), 0
	if other, _ := t.Next(lua.LNumber(n)); n > 0 && other == lua.LNil {
		dst = m.appendJSON(append(dst, '['), t.RawGetInt(1), depth)
		for i := 2; i <= n; i++ {
			dst = m.appendJSON(append(dst, ','), t.RawGetInt(i), depth)
		}
		return append(dst, ']')
	}
	dst = append(dst, '{')
	for key, v := t.Next(lua.LNil); key != lua.LNil; key, v = t.Next(key) {
		if !lua.LVCanConvToString(key) {
			m.RaiseError("Cannot serialise %s: table key must be a number or string", key.Type())
		}
		if members++; members > 1 {
			dst = append(dst, ',')
		}
		dst = m.appendJSON(append(m.appendQuoted(dst, key.String()), ':'), v, depth)
	}
	return append(dst, '}')
}

// appendQuoted escapes as cjson does, which keeps bytes that are not UTF-8.
func (m *machine) appendQuoted(dst []byte, s string) []byte {
	m.charge(len(s))
	dst = append(dst, '"')
	for _, c := range []byte(s) {
		switch i := strings.IndexByte("\"\\/\b\f\n\r\t", c); {
		case i >= 0:
			dst = append(dst, '\\', `"\/bfnrt`[i])
		case c < ' ' || c == 0x7f:
			m.charge(len(`\u0000`))
			dst = fmt.Appendf(dst, `\u%04x`, c)
		default:
			dst = append(dst, c)
		}
	}
	return append(dst, '"')
}
