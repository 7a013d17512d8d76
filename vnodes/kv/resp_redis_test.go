package kv

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// realRedis starts a Redis of its own on a socket in a temporary folder, without a port.
func realRedis(t *testing.T) net.Conn {
	t.Helper()
	path, err := exec.LookPath("redis-server")
	if err != nil {
		path, err = exec.LookPath("redis-check-rdb") // the same program, and Debian's redis-tools has it without the service
	}
	if err != nil {
		t.Skip("there is no redis-server to compare with")
	}
	socket := filepath.Join(t.TempDir(), "s")
	cmd := exec.Command(path, "--port", "0", "--unixsocket", socket, "--save", "", "--appendonly", "no", "--dir", filepath.Dir(socket))
	cmd.Args[0], cmd.Env = "redis-server", []string{"LC_ALL=C"} // scripts order strings by the locale
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	for wait := time.After(10 * time.Second); ; {
		c, err := net.Dial("unix", socket)
		if err == nil {
			t.Cleanup(func() { _ = c.Close() })
			return c
		}
		select {
		case <-wait:
			t.Fatalf("redis-server does not answer: %v", err)
		case <-time.After(10 * time.Millisecond):
		}
	}
}

// respAnswer reads one answer, written in a line; maps and sets in the order of their keys.
func respAnswer(r *bufio.Reader) (string, error) {
	line, err := r.ReadString('\n')
	if err != nil {
		return "", err
	}
	line = strings.TrimSuffix(line, "\r\n")
	n, err := strconv.Atoi(line[1:])
	switch kind := line[0]; {
	case (kind == '$' || kind == '=') && err == nil && n >= 0:
		b := make([]byte, n+2)
		_, err := io.ReadFull(r, b)
		return strings.TrimPrefix(string(kind), "$") + strconv.Quote(string(b[:n])), err
	case (kind == '*' || kind == '%' || kind == '~') && err == nil && n >= 0:
		if kind == '%' {
			n *= 2
		}
		parts := make([]string, n)
		for i := range parts {
			if parts[i], err = respAnswer(r); err != nil {
				return "", err
			}
		}
		return string(kind) + "[" + strings.Join(parts, " ") + "]", nil
	}
	return line, nil
}

// A client cannot tell the commands that are served from those of Redis: the same sequences
// have the same answers, errors too.
func TestRESPAnswersAsRedis(t *testing.T) {
	testenv.Slow(t)
	redis := realRedis(t)
	answers := bufio.NewReader(redis)
	for kind, cluster := range map[string]func() *fakeCluster{
		"exact":     newExactFake,
		"quorum":    func() *fakeCluster { return newFake(3) },
		"single":    func() *fakeCluster { return newFake(1) },
		"upgrading": func() *fakeCluster { f := newFake(1); f.old = true; return f },
	} {
		for seed := range uint64(2) {
			t.Run(fmt.Sprintf("%s/seed=%d", kind, seed), func(t *testing.T) {
				f := cluster()
				ours, r := rawRESP(t, serveRESP(t, f))
				ask := func(args []string) (got, want string) {
					var b strings.Builder
					fmt.Fprintf(&b, "*%d\r\n", len(args))
					for _, a := range args {
						fmt.Fprintf(&b, "$%d\r\n%s\r\n", len(a), a)
					}
					send(t, redis, b.String())
					send(t, ours, b.String())
					var errs [2]error
					want, errs[0] = respAnswer(answers)
					got, errs[1] = respAnswer(r)
					if err := errors.Join(errs[:]...); err != nil {
						t.Fatalf("%q: %v", args, err)
					}
					return got, want
				}
				ask([]string{"DISCARD"})
				ask([]string{"UNWATCH"})
				ask([]string{"HELLO", strconv.Itoa(2 + int(seed%2))})
				ask([]string{"FLUSHALL"})
				ask([]string{"SELECT", "0"})
				rnd := rand.New(rand.NewPCG(seed, uint64(kind[0])))
				var before []string
				queues := false
				for range 3000 {
					f.mu.Lock()
					f.clock = time.Now()
					f.mu.Unlock()
					args := randomCommand(rnd, f.now())
					if f.kv().call.RunsPrograms("default") && rnd.IntN(2) == 0 {
						args = randomExactCommand(rnd)
					}
					if queues && (args[0] == "keys" || args[0] == "scan") {
						continue // the answer to EXEC has these in an order of its own
					}
					got, want := ask(args)
					switch args[0] {
					case "multi":
						queues = true
					case "exec", "discard":
						queues = false
					}
					before = append(before, fmt.Sprintf("%q → %s", args, want))
					if !sameAnswer(args[0], got, want) {
						t.Errorf("%q: %s\nRedis:  %s\nafter %s", args, got, want, strings.Join(before[max(0, len(before)-8):], "\n      "))
						ask([]string{"DISCARD"}) // one difference is not to be told again and again
						ask([]string{"FLUSHALL"})
					}
					if t.Failed() && len(before) > 2990 {
						return
					}
				}
			})
		}
	}
}

