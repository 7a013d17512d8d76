package kv

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/kv/kvcall"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
	"github.com/ringcore/ringcore/vnodes/kv/feed"
)

// feedTest is a bucket of a fake cluster, in a synctest bubble.
type feedTest struct {
	*testing.T
	f *fakeCluster
}

func runFeedTest(t *testing.T, test func(feedTest)) {
	bubble.Run(t, func(t *testing.T) { test(feedTest{t, newExactFake()}) })
}

func (t feedTest) is(got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Fatalf("error %v, want %v", got, want)
	}
}

func (t feedTest) watch(prefix string, from feed.Position, want error) *feed.Watcher {
	t.Helper()
	w, err := t.f.kv().Watch(t.Context(), "b", []byte(prefix), from)
	t.is(err, want)
	return w
}

func (t feedTest) do(commands ...string) {
	t.Helper()
	for _, command := range commands {
		var step codec.Step
		for word := range strings.FieldsSeq(command) {
			step = append(step, []byte(word))
		}
		part := codec.Part{Bucket: "b", Key: step[1], Program: codec.Program{Steps: []codec.Step{step}, Strict: true}}
		_, err := t.f.kv().call.Run(t.Context(), part, kvcall.Options{})
		t.is(err, nil)
	}
}

// readAll returns the changes that w has.
func (t feedTest) readAll(w *feed.Watcher) (all []string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
	defer cancel()
	for {
		c, err := w.Next(ctx)
		if err != nil {
			t.is(err, context.DeadlineExceeded)
			return all
		}
		all = append(all, strings.TrimSpace(fmt.Sprintf("%s %s %s", c.Event, c.Key, c.Value)))
	}
}

func (t feedTest) sees(w *feed.Watcher, want string) {
	t.Helper()
	if got := strings.Join(t.readAll(w), ", "); got != want {
		t.Fatalf("changes %q, want %q", got, want)
	}
}

func TestFeedPositions(t *testing.T) {
	runFeedTest(t, func(t feedTest) {
		t.do("set k 0")
		w := t.watch("k", "", nil)
		t.do("set k 1", "set other 1", "incr k", "del k", "del k", "hset k f v")
		_, err := w.Next(t.Context())
		t.is(err, nil)
		early, rest := w.Position(), `incrby k 2, del k, hset k {"f":"v"}`
		t.sees(w, rest)
		t.watch("", early[:len(early)-2], &wire.Error{Code: wire.BadRequest})

		t.f.advance(59 * time.Minute)
		t.sees(t.watch("k", early, nil), rest)
		t.f.advance(59 * time.Minute)
		t.watch("k", early, codec.ErrPositionGone)
		t.do("set k 3")
		t.sees(t.watch("k", w.Position(), nil), "set k 3")
	})
}

func TestFeedMergesAPollByTime(t *testing.T) {
	runFeedTest(t, func(t feedTest) {
		w, commands := t.watch("", "", nil), "set a 1, set b 1, set c 1, set d 1, del b, del a"
		for command := range strings.SplitSeq(commands, ", ") {
			t.f.advance(time.Microsecond)
			t.do(command)
		}
		t.sees(w, commands)
	})
}

func TestFeedNeverSkipsAGap(t *testing.T) {
	for name, interrupt := range map[string]func(*fakeCluster){
		"unwatched": func(f *fakeCluster) { f.advance(2 * time.Hour) },
		"quorum":    func(f *fakeCluster) { f.ring.Policy.Default.Exact = false },
	} {
		t.Run(name, func(t *testing.T) {
			runFeedTest(t, func(t feedTest) {
				w := t.watch("", "", nil)
				interrupt(t.f)
				t.is(t.f.kv().Put(t.Context(), "b", []byte("k"), nil, Options{}), nil)
				t.f.ring.Policy.Default.Exact = true
				t.watch("", "", nil)
				t.watch("", w.Position(), codec.ErrPositionGone)
				_, err := w.Next(t.Context())
				t.is(err, codec.ErrPositionGone)
			})
		})
	}
}

func TestFeedSurvivesAnOutage(t *testing.T) {
	runFeedTest(t, func(t feedTest) {
		w, down := t.watch("", "", nil), wire.Errorf(wire.Unavailable, "down")
		t.do("set k 1")
		t.f.refuses(func(wire.Op, *wire.Call) error { return down })
		_, err := w.Next(t.Context())
		t.is(err, down)
		t.f.refuses(nil)
		t.sees(w, "set k 1")
	})
}

func TestFeedExpiry(t *testing.T) {
	testenv.Long(t)
	runFeedTest(t, func(t feedTest) {
		const older = 1200 // several requests' work, all due in one millisecond
		for i := range older {
			t.do(fmt.Sprintf("set {k}%d v ex 100", i))
		}
		w := t.watch("", "", nil)
		t.do("set k 1 ex 5", "del k", "set k 2 ex 10", "expire k 20")
		t.f.advance(15 * time.Second)
		t.sees(w, "set k 1, del k, set k 2, expire k 2")
		t.f.advance(5 * time.Second)
		t.sees(w, "expired k")
		t.f.advance(80 * time.Second)
		if got := strings.Count(fmt.Sprint(t.readAll(w)), "expired"); got != older {
			t.Errorf("%d of the %d values from before the watch expired", got, older)
		}
	})
}

func TestKeyspaceNotifications(t *testing.T) {
	for _, proto := range []int{2, 3} {
		ctx, r := t.Context(), redisClient(t, serveRESP(t, newExactFake()), proto)
		wantReply(t, "config", r.ConfigSet(ctx, "notify-keyspace-events", "KEA"), "OK")
		sub := r.PSubscribe(ctx, "__keyspace@*__:k*")
		defer sub.Close()
		receives := func(messages ...string) {
			t.Helper()
			for _, want := range messages {
				if got, err := sub.ReceiveTimeout(ctx, time.Minute); fmt.Sprint(got) != want {
					t.Fatalf("RESP%d: %v, %v; want %s", proto, got, err, want)
				}
			}
		}
		sub.Subscribe(ctx, "__keyevent@0__:del")
		sub.Ping(ctx, "hi")
		receives("psubscribe: __keyspace@*__:k*", "subscribe: __keyevent@0__:del", "Pong<hi>")
		r.Set(ctx, "other", 1, 0)
		r.Eval(ctx, "return redis.call('incr', KEYS[1])", []string{"k"})
		r.Del(ctx, "k")
		receives("Message<__keyspace@0__:k: incrby>", "Message<__keyspace@0__:k: del>", "Message<__keyevent@0__:del: k>")
		sub.PUnsubscribe(ctx)
		receives("punsubscribe: __keyspace@*__:k*")
		r.FlushDB(ctx)
		receives("Message<__keyevent@0__:del: other>")
	}
}

func TestSubscribedConnection(t *testing.T) {
	c, r := rawRESP(t, serveRESP(t, newFake(3)))
	send(t, c, "SUBSCRIBE a __keyevent@0__:set\r\nUNSUBSCRIBE\r\nSUBSCRIBE a\r\nGET k\r\nRESET\r\nGET k\r\n")
	wantPrefixes(t, r, "-ERR not_supported")
	wantBytes(t, r, "*3\r\n$11\r\nunsubscribe\r\n$-1\r\n:0\r\n*3\r\n$9\r\nsubscribe\r\n$1\r\na\r\n:1\r\n")
	wantPrefixes(t, r, "-ERR Can't execute 'get'", "+RESET", "$-1")
}
