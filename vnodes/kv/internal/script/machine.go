package script

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	lua "github.com/yuin/gopher-lua"

	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// Caller runs a command for a script. An error ends the script, which cannot catch it.
type Caller func(codec.Step) (codec.Reply, error)

// machine is an interpreter that is used for one script after another. Each gets its own globals and
// its own copies of the libraries, so it leaves nothing behind.
type machine struct {
	*lua.LState
	builtins    map[string]lua.LValue
	globalsMeta *lua.LTable
	onError     *lua.LFunction
	jsonNull    *lua.LUserData
	invocation
}

// invocation is the state of the running script.
type invocation struct {
	budget *Budget
	caller Caller
	stop   context.CancelCauseFunc
	line   int // of the last error
}

var machines = sync.Pool{New: func() any { return newMachine() }}

// Run runs s. A Lua error is an error reply. A returned error is that of caller or of a limit.
func (s *Script) Run(b *Budget, keys, args [][]byte, caller Caller) (reply codec.Reply, err error) {
	if b.deadline.IsZero() {
		b.deadline = time.Now().Add(MaxTime)
	}
	ctx, stop := context.WithCancelCause(context.Background())
	defer stop(nil)
	ctx, cancel := context.WithDeadlineCause(ctx, b.deadline, errTime)
	defer cancel()

	m := machines.Get().(*machine)
	m.invocation = invocation{budget: b, caller: caller, stop: stop}
	m.SetContext(ctx)
	m.Push(m.NewFunction(func(l *lua.LState) int {
		main := l.NewFunctionFromProto(s.proto)
		main.Env = m.globals(keys, args)
		l.Push(main)
		l.Call(0, 1)
		reply = m.toReply(l.Get(-1), maxNesting)
		return 0
	}))
	thrown, failed := errors.AsType[*lua.ApiError](m.PCall(0, 0, m.onError))
	switch {
	case !failed:
		m.invocation = invocation{}
		machines.Put(m)
		return reply, nil
	case ctx.Err() != nil:
		return codec.Reply{}, context.Cause(ctx)
	}
	text, ok := member(thrown.Object, "err")
	if !ok {
		text = "ERR " + thrown.Object.String()
	}
	return errorReply(fmt.Sprintf("%s script: %s, on @%s:%d.", text, s.SHA, chunkName, m.line)), nil
}

// abort ends the script. pcall does not help, because the next instruction fails too.
func (m *machine) abort(err error) {
	m.stop(err)
	m.RaiseError("%v", err)
}

// push returns values from a Go function to Lua.
func (m *machine) push(values ...lua.LValue) int {
	for _, v := range values {
		m.Push(v)
	}
	return len(values)
}

func (m *machine) globals(keys, args [][]byte) *lua.LTable {
	list := func(items [][]byte) *lua.LTable {
		t := m.CreateTable(len(items), 0)
		for _, item := range items {
			t.Append(lua.LString(item))
		}
		return t
	}
	g := m.CreateTable(0, 8)
	g.RawSetString("KEYS", list(keys))
	g.RawSetString("ARGV", list(args))
	g.RawSetString("_G", g)
	g.Metatable = m.globalsMeta
	return g
}

// global is the __index of the globals. It copies a builtin at its first use.
func (m *machine) global(l *lua.LState) int {
	name := l.CheckString(2)
	v := m.builtins[name]
	switch library := v.(type) {
	case nil:
		l.RaiseError("Script attempted to access nonexistent global variable '%s'", name)
	case *lua.LTable:
		own := l.CreateTable(0, 16)
		library.ForEach(own.RawSet)
		v = own
	}
	l.CheckTable(1).RawSetString(name, v)
	return m.push(v)
}

// noteLine is the error handler. It finds the innermost line of the script.
func (m *machine) noteLine(l *lua.LState) int {
	for level := range callDepth {
		frame, ok := l.GetStack(level)
		if !ok {
			break
		}
		if _, err := l.GetInfo("l", frame, lua.LNil); err == nil && frame.CurrentLine > 0 {
			m.line = frame.CurrentLine
			break
		}
	}
	return 1
}
