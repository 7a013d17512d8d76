package lua

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	glua "github.com/yuin/gopher-lua"
)

// MaxValues is how many arguments and results a function of a library may have together, as in Lua 5.1.
const MaxValues = 8000

// Estimated sizes in bytes.
const (
	itemSize     = 32  // of a place in a table's array
	memberSize   = 128 // of any other key, without its node
	nodeSize     = 32
	tableSize    = 320
	functionSize = 64
	upvalueSize  = 56
)

// The errors of the limits. A script cannot catch them.
var (
	ErrMemory = errors.New("out of memory")
	ErrTime   = errors.New("out of time")
)

// Error is a Lua error.
type Error struct {
	Value Value
	Line  int // where the script was
}

func (e *Error) Error() string { return Describe(e.Value) }

// Refusal is the error for something that works in Redis and not here. A script cannot catch it,
// because it would then go on to compute another value.
type Refusal string

func (r Refusal) Error() string { return string(r) }

// abort carries an error that pcall does not catch.
type abort struct{ err error }

// Machine runs one script after another. All that they share is read-only.
type Machine struct {
	Host   any // state of the embedder's libraries
	Memory int // bytes that the script may still allocate

	base       *glua.LState // creates values and threads, and runs nothing
	env        *glua.LTable // has the hooks, and delegates to globals
	globals    *Table
	stringMeta *Table
	null       *glua.LUserData
	hooks      map[*Function]bool
	libraries  map[*glua.LTable]*Table
	stack

	ctx    context.Context // of the running script
	chunk  *Chunk
	tables map[*glua.LTable]*Table
	random uint64
}

// NewMachine returns a machine with the standard library and more globals. A script that reads any
// other global calls missing with the globals and the name.
func NewMachine(more func(*Machine) []Member, missing Native) *Machine {
	m := &Machine{
		Memory: math.MaxInt, ctx: context.Background(), base: glua.NewState(glua.Options{SkipOpenLibs: true, CallStackSize: 1, RegistrySize: 128}),
		hooks: map[*Function]bool{}, tables: map[*glua.LTable]*Table{},
	}
	m.env = m.base.NewTable()
	m.null = m.base.NewUserData()
	m.stringMeta = m.Library(1, []Member{{"__index", m.stringLibrary()}})
	m.globals = m.Library(0, append(m.baseLibrary(), more(m)...))
	m.globals.setMetatable(m.Library(0, []Member{{"__index", missing}}))
	m.SetGlobal("_G", m.globals)
	m.env.Metatable = m.Library(0, []Member{{"__index", m.globals}}).raw
	m.installHooks()
	m.libraries = m.tables
	m.tables = nil
	return m
}

// SetGlobal sets a global, which scripts cannot do.
func (m *Machine) SetGlobal(name string, v Value) {
	m.globals.raw.RawSetString(name, m.raw(v))
	m.env.RawSetString(name, m.raw(v))
}

// Run calls body with the main function of c. Only there may the methods of m and its tables be used.
// It returns an *[Error], a [Refusal], the error of a limit, or that given to [Machine.Abort].
func (m *Machine) Run(c *Chunk, deadline time.Time, body func(main *Function)) (err error) {
	ctx, cancel := context.WithDeadline(context.Background(), deadline)
	m.ctx = ctx
	m.chunk = c
	m.tables = map[*glua.LTable]*Table{}
	m.random = rand.Uint64()
	defer func() {
		switch thrown := recover().(type) {
		case nil:
		case abort:
			err = thrown.err
		default: // no script may end the process
			err = fmt.Errorf("the Lua interpreter failed: %v", thrown)
		}
		cancel()
		m.chunk = nil
		m.tables = nil
	}()
	main := m.base.NewFunctionFromProto(c.proto)
	main.Env = m.env
	if failure := m.protect(func() { body(main) }); failure != nil {
		return failure
	}
	return nil
}

