package script

import (
	"strconv"
	"strings"

	lua "github.com/yuin/gopher-lua"

	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// maxNesting bounds the depth of a table that becomes a reply or JSON.
const maxNesting = codec.MaxReplyDepth - 2

func (m *machine) redisLibrary() *lua.LTable {
	t := m.library(functionsByName{
		"call":               m.call,
		"pcall":              func(*lua.LState) int { return m.push(m.fromReply(m.command())) },
		"error_reply":        m.errorTable,
		"status_reply":       func(l *lua.LState) int { return m.push(m.wrap("ok", l.CheckString(1))) },
		"sha1hex":            func(l *lua.LState) int { return m.push(lua.LString(sha1Hex([]byte(l.ToString(1))))) },
		"replicate_commands": func(*lua.LState) int { return m.push(lua.LTrue) }, // effects are always replicated
		"log":                func(*lua.LState) int { return 0 },                 // clients may not write to the node's log
	})
	for level, name := range []string{"LOG_DEBUG", "LOG_VERBOSE", "LOG_NOTICE", "LOG_WARNING"} {
		t.RawSetString(name, lua.LNumber(level))
	}
	return t
}

func (m *machine) call(l *lua.LState) int {
	reply := m.command()
	v := m.fromReply(reply)
	if reply.Kind == codec.ReplyError {
		l.Error(v, 0)
	}
	return m.push(v)
}

// command runs the command on the stack.
func (m *machine) command() codec.Reply {
	step := make(codec.Step, m.GetTop())
	if len(step) == 0 {
		return errorReply("ERR Please specify at least one argument for this redis lib call")
	}
	for i := range step {
		switch v := m.Get(i + 1).(type) {
		case lua.LString:
			step[i] = []byte(v)
		case lua.LNumber:
			step[i] = strconv.AppendFloat(nil, float64(v), 'g', 17, 64)
		default:
			return errorReply("ERR Lua redis lib command arguments must be strings or integers")
		}
		m.charge(itemCost + len(step[i]))
	}
	reply, err := m.caller(step)
	if err != nil {
		m.abort(err)
	}
	return reply
}

// errorTable is redis.error_reply. The first word of its argument is the error's code.
func (m *machine) errorTable(l *lua.LState) int {
	text := strings.TrimPrefix(l.CheckString(1), "-")
	if !strings.Contains(text, " ") {
		text = "ERR " + text
	}
	return m.push(m.wrap("err", text))
}

func errorReply(text string) codec.Reply {
	return codec.Reply{Kind: codec.ReplyError, Bytes: []byte(text)}
}

// wrap returns the table {name = text}.
func (m *machine) wrap(name, text string) *lua.LTable {
	m.charge(tableCost + len(text))
	t := m.CreateTable(0, 1)
	t.RawSetString(name, lua.LString(text))
	return t
}

// member undoes wrap.
func member(v lua.LValue, name string) (string, bool) {
	t, ok := v.(*lua.LTable)
	if !ok {
		return "", false
	}
	text, ok := t.RawGetString(name).(lua.LString)
	return string(text), ok
}

// fromReply converts by Redis' rules for RESP2.
func (m *machine) fromReply(r codec.Reply) lua.LValue {
	m.charge(itemCost + len(r.Bytes))
	switch r.Kind {
	case codec.ReplyNull:
		return lua.LFalse
	case codec.ReplyInt:
		return lua.LNumber(r.Int)
	case codec.ReplyBulk:
		return lua.LString(r.Bytes)
	case codec.ReplyStatus:
		return m.wrap("ok", string(r.Bytes))
	case codec.ReplyError:
		return m.wrap("err", string(r.Bytes))
	}
	t := m.CreateTable(len(r.Items), 0)
	for _, item := range r.Items {
		t.Append(m.fromReply(item))
	}
	return t
}

// toReply converts a script's result. Numbers are truncated, and an array ends at its first nil.
func (m *machine) toReply(v lua.LValue, depth int) codec.Reply {
	text := func(kind codec.ReplyKind, s string) codec.Reply {
		m.charge(len(s))
		return codec.Reply{Kind: kind, Bytes: []byte(s)}
	}
	m.charge(itemCost)
	if s, ok := member(v, "err"); ok {
		return text(codec.ReplyError, s)
	}
	if s, ok := member(v, "ok"); ok {
		return text(codec.ReplyStatus, s)
	}
	switch v := v.(type) {
	case lua.LString:
		return text(codec.ReplyBulk, string(v))
	case lua.LNumber:
		return codec.Reply{Kind: codec.ReplyInt, Int: int64(v)}
	case lua.LBool:
		if v {
			return codec.Reply{Kind: codec.ReplyInt, Int: 1}
		}
	case *lua.LTable:
		if depth == 0 {
			return errorReply("ERR reached lua stack limit")
		}
		list := codec.Reply{Kind: codec.ReplyArray}
		for i := 1; v.RawGetInt(i) != lua.LNil; i++ {
			list.Items = append(list.Items, m.toReply(v.RawGetInt(i), depth-1))
		}
		return list
	}
	return codec.Reply{}
}
