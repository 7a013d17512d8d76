package script

import (
	"errors"
	"slices"
	"strings"

	"github.com/ringcore/ringcore/vnodes/kv/codec"
	"github.com/ringcore/ringcore/vnodes/kv/internal/lua"
)

func redisLibrary() []lua.Member {
	return []lua.Member{
		lua.Def("call", redisCall),
		lua.Def("pcall", redisPCall),
		lua.Def("log", redisLog),
		lua.Def("setresp", redisSetRESP),
		lua.Def("LOG_DEBUG", 0.0),
		lua.Def("LOG_VERBOSE", 1.0),
		lua.Def("LOG_NOTICE", 2.0),
		lua.Def("LOG_WARNING", 3.0),
		lua.Def("sha1hex", redisSHA1),
		lua.Def("REDIS_VERSION_NUM", float64(0x070000)),
		lua.Def("REDIS_VERSION", "7.0.0"),
		lua.Def("error_reply", redisErrorReply),
		lua.Def("status_reply", redisStatusReply),
		lua.Def("set_repl", redisSetRepl),
		lua.Def("REPL_NONE", 0.0),
		lua.Def("REPL_AOF", 1.0),
		lua.Def("REPL_SLAVE", 2.0),
		lua.Def("REPL_REPLICA", 2.0),
		lua.Def("REPL_ALL", 3.0),
		lua.Def("acl_check_cmd", lua.Unavailable("redis.acl_check_cmd")),
		lua.Def("breakpoint", func(lua.Call) []lua.Value { return lua.Values(false) }), // as without a debugger
		lua.Def("debug", func(lua.Call) []lua.Value { return nil }),
		lua.Def("replicate_commands", func(lua.Call) []lua.Value { return lua.Values(true) }), // effects are always replicated
	}
}

func redisCall(c lua.Call) []lua.Value {
	v, ok := invocationOf(c).command(c.Args)
	if !ok {
		c.Throw(v)
	}
	return lua.Values(v)
}

func redisPCall(c lua.Call) []lua.Value {
	v, _ := invocationOf(c).command(c.Args)
	return lua.Values(v)
}

// command runs a command, and returns its reply or its error.
func (m *invocation) command(args []lua.Value) (v lua.Value, ok bool) {
	if len(args) == 0 {
		return m.wrap("err", "ERR Please specify at least one argument for this redis lib call"), false
	}
	step := make(codec.Step, len(args))
	for i, arg := range args {
		text, ok := arg.(string)
		if n, isNumber := arg.(float64); isNumber {
			text = lua.FormatNumber(n, exactDigits)
		} else if !ok {
			return m.wrap("err", "ERR Lua redis lib command arguments must be strings or integers"), false
		}
		m.Charge(itemSize + len(text))
		step[i] = []byte(text)
	}
	reply, err := m.caller(step)
	if err != nil {
		m.Abort(err)
	}
	if m.resp3 {
		reply = InRESP3(step, reply)
	}
	return m.fromReply(reply), reply.Kind != codec.ReplyError
}

// require raises an error as the functions of the library redis do: a table, and without a position.
func require(c lua.Call, ok bool, problem string) {
	if !ok {
		c.Throw(invocationOf(c).wrap("err", "ERR "+problem))
	}
}

// redisLog only checks its arguments: clients may not write to the node's log.
func redisLog(c lua.Call) []lua.Value {
	require(c, len(c.Args) >= 2, "redis.log() requires two arguments or more.")
	level, ok := lua.ToNumber(c.Args[0])
	require(c, ok, "First argument must be a number (log level).")
	require(c, level > -1 && level < 4, "Invalid debug level.")
	return nil
}

func redisSetRESP(c lua.Call) []lua.Value {
	require(c, len(c.Args) == 1, "redis.setresp() requires one argument.")
	version, _ := lua.ToNumber(c.Args[0])
	require(c, version >= 2 && version < 4, "RESP version must be 2 or 3.")
	invocationOf(c).resp3 = version >= 3
	return nil
}

// redisSetRepl only checks its argument: every write is replicated.
func redisSetRepl(c lua.Call) []lua.Value {
	require(c, len(c.Args) == 1, "redis.set_repl() requires two arguments.")
	flags, _ := lua.ToNumber(c.Args[0])
	require(c, flags > -1 && flags < 4, "Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.")
	return nil
}

func redisSHA1(c lua.Call) []lua.Value {
	require(c, len(c.Args) == 1, "wrong number of arguments")
	text, _ := lua.ToString(c.Args[0])
	c.Charge(itemSize)
	return lua.Values(sha1Hex([]byte(text)))
}

const errReplyArgument = "ERR wrong number or type of arguments"

// redisErrorReply takes the first word of its argument as the error's code.
func redisErrorReply(c lua.Call) []lua.Value {
	text, ok := c.Arg(1).(string)
	if !ok || len(c.Args) > 1 {
		text = errReplyArgument
	}
	return lua.Values(invocationOf(c).errorTable(strings.TrimPrefix(text, "-")))
}

func redisStatusReply(c lua.Call) []lua.Value {
	text, ok := c.Arg(1).(string)
	if !ok || len(c.Args) > 1 {
		return lua.Values(invocationOf(c).errorTable(errReplyArgument))
	}
	return lua.Values(invocationOf(c).wrap("ok", text))
}

const (
	// maxNesting bounds the depth of a table that becomes a reply.
	maxNesting = codec.MaxReplyDepth - 2

	// exactDigits is how many digits tell any two numbers apart.
	exactDigits = 17
)

var errNesting = errors.New("ERR reached lua stack limit")