// tick precedes every step of a library that repeats. The interpreter checks the time by itself.
func (m *Machine) tick() {
	if m.ctx.Err() != nil {
		m.Abort(ErrTime)
	}
}

// Charge accounts for n bytes before they are allocated. It ends a script that is over a limit.
func (m *Machine) Charge(n int) {
	m.tick()
	if n > m.Memory {
		m.Abort(ErrMemory)
	}
	m.Memory -= n
}

// hold charges for n bytes until release is called.
func (m *Machine) hold(n int) (release func()) {
	m.Charge(n)
	return func() { m.Memory += n }
}

// Abort ends the script with err.
func (m *Machine) Abort(err error) { panic(abort{err}) }

// Refuse ends the script with a [Refusal].
func (m *Machine) Refuse(why string) { m.Abort(Refusal(position(m.line()) + why)) }

// Throw raises a Lua error.
func (m *Machine) Throw(v Value) { panic(&Error{v, m.line()}) }

// raise throws a message with the position of the call that is level calls up.
func (m *Machine) raise(level int, message string) {
	m.Charge(len(message))
	m.Throw(m.where(level) + message)
}

// fail raises the error of an operation of the language.
func (m *Machine) fail(format string, args ...any) { m.raise(0, fmt.Sprintf(format, args...)) }

const (
	maxNested = 199 // calls in progress that libraries and hooks have made, as in Lua 5.1

	// The first threads have as many frames as Lua 5.1. The others are smaller, and are charged for.
	largeThreads                = 4
	largeFrames, largeRegisters = 20000, 512 << 10
	smallFrames, smallRegisters = 1000, 24 << 10
	smallThreadSize             = 100*smallFrames + 16*smallRegisters
)

// stack has a thread of the interpreter for each protected call. After an error gopher-lua closes either
// all upvalues of a thread or none, and only those of the calls that have failed are to be closed.
type stack struct {
	threads []*glua.LState // the first active are in use
	active  int
	thread  *glua.LState // the innermost
	nested  int
}

func (m *Machine) newThread() *glua.LState {
	frames, registers := largeFrames, largeRegisters
	if m.active >= largeThreads {
		frames, registers = smallFrames, smallRegisters
	}
	m.base.Options = glua.Options{
		CallStackSize: frames, MinimizeStackMemory: true, RegistrySize: 256, RegistryMaxSize: registers, RegistryGrowStep: registers / 32,
	}
	l, _ := m.base.NewThread()
	return l
}

// protect runs body with a thread of its own, and catches a Lua error.
func (m *Machine) protect(body func()) (failure *Error) {
	if m.active >= largeThreads {
		defer m.hold(smallThreadSize)()
	}
	if m.active == len(m.threads) {
		m.threads = append(m.threads, m.newThread())
	}
	outer := m.thread
	nested := m.nested
	l := m.threads[m.active]
	m.thread = l
	m.active++
	var thrown any
	l.SetContext(m.ctx)
	l.Push(l.NewFunction(func(*glua.LState) int {
		thrown = m.guard(l, body)
		if thrown != nil {
			panic(&glua.ApiError{StackTrace: "none"}) // else PCall writes one, in quadratic time
		}
		return 0
	}))
	_ = l.PCall(0, 0, nil) // it only empties the stack
	m.thread = outer
	m.nested = nested
	m.active--
	failure, ok := thrown.(*Error)
	if !ok && thrown != nil {
		panic(thrown)
	}
	return failure
}

// guard runs body at the bottom of l. After a panic, it closes the upvalues of l.
func (m *Machine) guard(l *glua.LState, body func()) (thrown any) {
	l.Panic = func(*glua.LState) { m.translate(l.Get(-1).String()) }
	thrown = catch(body)
	if thrown == "lua callstack overflow" {
		thrown = catch(func() { m.overflow(m.active <= largeThreads) })
	}
	if thrown != nil {
		l.Panic = func(*glua.LState) {}
		l.Error(glua.LString(""), 0)
	}
	return thrown
}

