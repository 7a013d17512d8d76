package script

import (
	"bytes"
	"crypto/sha1"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
	"github.com/ringcore/ringcore/vnodes/kv/internal/lua"
)

const (
	// MaxSource is the length of the longest script. It bounds the time and memory of compiling, which are linear.
	MaxSource = 256 << 10

	cacheBytes = 16 << 20
)

// Script is a compiled script. It is safe for concurrent use.
type Script struct {
	SHA      string // SHA-1 of Source, in hexadecimal
	Source   []byte
	Declared bool // its first line is #!lua
	NoWrites bool // the #!lua line has the flag no-writes
	chunk    *lua.Chunk
}

// compiled saves compiling a script at each call.
var compiled Cache

// Compile returns the script with this source. The work counts against b.
func Compile(b *Budget, source []byte) (*Script, error) {
	if len(source) > MaxSource {
		return nil, wire.Errorf(wire.TooLarge, "the script has %d bytes, at most %d are allowed: pass data in ARGV", len(source), MaxSource)
	}
	sha := sha1Hex(source)
	if s := compiled.Get(sha); s != nil && bytes.Equal(s.Source, source) {
		return s, nil
	}
	if err := b.Err(); err != nil {
		return nil, err
	}
	s := &Script{SHA: sha, Source: bytes.Clone(source)}
	body, err := s.parseShebang(string(source))
	if err != nil {
		return nil, err
	}
	if s.chunk, err = lua.Compile(body); err != nil {
		return nil, redisError("Error compiling script (new function): " + err.Error())
	}
	b.allocated += s.chunk.Size
	compiled.Add(s)
	return s, nil
}

// redisError is an error in Redis' words.
func redisError(text string) error { return errors.New(oneLine(text)) }

// parseShebang reads a first line such as "#!lua flags=no-writes". The body keeps its line numbers.
func (s *Script) parseShebang(source string) (body string, err error) {
	s.Declared = strings.HasPrefix(source, "#!")
	if !s.Declared {
		return source, nil
	}
	line, _, complete := strings.Cut(lua.CString(source), "\n")
	if !complete {
		return "", redisError("Invalid script shebang")
	}
	words := strings.Fields(line)
	if words[0] != "#!lua" {
		return "", redisError("Unexpected engine in script shebang: " + words[0])
	}
	for _, option := range words[1:] {
		flags, ok := strings.CutPrefix(unquote(option), "flags=")
		if !ok {
			return "", redisError("Unknown lua shebang option: " + option)
		}
		flags = unquote(flags)
		if flags == "" {
			continue
		}
		for flag := range strings.SplitSeq(flags, ",") {
			switch flag {
			case "no-writes":
				s.NoWrites = true
			case "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys": // they concern states and modes of Redis
			default:
				return "", redisError("Unexpected flag in script shebang: " + flag)
			}
		}
	}
	return source[len(line):], nil
}

func unquote(s string) string {
	if last := len(s) - 1; last > 0 && s[0] == s[last] && (s[0] == '"' || s[0] == '\'') {
		return s[1:last]
	}
	return s
}

func sha1Hex(b []byte) string {
	sum := sha1.Sum(b)
	return hex.EncodeToString(sum[:])
}

// Cache holds scripts by their SHA, and evicts random ones when it is full. The zero value is ready
// for concurrent use.
type Cache struct {
	mu      sync.RWMutex
	scripts map[string]*Script
	bytes   int
}

// Get returns nil if the script is not there.
func (c *Cache) Get(sha string) *Script {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.scripts[sha]
}

// Add keeps s.
func (c *Cache) Add(s *Script) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.scripts[s.SHA] != nil {
		return
	}
	c.bytes += s.chunk.Size
	for sha, old := range c.scripts {
		if c.bytes <= cacheBytes {
			break
		}
		c.bytes -= old.chunk.Size
		delete(c.scripts, sha)
	}
	if c.scripts == nil {
		c.scripts = map[string]*Script{}
	}
	c.scripts[s.SHA] = s
}

// Clear forgets all scripts.
func (c *Cache) Clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.scripts = nil
	c.bytes = 0
}

// Caller runs a command for a script. An error ends the script, which cannot catch it.
type Caller func(codec.Step) (codec.Reply, error)

// invocation is the state of a running script.
type invocation struct {
	*lua.Machine
	caller Caller
	resp3  bool // set by redis.setresp
	json   jsonSettings
}

func invocationOf(c lua.Call) *invocation { return c.Host.(*invocation) }

