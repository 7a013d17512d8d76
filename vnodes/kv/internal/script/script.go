// Package script runs Redis' Lua scripts in a sandbox, with limits on time and memory. A script can
// reach nothing but the function that it is given for redis.call.
package script

import (
	"bytes"
	"crypto/sha1"
	"encoding/hex"
	"fmt"
	"strings"
	"sync"

	lua "github.com/yuin/gopher-lua"
	"github.com/yuin/gopher-lua/parse"

	"github.com/ringcore/ringcore/dataplane/wire"
)

const (
	// MaxSource is the length of the longest script.
	MaxSource = 256 << 10

	maxFunctions = 1000
	chunkName    = "user_script"
	cacheBytes   = 16 << 20
)

// Script is a compiled script. It is safe for concurrent use.
type Script struct {
	SHA    string // SHA-1 of Source, in hexadecimal
	Source []byte
	proto  *lua.FunctionProto
}

// compiled saves compiling a script at each call.
var compiled Cache

// Compile returns the script with this source.
func Compile(source []byte) (*Script, error) {
	if len(source) > MaxSource {
		return nil, wire.Errorf(wire.TooLarge, "the script has %d bytes, at most %d are allowed: pass data in ARGV", len(source), MaxSource)
	}
	sha := sha1Hex(source)
	if s := compiled.Get(sha); s != nil && bytes.Equal(s.Source, source) {
		return s, nil
	}
	proto, err := compile(source)
	if err != nil {
		const redisWords = "Error compiling script (new function)"
		return nil, fmt.Errorf("%s: %s", redisWords, strings.Join(strings.Fields(err.Error()), " "))
	}
	s := &Script{SHA: sha, Source: bytes.Clone(source), proto: proto}
	compiled.Add(s)
	return s, nil
}

func compile(source []byte) (proto *lua.FunctionProto, err error) {
	defer func() {
		if p := recover(); p != nil { // no source may end the process
			err = fmt.Errorf("%s: %v", chunkName, p)
		}
	}()
	if bytes.Count(source, []byte("function")) > maxFunctions {
		return nil, fmt.Errorf("%s has more than %d functions", chunkName, maxFunctions)
	}
	if bytes.HasPrefix(source, []byte("#!lua")) {
		source = append([]byte("--"), source...)
	}
	chunk, err := parse.Parse(bytes.NewReader(source), chunkName)
	if err == nil {
		err = instrument(chunk)
	}
	if err != nil {
		return nil, err
	}
	return lua.Compile(chunk, chunkName)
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

// size estimates the memory that s holds. The compiler allocates generously for each function.
func (s *Script) size() int { return 8*len(s.Source) + functions(s.proto)*(16<<10) }

func functions(p *lua.FunctionProto) int {
	n := 1
	for _, inner := range p.FunctionPrototypes {
		n += functions(inner)
	}
	return n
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
	c.bytes += s.size()
	for sha, old := range c.scripts {
		if c.bytes <= cacheBytes {
			break
		}
		c.bytes -= old.size()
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
	c.scripts, c.bytes = nil, 0
}