var lineBreaks = strings.NewReplacer("\r", " ", "\n", " ")

// oneLine makes s fit for a status or an error.
func oneLine(s string) string { return lineBreaks.Replace(lua.CString(s)) }

func errorReply(text string) codec.Reply {
	return codec.Reply{Kind: codec.ReplyError, Bytes: []byte(text)}
}

// wrap returns the table {name = v}.
func (m *invocation) wrap(name string, v lua.Value) *lua.Table {
	t := m.NewTable(0, 0)
	m.Set(t, name, v)
	return t
}

// errorTable returns {err = text}. A text of one word gets the code ERR.
func (m *invocation) errorTable(text string) *lua.Table {
	code, message, ok := strings.Cut(lua.CString(text), " ")
	if !ok {
		message = code
		code = "ERR"
	}
	m.Charge(len(text))
	return m.wrap("err", code+" "+strings.Trim(message, "\r\n"))
}

// InRESP3 returns the reply to step in the shape that it has in RESP3.
func InRESP3(step codec.Step, r codec.Reply) codec.Reply {
	if len(step) < 4 || r.Kind != codec.ReplyArray || !strings.EqualFold(string(step[0]), "hrandfield") {
		return r
	}
	pairs := codec.Reply{Kind: codec.ReplyArray}
	for pair := range slices.Chunk(r.Items, 2) { // WITHVALUES
		pairs.Items = append(pairs.Items, codec.Reply{Kind: codec.ReplyArray, Items: pair})
	}
	return pairs
}

// fromReply converts the reply to a command.
func (m *invocation) fromReply(r codec.Reply) lua.Value {
	m.Charge(len(r.Bytes))
	switch r.Kind {
	case codec.ReplyNull:
		if m.resp3 {
			return nil
		}
		return false
	case codec.ReplyInt:
		return float64(r.Int)
	case codec.ReplyBulk:
		return string(r.Bytes)
	case codec.ReplyStatus:
		return m.wrap("ok", string(r.Bytes))
	case codec.ReplyError:
		t := m.errorTable(oneLine(string(r.Bytes)))
		m.Set(t, "ignore_error_stats_update", true)
		return t
	}
	t := m.NewTable(0, 0)
	if r.Kind == codec.ReplyMap && m.resp3 {
		for i := 0; i < len(r.Items); i += 2 {
			m.Set(t, m.fromReply(r.Items[i]), m.fromReply(r.Items[i+1]))
		}
		return m.wrap("map", t)
	}
	for i, item := range r.Items {
		m.SetAt(t, i+1, m.fromReply(item))
	}
	return t
}

func (m *invocation) text(kind codec.ReplyKind, s string) codec.Reply {
	m.Charge(len(s))
	return codec.Reply{Kind: kind, Bytes: []byte(s)}
}

// toReply converts a script's result. Numbers are truncated.
func (m *invocation) toReply(v lua.Value, depth int) codec.Reply {
	m.Charge(itemSize)
	switch v := v.(type) {
	case string:
		return m.text(codec.ReplyBulk, v)
	case float64:
		return codec.Reply{Kind: codec.ReplyInt, Int: lua.Int64(v)}
	case bool:
		switch {
		case m.resp3 && v:
			return codec.Reply{Kind: codec.ReplyBool, Int: 1}
		case m.resp3:
			return codec.Reply{Kind: codec.ReplyBool}
		case v:
			return codec.Reply{Kind: codec.ReplyInt, Int: 1}
		}
	case *lua.Table:
		if r, ok := m.scalar(v); ok {
			return r
		}
		if depth == 0 {
			m.Abort(errNesting)
		}
		return m.aggregate(v, depth-1)
	}
	return codec.Reply{}
}

// scalar converts a table that stands for a single value, such as {ok = 'OK'}.
func (m *invocation) scalar(t *lua.Table) (codec.Reply, bool) {
	if s, ok := t.Get("err").(string); ok {
		return m.text(codec.ReplyError, oneLine(strings.TrimRight(lua.CString(s), "\r\n"))), true
	}
	if s, ok := t.Get("ok").(string); ok {
		return m.text(codec.ReplyStatus, oneLine(s)), true
	}
	if n, ok := t.Get("double").(float64); ok {
		return m.text(codec.ReplyDouble, lua.FormatNumber(n, exactDigits)), true
	}
	if s, ok := t.Get("big_number").(string); ok {
		return m.text(codec.ReplyBigNumber, lineBreaks.Replace(s)), true
	}
	if verbatim, ok := t.Get("verbatim_string").(*lua.Table); ok {
		format, hasFormat := verbatim.Get("format").(string)
		if s, ok := verbatim.Get("string").(string); ok && hasFormat {
			return m.text(codec.ReplyVerbatim, (lua.CString(format) + "   ")[:3]+":"+s), true
		}
	}
	return codec.Reply{}, false
}

// aggregate converts {map = …}, {set = …} or an array, which ends at its first nil.
func (m *invocation) aggregate(t *lua.Table, depth int) (r codec.Reply) {
	add := func(v lua.Value) { r.Items = append(r.Items, m.toReply(v, depth)) }
	if members, ok := t.Get("map").(*lua.Table); ok {
		r.Kind = codec.ReplyMap
		for key, v := range m.Pairs(members) {
			add(key)
			add(v)
		}
	} else if members, ok := t.Get("set").(*lua.Table); ok {
		r.Kind = codec.ReplySet
		for key := range m.Pairs(members) {
			add(key)
		}
	} else {
		r.Kind = codec.ReplyArray
		for i := 1; t.At(i) != nil; i++ {
			add(t.At(i))
		}
	}
	return r
}