// sameAnswer forgives the order of keys, and times that passed between two answers.
func sameAnswer(command, got, want string) bool {
	if got == want {
		return true
	}
	if command == "keys" || command == "scan" {
		a, b := strings.FieldsFunc(got, brackets), strings.FieldsFunc(want, brackets)
		slices.Sort(a)
		slices.Sort(b)
		return slices.Equal(a, b)
	}
	if command == "exec" {
		a, b := strings.Fields(got), strings.Fields(want)
		return slices.EqualFunc(a, b, func(a, b string) bool {
			x, y := strings.Trim(a, "*[]"), strings.Trim(b, "*[]")
			return a == b || near(x, y) || sameTTL(x, y)
		})
	}
	return near(got, want) || command == "ttl" && sameTTL(got, want)
}

// sameTTL reports whether both answers are the same multiple of 100 seconds, less the few that have passed.
func sameTTL(got, want string) bool {
	a, errA := strconv.Atoi(strings.TrimPrefix(got, ":"))
	b, errB := strconv.Atoi(strings.TrimPrefix(want, ":"))
	set := (max(a, b) + 99) / 100 * 100
	return errA == nil && errB == nil && set > 0 && min(a, b) >= set-5
}

func brackets(r rune) bool { return strings.ContainsRune("*[] ", r) }

// near reports whether two times in milliseconds were asked for one after the other.
func near(got, want string) bool {
	a, errA := strconv.Atoi(strings.TrimPrefix(got, ":"))
	b, errB := strconv.Atoi(strings.TrimPrefix(want, ":"))
	return errA == nil && errB == nil && a > 1000 && b > 1000 && max(a, b)-min(a, b) < 20_000
}

// randomCommand is a command that is served, mostly well formed, on few keys.
func randomCommand(rnd *rand.Rand, now time.Time) []string {
	pick := func(of ...string) string { return of[rnd.IntN(len(of))] }
	key := func() string { return pick("a", "b", "c") }
	value := func() string { return pick("1", "x", "", "two words") }
	ahead := func(unit string) string {
		at := time.Duration(rnd.IntN(100)-10) * 100 * time.Second // not so near that it may pass before the answer
		switch strings.ToLower(unit) {
		case "set exat", "set pxat":
			at = at.Abs() // DBSIZE of Redis counts what SET has stored after its time
		}
		switch strings.ToLower(strings.TrimPrefix(unit, "set ")) {
		case "ex", "expire", "setex":
			return strconv.Itoa(int(at / time.Second))
		case "px", "pexpire", "psetex":
			return strconv.Itoa(int(at / time.Millisecond))
		case "exat", "expireat":
			return strconv.FormatInt(now.Add(at).Unix(), 10)
		}
		return strconv.FormatInt(now.Add(at).UnixMilli(), 10)
	}
	number := func(unit string) string {
		if rnd.IntN(8) == 0 {
			return pick("x", "0", "-1", "9223372036854775807", "-9223372036854775808", "99999999999999999999", "1.5", "", "+5", " 5", "05", "-0")
		}
		return ahead(unit)
	}
	var args []string
	switch c := pick("get", "SET", "set", "set", "setnx", "setex", "psetex", "getset", "getdel", "getex", "mget", "mset", "strlen", "del", "unlink",
		"exists", "touch", "type", "ttl", "pttl", "expiretime", "pexpiretime", "expire", "pexpire", "expireat", "pexpireat", "expire", "persist", "dbsize", "keys",
		"scan", "select", "flushdb", "multi", "multi", "exec", "exec", "discard", "unwatch", "ping", "echo", "nothing"); strings.ToLower(c) {
	case "set":
		args = []string{c, key(), value()}
		for rnd.IntN(2) == 0 {
			if o := pick("nx", "XX", "get", "keepttl", "ex", "px", "exat", "PXAT", "persist", "gt"); len(o) > 1 && (o[0] == 'e' || strings.HasPrefix(strings.ToLower(o), "px")) {
				args = append(args, o, number("set "+o))
			} else {
				args = append(args, o)
			}
		}
	case "getex":
		args = []string{c, key()}
		switch o := pick("", "", "persist", "ex", "px", "exat", "pxat", "keepttl"); o {
		case "":
		case "persist", "keepttl":
			args = append(args, o)
		default:
			args = append(args, o, number(o))
		}
	case "setex", "psetex":
		args = []string{c, key(), number(c), value()}
	case "expire", "pexpire", "expireat", "pexpireat":
		args = []string{c, key(), number(c)}
		for rnd.IntN(3) == 0 {
			args = append(args, pick("nx", "xx", "GT", "lt", "LT", "never"))
		}
	case "setnx", "getset":
		args = []string{c, key(), value()}
	case "mset":
		args = []string{c, key(), value(), key(), value()}
	case "mget", "del", "unlink", "exists", "touch":
		args = []string{c, key(), key()}
	case "get", "getdel", "strlen", "type", "ttl", "pttl", "expiretime", "pexpiretime", "persist":
		args = []string{c, key()}
	case "keys":
		args = []string{c, pick("*", "a", "[ab]", "?", "x*")}
	case "scan":
		args = []string{c, "0", "COUNT", "1000"}
	case "select":
		args = []string{c, pick("0", "0", "1", "2", "15", "16", "-1", "x")}
	case "echo":
		args = []string{c, value()}
	default:
		args = []string{c}
	}
	switch rnd.IntN(60) {
	case 0:
		args = args[:rnd.IntN(len(args))+1]
	case 1:
		args = append(args, value())
	}
	return args
}

