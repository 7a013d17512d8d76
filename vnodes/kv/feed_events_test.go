package kv

import (
	"bufio"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// eventCommands change keys in all the ways that have an event of their own. A lone letter is a key.
var eventCommands = []string{
	"incr a", "incr a", "incrby a 5", "decr a", "incrbyfloat a 0.5", "append a 1", "incr a",
	"hset h f v", "hset h f w g x", "hincrby h n 2", "hincrbyfloat h n 0.5", "hsetnx h f y", "hdel h g", "hdel h none", "hdel h f n",
	"hset h f v", "hdel h f",
	"set b 1", "set b 2 ex 100", "set b 3 keepttl", "persist b", "persist b", "setex b 100 4", "expire b 200", "getex b persist",
	"getex b ex 100", "getset b 5", "getdel b", "del b", "set b 6 nx", "set b 7 nx", "expire b -1",
	"mset a 1 b 2 a 3", "del a b a", "msetnx a 1", "unlink a",
	"msetnx a 1 b 2 c 3", "rename a b", "renamenx b c", "renamenx b a", "rename a a", "copy a b", "copy a c replace", "hset h f v", "rename h a",
	"setbit b 9 1", "setbit b 9 1", "setrange b 1 xy", "setrange b 0 z", "bitfield b incrby u4 0 1 get u8 0", "bitop or a b c", "bitop not a h",
}

// ways sends commands to a server in each way that it has a path for.
var ways = map[string]func(p respPeer, commands []string){
	"one by one": func(p respPeer, commands []string) {
		for _, command := range commands {
			p.ask(strings.Fields(command)...)
		}
	},
	"pipelined": pipeline,
	"in MULTI": func(p respPeer, commands []string) {
		pipeline(p, slices.Concat([]string{"multi"}, commands, []string{"exec"}))
	},
	"in a script": func(p respPeer, commands []string) {
		var script strings.Builder
		for _, command := range commands {
			fmt.Fprintf(&script, "redis.pcall('%s') ", strings.Join(strings.Fields(command), "','"))
		}
		p.ask("eval", script.String(), "1", "{t}a")
	},
}

func pipeline(p respPeer, commands []string) {
	p.t.Helper()
	send(p.t, p.c, strings.Join(commands, "\r\n")+"\r\n")
	for range commands {
		if _, err := respAnswer(p.r); err != nil {
			p.t.Fatal(err)
		}
	}
}

// tagged puts the keys of commands into one partition.
func tagged(commands []string) (all []string) {
	keys := strings.NewReplacer(" a ", " {t}a ", " b ", " {t}b ", " c ", " {t}c ", " h ", " {t}h ")
	for _, command := range commands {
		all = append(all, keys.Replace(keys.Replace(command+" ")))
	}
	return all
}

// eachWay runs test for each way of sending eventCommands, with keys in one partition and in several.
func eachWay(t *testing.T, test func(t *testing.T, f *fakeCluster, commands []string, way func(respPeer, []string))) {
	for name, way := range ways {
		for _, commands := range [][]string{tagged(eventCommands), eventCommands} {
			if name == "in a script" && commands[0] == eventCommands[0] {
				continue // its keys must share a partition
			}
			t.Run(name, func(t *testing.T) { test(t, newExactFake(), commands, way) })
		}
	}
}

// markEnds writes a key that begins with "end" in each of f's partitions.
func markEnds(p respPeer, f *fakeCluster) {
	for i, left := 0, fakeQ; left > 0; i++ {
		if key := fmt.Sprint("end", i); int(f.ring.Locate(codec.DefaultBucket, []byte(key))) == left-1 {
			p.want("set "+key+" 1", "+OK")
			left--
		}
	}
}

// changesOf returns the changes that write causes, key by key.
func changesOf(t *testing.T, f *fakeCluster, write func(respPeer)) map[string][]string {
	w, err := f.kv().Watch(t.Context(), codec.DefaultBucket, nil, "")
	if err != nil {
		t.Fatal(err)
	}
	p := dialPeer(t, serveRESP(t, f))
	write(p)
	markEnds(p, f)
	all := map[string][]string{}
	for ends := 0; ends < fakeQ; {
		c, err := w.Next(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if strings.HasPrefix(string(c.Key), "end") {
			ends++
		} else if len(c.Value) > 100 {
			c.Value = fmt.Append(nil, len(c.Value), " bytes")
		}
		all[string(c.Key)] = append(all[string(c.Key)], fmt.Sprintf("%s %q deleted=%v omitted=%v %v", c.Event, c.Value, c.Deleted, c.Omitted, c.Expires.Unix()))
	}
	return all
}

func TestFeedIsTheSameOnEveryPath(t *testing.T) {
	t.Parallel()
	eachWay(t, func(t *testing.T, f *fakeCluster, commands []string, way func(respPeer, []string)) {
		want := changesOf(t, newExactFake(), func(p respPeer) { ways["one by one"](p, commands) })
		got := changesOf(t, f, func(p respPeer) { way(p, commands) })
		for key := range want {
			if !slices.Equal(got[key], want[key]) {
				t.Errorf("%s:\n got %q\nwant %q", key, got[key], want[key])
			}
		}
	})
}

// notificationsOf returns the keyspace notifications that write causes, key by key.
func notificationsOf(t *testing.T, subscriber respPeer, write func()) map[string]string {
	subscriber.want("config set notify-keyspace-events KA;psubscribe __keyspace@0__:*", `*["psubscribe"`)
	write()
	all := map[string]string{}
	for ends := 0; ; {
		message, err := respAnswer(subscriber.r)
		if err != nil {
			t.Fatal(err)
		}
		key, event, _ := strings.Cut(strings.TrimPrefix(message, `*["pmessage" "__keyspace@0__:*" "__keyspace@0__:`), `" "`)
		if !strings.HasPrefix(key, "end") {
			all[key] += strings.TrimSuffix(event, `"]`) + " "
		} else if ends++; ends == fakeQ {
			subscriber.want("reset", "+RESET")
			return all
		}
	}
}

func TestNotificationsAreThoseOfRedis(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	first := realRedis(t)
	second, err := net.Dial("unix", first.RemoteAddr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = second.Close() })
	eachWay(t, func(t *testing.T, f *fakeCluster, commands []string, way func(respPeer, []string)) {
		redis, addr := respPeer{t, first, bufio.NewReader(first)}, serveRESP(t, f)
		redis.want("flushall", "+OK")
		want := notificationsOf(t, respPeer{t, second, bufio.NewReader(second)}, func() {
			way(redis, commands)
			markEnds(redis, f)
		})
		got := notificationsOf(t, dialPeer(t, addr), func() {
			p := dialPeer(t, addr)
			way(p, commands)
			markEnds(p, f)
		})
		for key := range want {
			if got[key] != want[key] {
				t.Errorf("%s:\n ours: %s\nRedis: %s", key, got[key], want[key])
			}
		}
	})
}

// The values of these changes do not fit one log entry.
func TestFeedOfLargeUpdates(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	const size, updates = 200 << 10, 30
	run := func(way string) []string {
		return changesOf(t, newExactFake(), func(p respPeer) {
			p.ask("set", "{t}a", strings.Repeat("x", size))
			ways[way](p, slices.Repeat([]string{"append {t}a x"}, updates))
		})["{t}a"]
	}
	want := run("one by one")
	if got := run("pipelined"); !slices.Equal(got, want) {
		t.Errorf("pipelined:\n got %q\nwant %q", got, want)
	}
	got := run("in MULTI")
	if len(got) != len(want) || got[updates] != want[updates] {
		t.Fatalf("in MULTI:\n got %q\nwant %q", got, want)
	}
	for i := range got {
		if got[i] != want[i] && !strings.HasPrefix(got[i], `append "" deleted=false omitted=true`) {
			t.Errorf("in MULTI: change %d is %s, want %s", i, got[i], want[i])
		}
	}
}

func TestPipelinedUpdatesFailOneByOne(t *testing.T) {
	t.Parallel()
	p := dialPeer(t, serveRESP(t, newExactFake()))
	p.ask("hset", "h", "full", strings.Repeat("x", codec.MaxHash-100))
	send(t, p.c, "hset h a 1\r\nhset h b "+strings.Repeat("x", 100)+"\r\nhset h c 1\r\n")
	wantPrefixes(t, p.r, ":1", "-ERR too_large", ":1")
}

func TestExpiryIsRecordedBeforeTheNextWrite(t *testing.T) {
	runFeedTest(t, func(t feedTest) {
		w := t.watch("", "", nil)
		t.do("set k 1 ex 1")
		t.f.advance(time.Second)
		t.do("set k 2", "del k")
		t.sees(w, "set k 1, expired k, set k 2, del k")

		t.do("set k 1 ex 1")
		t.f.advance(time.Second)
		t.do("set k 2 ex 1")
		t.f.advance(time.Second)
		t.sees(w, "set k 1, expired k, set k 2, expired k")
		t.do("set k 3", "set k 4 pxat 1")
		t.sees(w, "set k 3, set k 4, expired k")

		t.do("set k 1 ex 1")
		t.f.advance(10 * time.Minute)
		records, key := t.f.parts[t.f.ring.Locate("b", []byte("k"))], string(codec.RecordKey("b", []byte("k")))
		records[key] = vnode{}.Expire(records[key], t.f.now()) // as the host does
		t.do("set k 2", "del k")
		t.sees(w, "set k 1, set k 2, del k")
	})
}
