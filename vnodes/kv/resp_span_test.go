package kv

import (
	"bufio"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// randomEdit is a command on bits, ranges or several keys. The keys a, b and c are in different partitions.
func randomEdit(rnd *rand.Rand) []string {
	pick := func(of string) string {
		all := strings.Split(of, "|")
		return all[rnd.IntN(len(all))]
	}
	args := strings.Fields(pick("set K V|set K V|set K V exat 4000000000|hset K V V|del K|get K|get K|hgetall K|expiretime K|append K V|" +
		"rename K K|renamenx K K|copy K K|copy K K replace|copy K K db D|copy K K db D replace|copy K K V|move K D|select D|msetnx K V K V|" +
		"setrange K P V|substr K I I|setbit K P B|getbit K P|bitcount K|bitcount K I|bitcount K I I|bitcount K I I U|" +
		"bitpos K B|bitpos K B I|bitpos K B I I|bitpos K B I I U|bitop O K K|bitop O K K K|" +
		"bitfield K|bitfield K get T P|bitfield K set T P N get T P|bitfield K overflow W set T P N|bitfield K overflow W incrby T P N incrby T P N|" +
		"bitfield_ro K get T P|bitfield_ro K set T P N|lcs K K|lcs K K L|lcs K K idx L|lcs K K idx minmatchlen I withmatchlen|" +
		"hscan K I|hscan K 0 match V|hscan K 0 count I|hscan K 0 type hash|hrandfield K R|hrandfield K R withvalues|hrandfield K 9 V|" +
		"incrbyfloat K F|hincrbyfloat K f F|multi|multi|exec|exec|watch K"))
	for i, arg := range args {
		if values, ok := map[string]string{
			"K": "a|b|c|{a}2", "V": "|\x00|\xff\xff\xff|ohmytext|mynewtext|*text|\x00\x00\x00\x00\x00\x00\x00\x00\x00\x10|\xff\xff\xff\xff\xff\xff\xff\xff\xff\xfe",
			"D": "0|0|0|1|1|16|-1|x", "P": "0|0|1|7|8|13|70|#1|#3|-1|x", "B": "0|1|0|1|2|x", "U": "bit|BIT|byte|x",
			"I": "0|1|2|3|9|64|79|200|-1|-2|-9|-70|-200|x|9223372036854775807", "O": "and|or|XOR|not|x",
			"T": "u1|u4|u8|u63|i1|i5|i8|i63|i64|u64|i0|I8|", "W": "wrap|sat|sat|fail|FAIL|x", "L": "len|idx|withmatchlen|x",
			"N": "0|1|-1|15|16|127|128|-128|-129|300|4611686018427387904|9223372036854775807|-4611686018427387904|x",
			"R": "0|100|x|-9223372036854775808", "F": "0x10|0X1.8p1|0x|.5|5.|1E1|+1|1p3|0b1|0o7|010|1_0|Infinity|-INF|nan|1e|.",
		}[arg]; ok {
			args[i] = pick(values)
		}
	}
	return args
}

func TestEditsAnswerAsRedis(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for _, proto := range []uint64{2, 3} {
		c := realRedis(t)
		redis, ours := respPeer{t, c, bufio.NewReader(c)}, dialPeer(t, serveRESP(t, newExactFake()))
		redis.ask("hello", fmt.Sprint(proto))
		ours.ask("hello", fmt.Sprint(proto))
		rnd, before := rand.New(rand.NewPCG(proto, 77)), []string{}
		for range 4000 {
			args := randomEdit(rnd)
			got, want := ours.ask(args...), redis.ask(args...)
			if before = append(before, fmt.Sprintf("%q: %s", args, want)); got != want {
				t.Fatalf("%s\nours: %s", strings.Join(before[max(len(before)-30, 0):], "\n"), got)
			}
		}
	}
}

func TestBrokenInputAnswersAsRedis(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	addr := serveRESP(t, newFake(1))
	for _, input := range []string{
		"*-10\r\nping\r\n", "*0\r\nping\r\n", "*1\r\n$-10\r\n", "*1\r\nfoo\r\n", "*1\r\n$x\r\n",
		"echo a\"b c\"\r\n", "echo a'b\r\n", "echo\ra\r\n",
	} {
		c := realRedis(t)
		ours, r := rawRESP(t, addr)
		send(t, c, input)
		send(t, ours, input)
		want, _ := respAnswer(bufio.NewReader(c))
		if got, err := respAnswer(r); got != want {
			t.Errorf("%q: %s, %v; Redis: %s", input, got, err, want)
		}
	}
}

func TestSpanningCommandsFailWhole(t *testing.T) {
	t.Parallel()
	f := newExactFake()
	p := dialPeer(t, serveRESP(t, f))
	p.want("set a 1;set b 2", "+OK")
	for _, key := range []string{"a", "b"} {
		f.refuses(func(_ wire.Op, c *wire.Call) error {
			if codec.OpExtend.Is(c.Body) && string(c.Key) == key {
				return wire.Errorf(wire.Maybe, "the reply is lost")
			}
			return nil
		})
		p.want("rename a b", "-TRYAGAIN")
		p.want("multi;incr a;rename a b;incr b;exec", "-ERR unavailable")
		p.want("mget a b", `*["1" "2"]`)
	}
	extends := 0
	f.refuses(func(_ wire.Op, c *wire.Call) error {
		if codec.OpExtend.Is(c.Body) {
			if extends++; extends == 3 { // in the last stage: the transaction starts again
				return wire.Errorf(wire.Conflict, "the lock is gone")
			}
		}
		return nil
	})
	p.want("multi;incr a;rename a b;incr b;move b 1;select 1;incr b;exec", "*[:2 +OK :3 :1 +OK :4]")
	p.want("eval return(redis.call('rename','b','a')) 1 b", "-CROSSSLOT")
	p.want("eval return(redis.pcall('move','b','0')) 1 b", "-ERR a script cannot")
	p.want("_write b x", "-ERR unknown command")
	p.want("eval return(redis.pcall('_value','b')) 1 b", "-ERR Unknown Redis command")
	dialPeer(t, serveRESP(t, newFake(3))).want("rename a b", "-ERR not_supported")
}

// The time is virtual: on a busy machine, renaming the longest value can miss its deadline, and the fake cluster resolves
// no locks.
func TestEditsAreBounded(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	bubble.Run(t, checkEditsAreBounded)
}

func checkEditsAreBounded(t *testing.T) {
	p, last := pipePeer(t, newExactFake()), fmt.Sprint(codec.MaxValue-1)
	p.want("setrange {t}a "+last+" x", fmt.Sprint(":", codec.MaxValue))
	p.want("rename {t}a b;rename b {t}a;bitcount {t}a", ":4")
	for _, command := range []string{
		"setrange {t}a " + last + " xy", "setrange {t}a 9223372036854775807 x", "setbit {t}a 4294967295 1", "lcs {t}a {t}a",
		"hset h f v;hrandfield h -9223372036854775807",
		"eval for/i=1,99/do/redis.call('setrange','{t}'..i," + last + ",'x')/end 1 {t}a",
		"eval for/i=1,99/do/redis.call('copy','{t}a','{t}'..i)/end 1 {t}a",
	} {
		var got string
		for one := range strings.SplitSeq(command, ";") {
			args := strings.Fields(one)
			args[1] = strings.ReplaceAll(args[1], "/", " ")
			got = p.ask(args...)
		}
		if !strings.HasPrefix(got, "-ERR too_large") {
			t.Errorf("%s: %.100s", command, got)
		}
	}
	p.want("dbsize", ":2")
}

func TestRandomPicks(t *testing.T) {
	t.Parallel()
	p := dialPeer(t, serveRESP(t, newExactFake()))
	p.want("randomkey", "$-1")
	p.want("hrandfield h", "$-1")
	p.want("mset a 1 b 2;hset h f 1 g 2", ":2")
	for command, outcomes := range map[string]int{"randomkey": 3, "hrandfield h": 2, "hrandfield h 1 withvalues": 2, "hrandfield h -3": 8} {
		seen := map[string]bool{}
		for i := 0; i < 5000 && len(seen) < outcomes; i++ {
			seen[p.ask(strings.Fields(command)...)] = true
		}
		if len(seen) != outcomes || seen["$-1"] {
			t.Errorf("%s: %v, want %d outcomes", command, seen, outcomes)
		}
	}
}

func TestInfoKeyspaceAndRefusals(t *testing.T) {
	t.Parallel()
	p := dialPeer(t, serveRESP(t, newExactFake()))
	p.want("mset a 1 b 2;expire a 100;select 3;set c 3", "+OK")
	const want = `# Keyspace\r\ndb0:keys=2,expires=1,avg_ttl=0\r\ndb3:keys=1,expires=0,avg_ttl=0\r\n"`
	got := p.ask("info")
	for i := 0; i < 60 && !strings.Contains(got, "keys="); i++ { // INFO waits only a second for a count
		got = p.ask("info")
	}
	if !strings.HasSuffix(got, want) {
		t.Errorf("%s, want %s", got, want)
	}
	p.want("client tracking on optin", "-ERR client-side caching is not supported")
	p.want("cluster slots", "-ERR This instance has cluster support disabled")
}

// Values move to Redis and back in each of its encodings.
func TestDumpsPassBetweenRedisAndUs(t *testing.T) {
	t.Parallel()
	c := realRedis(t)
	redis, ours := respPeer{t, c, bufio.NewReader(c)}, dialPeer(t, serveRESP(t, newExactFake()))
	redis.want("config set hash-max-listpack-value 30000", "+OK")
	values := strings.Fields("0 127 128 -1 -4096 4096 -40000 8388608 -3000000000 9223372036854775807 007 text")
	for _, n := range []int{0, 63, 64, 125, 126, 4096, 16377, 16378, 20_000, 40_000} {
		values = append(values, strings.Repeat("abc", n)[:n])
	}
	var payload string
	for _, value := range values {
		for _, write := range [][]string{{"set", "k", value}, {"hset", "k", value, value, "last", "1"}} {
			read := map[string][]string{"set": {"get", "k"}, "hset": {"hmget", "k", value, "last"}}[write[0]]
			redis.ask("del", "k")
			redis.ask(write...)
			want := redis.ask(read...)
			for _, way := range [][2]respPeer{{redis, ours}, {ours, redis}} {
				payload, _ = strconv.Unquote(way[0].ask("dump", "k"))
				if reply, got := way[1].ask("restore", "k", "0", payload, "replace"), way[1].ask(read...); reply != "+OK" || got != want {
					t.Fatalf("%.40q: %s, then %.80s", write, reply, got)
				}
			}
		}
	}
	for line := range strings.SplitSeq("restore k 0 #;restore n x #;restore n -1 #;restore n 0 bad;restore n 0 # freq 1 idletime 1;restore n 0 # freq 256;"+
		"restore n 4000000000000 # absttl idletime 5;pexpiretime n;restore n 1 # absttl replace;dump n;restore n 100000 #;persist n", ";") {
		args := strings.Fields(line)
		if i := slices.Index(args, "#"); i >= 0 {
			args[i] = payload
		}
		if got, want := ours.ask(args...), redis.ask(args...); got != want {
			t.Errorf("%s: %.80s; Redis: %.80s", line, got, want)
		}
	}
}