// Run runs s. A Lua error is an error reply. A returned error is that of caller, of a limit, or a refusal.
func (s *Script) Run(b *Budget, keys, args [][]byte, caller Caller) (reply codec.Reply, err error) {
	if err := b.Err(); err != nil {
		return reply, err
	}
	m := &invocation{Machine: machines.Get().(*lua.Machine), caller: caller, json: defaultJSON}
	defer m.release()
	m.Host = m
	m.Memory = MaxMemory - b.allocated
	err = m.Run(s.chunk, b.deadline, func(main *lua.Function) {
		m.SetGlobal("KEYS", m.list(keys))
		m.SetGlobal("ARGV", m.list(args))
		reply = m.toReply(append(m.Call(main), nil)[0], maxNesting)
	})
	b.allocated = MaxMemory - m.Memory
	if thrown, ok := errors.AsType[*lua.Error](err); ok {
		return errorReply(fmt.Sprintf("%s script: %s, on @%s:%d.", describe(thrown.Value), s.SHA, lua.ChunkName, thrown.Line)), nil
	}
	if why, ok := errors.AsType[lua.Refusal](err); ok {
		return reply, refusal{wire.Errorf(wire.NotSupported, "%s; the script wrote nothing", why)}
	}
	switch {
	case errors.Is(err, errNesting): // the script has run to its end, so its writes stay
		return errorReply(err.Error()), nil
	case errors.Is(err, lua.ErrTime):
		err = errTime
	case errors.Is(err, lua.ErrMemory):
		err = errMemory
	}
	return reply, err
}

// refusal reads like the other errors of a script, which begin with their position.
type refusal struct{ cause *wire.Error }

func (r refusal) Error() string { return r.cause.Message }
func (r refusal) Unwrap() error { return r.cause }

// describe returns the text of an error that the script has not caught.
func describe(thrown lua.Value) string {
	t, ok := thrown.(*lua.Table)
	if !ok {
		return oneLine("ERR " + lua.Describe(thrown))
	}
	if text, ok := lua.ToString(t.Get("err")); ok {
		return oneLine(text)
	}
	return "ERR unknown error"
}

func (m *invocation) list(items [][]byte) *lua.Table {
	t := m.NewTable(0, 0)
	for i, item := range items {
		m.Charge(len(item))
		m.SetAt(t, i+1, string(item))
	}
	return t
}

var machines = sync.Pool{New: func() any { return lua.NewMachine(redisGlobals, missingGlobal) }}

// release keeps the machine for another script, unless its stacks may still hold much memory.
func (m *invocation) release() {
	const little = 1 << 20
	m.Host = nil
	if MaxMemory-m.Memory < little {
		machines.Put(m.Machine)
	}
}

func redisGlobals(m *lua.Machine) []lua.Member {
	sized := func(members []lua.Member) *lua.Table { return m.Library(len(members), members) }
	return []lua.Member{
		lua.Def("pcall", pcall),
		lua.Def("redis", m.Library(0, redisLibrary())),
		lua.Def("cjson", m.Library(0, jsonLibrary(func(c lua.Call) *jsonSettings { return &invocationOf(c).json }))),
		lua.Def("cmsgpack", m.Library(0, msgpackLibrary())),
		lua.Def("struct", sized(structLibrary())),
		lua.Def("bit", sized(bitLibrary())),
	}
}

// withheld are the globals that Redis has and scripts here do not get.
var withheld = []string{"collectgarbage", "coroutine", "gcinfo", "load", "loadstring"}

func missingGlobal(c lua.Call) []lua.Value {
	name, ok := lua.ToString(c.Arg(2))
	if !ok {
		c.Fail("Second argument to luaProtectedTableError must be a string or number")
	}
	problem := "Script attempted to access nonexistent global variable '" + lua.CString(name) + "'"
	if slices.Contains(withheld, name) {
		c.Refuse(problem + ", which only Redis has")
	}
	c.Fail("%s", problem)
	return nil
}

// pcall is Lua's, but returns the text of an error such as that of redis.call.
func pcall(c lua.Call) []lua.Value {
	if len(c.Args) == 0 {
		return lua.Values(false, "attempt to call a boolean value") // Redis calls its own first result
	}
	results, failure := c.Try(c.Args[0], c.Args[1:]...)
	if failure == nil {
		return append(lua.Values(true), results...)
	}
	t, ok := failure.Value.(*lua.Table)
	if !ok {
		return lua.Values(false, failure.Value)
	}
	text := c.Index(t, "err")
	if _, ok := lua.ToString(text); ok {
		return lua.Values(false, text)
	}
	return lua.Values(false, t, text)
}

// Limits for all scripts that share a Budget. Their partition waits while they are compiled and run.
const (
	MaxTime   = time.Second
	MaxMemory = 128 << 20 // bytes allocated, including garbage
)

// itemSize estimates the bytes of a reply's item or a command's argument, without its text.
const itemSize = 64

var (
	errTime   = wire.Errorf(wire.TooLarge, "the script ran for more than %v and wrote nothing: do less per call", MaxTime)
	errMemory = wire.Errorf(wire.TooLarge, "the script allocated more than %d MiB and wrote nothing: do less per call", MaxMemory>>20)
)

// Budget is what scripts have used of their limits. The zero value is unused.
type Budget struct {
	deadline  time.Time
	allocated int
}

// Err reports a limit that is exceeded. The first call starts the clock.
func (b *Budget) Err() error {
	switch now := time.Now(); {
	case b.deadline.IsZero():
		b.deadline = now.Add(MaxTime)
	case now.After(b.deadline):
		return errTime
	case b.allocated > MaxMemory:
		return errMemory
	}
	return nil
}