func catch(body func()) (thrown any) {
	defer func() { thrown = recover() }()
	body()
	return nil
}

func (m *Machine) overflow(alsoInRedis bool) {
	if !alsoInRedis {
		m.Refuse("stack overflow")
	}
	m.fail("stack overflow")
}

// translate raises an error of the interpreter in the words of Lua 5.1.
func (m *Machine) translate(message string) {
	m.tick()
	_, message, _ = strings.Cut(message, " ") // after its position
	var types []string
	if rest, ok := strings.CutPrefix(message, "attempt to compare "); ok {
		types = strings.Split(rest, " with ")
	}
	switch {
	case types != nil && types[0] == types[1]:
		m.fail("attempt to compare two %s values", types[0])
	case types != nil:
		m.fail("%s", message)
	case message == "attempt to call a non-function object": // the other types have a __call
		m.callError(m.env, m.siteAt(0))
	case message == "too many recursions in gettable":
		m.fail("loop in gettable")
	case message == "registry overflow":
		m.overflow(false)
	}
	m.Refuse(message)
}

// Call calls fn.
func (m *Machine) Call(fn Value, args ...Value) []Value {
	m.nested++
	if m.nested > maxNested {
		m.fail("C stack overflow")
	}
	l := m.thread
	top := m.thread.GetTop()
	l.Call(m.push(fn)+m.push(args...)-1, glua.MultRet)
	results := m.valuesAbove(top)
	l.SetTop(top)
	m.nested--
	return results
}

// Try is Call, but catches a Lua error.
func (m *Machine) Try(fn Value, args ...Value) (results []Value, failure *Error) {
	failure = m.protect(func() { results = m.Call(fn, args...) })
	return results, failure
}

func (m *Machine) push(values ...Value) int {
	for _, v := range values {
		m.thread.Push(m.raw(v))
	}
	return len(values)
}

func (m *Machine) valuesAbove(top int) []Value {
	values := make([]Value, m.thread.GetTop()-top)
	for i := range values {
		values[i] = m.export(m.thread.Get(top + i + 1))
	}
	return values
}

// frame returns the function that is level calls up in a thread, and its site if it is a Lua function.
// For a call that a tail call has replaced, the interpreter returns the bottom of the thread.
func (m *Machine) frame(l *glua.LState, level int) (fn *Function, s *site) {
	frame, ok := l.GetStack(level)
	if !ok {
		return nil, nil
	}
	v, _ := l.GetInfo("fl", frame, glua.LNil) // it fails only for other options
	fn = v.(*Function)
	if !fn.IsG {
		s = m.chunk.sites[min(frame.CurrentLine, len(m.chunk.sites)-1)]
	}
	return fn, s
}

// siteAt returns the site that is level calls up, counting hooks; an empty one if that is in a library.
func (m *Machine) siteAt(level int) *site {
	if _, s := m.frame(m.thread, level); s != nil {
		return s
	}
	return &site{}
}

// levels returns the sites of the calls in progress from the innermost on, and nil for those of libraries.
func (m *Machine) levels() iter.Seq[*site] {
	return func(yield func(*site) bool) {
		first := 0
		for _, l := range slices.Backward(m.threads[:m.active]) {
			for level := first; ; level++ {
				m.tick()
				fn, s := m.frame(l, level)
				if fn == nil {
					break
				}
				if !m.hooks[fn] && !yield(s) {
					return
				}
			}
			first = 1 // the bottom of the inner thread has stood for pcall
		}
	}
}

// where returns the prefix for an error at a level, or "" if no Lua function is there.
func (m *Machine) where(level int) string {
	for s := range m.levels() {
		if level == 0 && s != nil {
			return position(s.line)
		}
		level--
		if level < 0 {
			break
		}
	}
	return ""
}

// line returns the line of the innermost Lua function.
func (m *Machine) line() int {
	for s := range m.levels() {
		if s != nil {
			return s.line
		}
	}
	return 1
}
