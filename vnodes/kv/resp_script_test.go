package kv

import (
	"bufio"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// respPeer is a connection on which a test sends one command at a time.
type respPeer struct {
	t *testing.T
	c net.Conn
	r *bufio.Reader
}

func dialPeer(t *testing.T, addr string) respPeer {
	c, r := rawRESP(t, addr)
	return respPeer{t, c, r}
}

func (p respPeer) ask(args ...string) string {
	p.t.Helper()
	b := fmt.Appendf(nil, "*%d\r\n", len(args))
	for _, a := range args {
		b = fmt.Appendf(b, "$%d\r\n%s\r\n", len(a), a)
	}
	p.c.SetDeadline(time.Now().Add(time.Minute))
	send(p.t, p.c, string(b))
	got, err := respAnswer(p.r)
	if err != nil {
		p.t.Fatalf("%.100q: %v", args, err)
	}
	return got
}

// want sends commands, separated by semicolons, and checks how the last reply begins.
func (p respPeer) want(commands, prefix string) {
	p.t.Helper()
	var got string
	for command := range strings.SplitSeq(commands, ";") {
		got = p.ask(strings.Fields(command)...)
	}
	if !strings.HasPrefix(got, prefix) {
		p.t.Errorf("%.200s: %.200s, want %s", commands, got, prefix)
	}
}

func TestScriptsAnswerAsRedis(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	c := realRedis(t)
	redis, ours := respPeer{t, c, bufio.NewReader(c)}, dialPeer(t, serveRESP(t, newExactFake()))
	same := func(args ...string) {
		t.Helper()
		if got, want := ours.ask(args...), redis.ask(args...); got != want {
			t.Errorf("%q\n ours: %s\nRedis: %s", args, got, want)
		}
	}
	scripts, err := os.ReadFile("testdata/scripts.lua")
	if err != nil {
		t.Fatal(err)
	}
	for _, protocol := range []string{"3", "2"} {
		ours.ask("hello", protocol)
		redis.ask("hello", protocol)
		same("flushall")
		for script := range strings.Lines(string(scripts)) {
			same("eval", strings.ReplaceAll(strings.TrimSpace(script), "¶", "\n"), "2", "{t}a", "{t}b", "10", "x\xff", "010")
		}
	}
	for _, script := range longScripts() {
		same("eval", script, "0")
	}
	for _, script := range []string{
		"return redis.call('get', KEYS[1])", "return redis.call('set', KEYS[1], 1)", "return redis.pcall('del', KEYS[1])",
		"#!lua\nreturn 1", "#!lua flags=no-writes\nreturn redis.call('exists', KEYS[1])",
	} {
		same("eval_ro", script, "1", "{t}a")
		same("evalsha_ro", strings.Trim(redis.ask("script", "load", script), `"`), "1", "{t}a")
	}
	const sha = "63143b6f8007b98c53ca2149822777b3566f9241" // of "return"
	for line := range strings.SplitSeq("evalsha # 0;script load return;evalsha # 0;script exists # x;script flush;script exists #;"+
		"multi;evalsha # 0;script load return;evalsha # 1 a;exec;script load;script flush x;script kill;"+
		"eval_ro return x;evalsha_ro x 0;multi;set {t}a 5;eval_ro return(redis.call('get',KEYS[1])) 1 {t}a;exec;"+
		"eval return x;eval return -1;eval return 2 a;evalsha # 1;eval return(redis.call('get','{t}a')) 0", ";") {
		same(strings.Fields(strings.ReplaceAll(line, "#", sha))...)
	}
	rnd := rand.New(rand.NewPCG(1, 2))
	text := func(most int, of string) (s string) {
		for range rnd.IntN(most) {
			parts := strings.Fields(of)
			s += parts[rnd.IntN(len(parts))]
		}
		return s
	}
	for range 500 {
		pattern := text(2, "^ a? .-") + text(4, "a b* . .- .* %d+ %A %w- [ab]+ [^a] []a-] [%d(-)]? (a*) (.)%1 (%a(.?)) %b() %f[%w] %(") + text(2, "$ ()")
		same("eval", `local s, p, all = ARGV[1], ARGV[2], {}
			for x in s:gmatch('.?' .. p) do all[#all+1] = x end
			return {{s:find(p)}, {s:match(p, -4)}, {s:gsub(p, '<%0%1%%>')}, {s:gsub(p, {a='A'}, 2)}, all}`,
			"0", text(10, "a a b 1 ( ) ] -"), pattern)
	}
}

// longScripts have more constants, operands or levels than the interpreter takes by itself.
func longScripts() []string {
	list := func(n int, format, separator string) string {
		items := make([]string, n)
		for i := range items {
			items[i] = strings.ReplaceAll(format, "@", strconv.Itoa(i+1))
		}
		return strings.Join(items, separator)
	}
	return []string{
		"local t = {" + list(30000, "@", ",") + "} return {#t, t[25551], t[30000]}",
		"return cjson.encode({" + list(120, "'v@', k@ = @.5", ",") + ", [7] = 0, [110] = 0, unpack({1, 2})})",
		"local a, s = 1, '010' return " + list(300, "a * @ - s", " + "),
		"local a = 1 return " + list(150, "a", " .. "),
		"local a = 299 if " + list(300, "a == @ then return '@'", " elseif ") + " end",
		"return " + strings.Repeat("{", 60) + strings.Repeat("}", 60),
		"return " + strings.Repeat("(", 198) + "1" + strings.Repeat(")", 198),
		"return " + strings.Repeat("(", 199) + "1" + strings.Repeat(")", 199),
	}
}

// What is no Lua 5.1 does not run, even if the interpreter would take it.
func TestScriptsThatDoNotCompile(t *testing.T) {
	t.Parallel()
	p := dialPeer(t, serveRESP(t, newExactFake()))
	for _, script := range []string{
		"goto a ::a::", "return 1and 2", `return '\256'`, "return 0x", "return 1e", "local a;; return 1", "return [[ [[ ]]",
		"local f = type\n(f)(1)", "(type(1))", "break", "return {1,, 2}", "return function() return ... end", "local function a.b() end",
	} {
		if got := p.ask("eval", script, "0"); !strings.HasPrefix(got, "-ERR Error compiling script (new function): user_script:") {
			t.Errorf("%q: %s", script, got)
		}
	}
}

// A script cannot catch a refusal and go on to another value than in Redis. It writes nothing.
func TestScriptRefusals(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	p := dialPeer(t, serveRESP(t, newExactFake()))
	for _, script := range []string{
		"pcall(function() return loadstring end)", "pcall(function() return coroutine end)", "pcall(next, _G)",
		"pcall(string.dump, function() end)", "pcall(redis.acl_check_cmd, 'get', 'k')", "pcall(string.match, '', ('.'):rep(4e4))",
		"cjson.decode_max_depth(1e6) pcall(cjson.decode, ('['):rep(1e5))", "return {__eq = setmetatable({}, {})}",
		"local function f(...) return 1 + f(1, ...) end pcall(f)",
	} {
		if got := p.ask("eval", "redis.call('set', KEYS[1], 1) "+script, "1", "k"); !strings.Contains(got, "wrote nothing") {
			t.Errorf("%s: %.200s", script, got)
		}
		p.want("exists k", ":0")
	}
	if got := p.ask("eval", "local t = {} t[1] = t return t", "0"); got != "-ERR reached lua stack limit" {
		t.Errorf("a table in itself: %.200s", got)
	}
}

// While a member cannot read the replies of RESP3, a script that returns one fails and writes nothing.
func TestScriptsDuringAnUpgrade(t *testing.T) {
	t.Parallel()
	f := newExactFake()
	f.newest = 1
	p := dialPeer(t, serveRESP(t, f))
	p.want("eval redis.call('set',KEYS[1],1)return{{double=1}} 1 k", "-ERR not_supported")
	p.want("eval_ro return 1 k", "-ERR not_supported")
	p.want("eval return{map={a=redis.call('exists',KEYS[1])}} 1 k", `*["a" :0]`)
}

func TestScriptsAreConfined(t *testing.T) {
	t.Parallel()
	p := dialPeer(t, serveRESP(t, newExactFake()))
	for name := range strings.FieldsSeq("os io debug package require dofile loadfile load loadstring getfenv setfenv print collectgarbage coroutine") {
		p.want("eval return("+name+") 0", "-ERR user_script:1: Script attempted to access nonexistent global variable")
	}
	for _, script := range []string{
		"string.len = nil", "redis.call = nil", "getmetatable('').__index = nil", "local _ = type; type = nil",
		"setmetatable(1, {})", "setmetatable(_G, nil)", "('').__index.len = nil",
	} {
		p.ask("eval", script, "0")
		p.want("eval return{string.len('a'),('ab'):len(),type(redis.call),type(getmetatable(1))} 0", `*[:1 :2 "function" "nil"]`)
	}
	p.want("eval redis.call('select',1) 0", "-ERR Unknown Redis command")
	p.want("eval return"+strings.Repeat("{", 5000)+strings.Repeat("}", 5000)+" 0", "-ERR Error compiling script")
	p.want("eval return( 0", "-ERR Error compiling script")
	if got := p.ask("eval", "local function f() return 1 + f() end return f()", "0"); !strings.Contains(got, "stack overflow") {
		t.Errorf("endless recursion: %s", got)
	}

	p.want("eval return 4 a b c d", "-CROSSSLOT")
	p.want("eval redis.pcall('mset','a',1,'b',1,'c',1,'d',1) 1 a", "-CROSSSLOT")
	p.want("eval redis.call('set','a',1)pcall(redis.call,'mget','b','c','d') 1 a", "-CROSSSLOT")
	p.want("dbsize", ":0")
}

// A script that exceeds a limit cannot catch that, and writes nothing.
func TestScriptLimits(t *testing.T) {
	testenv.Slow(t)
	testenv.SlowUnderRace(t)
	p := dialPeer(t, serveRESP(t, newExactFake()))
	for _, script := range []string{
		"while true do pcall(function() while true do end end) end",
		"return ('a'):rep(5000):find('.-.-.-.-.-b')",
		"local s = 'x' while true do s = s .. s end",
		"return pcall(string.rep, 'x', 1e12)",
		"local t = {} t[6e7] = 1",
		"local s, t = ('x'):rep(1e6), {} for i = 1, 140 do t[i] = {xpcall(function() error(s) end, tostring)} end",
		"return {[6e7] = 1}",
		"local s, t = ('x'):rep(1e6), {} for i = 1, 1e4 do t[i] = s end return table.concat(t)",
	} {
		if got := p.ask("eval", "redis.call('set', KEYS[1], 1) "+script, "1", "k"); !strings.HasPrefix(got, "-ERR too_large: the script ") {
			t.Errorf("%s: %.200s", script, got)
		}
		p.want("exists k", ":0")
	}
}