// randomExactCommand is a command on counters or hashes, or another that needs an exact bucket.
func randomExactCommand(rnd *rand.Rand) []string {
	pick := func(of ...string) string { return of[rnd.IntN(len(of))] }
	args := strings.Fields(pick("incr K", "decr K", "incrby K N", "decrby K N", "incrbyfloat K N", "append K N", "getrange K N N", "msetnx K N",
		"hset K F N", "hset K F N F N", "hset K F N F", "hmset K F N", "hsetnx K F N", "hdel K F F", "hincrby K F N", "hincrbyfloat K F N",
		"hget K F", "hmget K F F", "hgetall K", "hkeys K", "hvals K", "hexists K F", "hstrlen K F", "hlen K", "del K", "del K", "watch K K",
		"eval return{redis.pcall('incrby',KEYS[1],ARGV[1])} 1 K N"))
	for i, arg := range args {
		switch arg {
		case "K":
			args[i] = pick("a", "b", "c")
		case "F":
			args[i] = pick("f", "g", "")
		case "N":
			args[i] = pick("0", "1", "2", "7", "-1", "-3", "-100", "0.1", "2.5e2", "inf", " 1", "", "9223372036854775807", "-9223372036854775808")
		}
	}
	return args
}

// What clients send before and after their commands, with its mistakes. HELLO itself differs by
// design: it says whose server this is.
func TestRESPSessionAnswersAsRedis(t *testing.T) {
	redis := realRedis(t)
	ours, r := rawRESP(t, serveRESP(t, newFake(1)))
	answers := bufio.NewReader(redis)
	for line := range strings.Lines(`HELLO 4
HELLO x
HELLO 3 SETNAME
HELLO 3 AUTH other x
HELLO 3 AUTH default
HELLO 2 FOO
AUTH x
AUTH default x
AUTH other x
AUTH a b c
AUTH
CLIENT
CLIENT GETNAME
CLIENT SETNAME foo
CLIENT GETNAME
CLIENT SETNAME
CLIENT ID x
CLIENT GETNAME x
CONFIG GET save
CONFIG GET databases
CONFIG GET nothing
CONFIG GET
CONFIG
COMMAND INFO nothing
MULTI
CLIENT GETNAME
WATCH a
EXEC
MULTI
MULTI a
EXEC
EXEC 1
DISCARD 1
WATCH
UNWATCH 1
MULTI
SELECT 3
SET a 1
EXEC
MULTI
RESET
PING
GET a
CLIENT GETNAME
SELECT 3
GET a
RESET x
DBSIZE 1
KEYS
SCAN
SCAN x
SCAN 0 COUNT 0
SCAN 0 COUNT x
SCAN 0 MATCH
SCAN 0 FOO 1
SCAN 0 TYPE list
SCAN 99999999999999999999
FLUSHALL foo
FLUSHALL sync sync
FLUSHALL async
PING a b
FOO a b c d e f g h i j k l m n o p q r s t u v w x y z a b c d e f g h i j
FOO aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa b
QUIT
`) {
		send(t, redis, line)
		send(t, ours, line)
		want, errWant := respAnswer(answers)
		got, err := respAnswer(r)
		if err := errors.Join(errWant, err); err != nil {
			t.Fatalf("%s: %v", line, err)
		}
		if got != want {
			t.Errorf("%s%s\nRedis:\n%s", line, got, want)
		}
	}
}
