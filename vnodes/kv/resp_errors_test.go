package kv

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// refuses makes all that the cluster is asked for fail as refuse says.
func (f *fakeCluster) refuses(refuse func(wire.Op, *wire.Call) error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.refuse = refuse
}

// The first word of an error is what docs/reference/errors.md says of its code, and TRYAGAIN, after which
// clients repeat a command by themselves, stands only where no command ran.
func TestRESPErrorsSayWhatRan(t *testing.T) {
	b, err := os.ReadFile(filepath.Join("..", "..", "docs", "reference", "errors.md"))
	if err != nil {
		t.Fatal(err)
	}
	f := newFake(3)
	c, r := rawRESP(t, serveRESP(t, f))
	word := func(command string) string {
		t.Helper()
		send(t, c, command+"\r\n")
		line, err := r.ReadString('\n')
		if err != nil || line[0] != '-' {
			t.Fatalf("%s: %q, %v", command, line, err)
		}
		return line[1:strings.IndexByte(line, ' ')]
	}
	rows := regexp.MustCompile("(?m)^\\| (\\d+) \\| `([a-z_]+)` \\| \\d+ \\| ([^|]*) \\|[^|]*\\| ([^|]*) \\|").FindAllStringSubmatch(string(b), -1)
	if len(rows) < 25 {
		t.Fatalf("%d codes in errors.md", len(rows))
	}
	for _, row := range rows {
		var code wire.Code
		_, _ = fmt.Sscan(row[1], &code)
		if code == wire.OK || code == wire.NotFound {
			continue
		}
		want, ran := row[3], row[4] != "no" && code != wire.Internal
		if ran != (want == "MAYBE") {
			t.Errorf("errors.md has %s for %s, and of whether it ran: %s", want, row[2], row[4])
		}
		f.refuses(func(wire.Op, *wire.Call) error { return wire.Errorf(code, "1 of 2") })
		for _, command := range []string{
			"SET a 1", "SET a 1 NX", "SET a 1 GET", "SETNX a 1", "GETSET a 1", "GETDEL a", "GETEX a EX 5", "SETEX a 5 1", "DEL a", "MSET a 1",
			"EXPIRE a 5", "EXPIRE a 5 NX", "EXPIRE a -1", "PERSIST a",
		} {
			if got := word(command); got != want {
				t.Errorf("%s ends with %s: %s, want %s", command, code, got, want)
			}
		}
		if want == "MAYBE" {
			want = "TRYAGAIN"
		}
		for _, command := range []string{"GET a", "MGET a b", "EXISTS a b", "TTL a", "TYPE a", "STRLEN a"} {
			if got := word(command); got != want {
				t.Errorf("%s ends with %s: %s, want %s", command, code, got, want)
			}
		}
		if want == "TRYAGAIN" { // of several keys some may have been written
			for _, command := range []string{"MSET a 1 b 2", "DEL a b", "UNLINK a b"} {
				if got := word(command); got != "MAYBE" {
					t.Errorf("%s ends with %s: %s", command, code, got)
				}
			}
		}
	}
	f.refuses(nil)
	f.mu.Lock()
	f.down[1] = true
	f.mu.Unlock()
	for command, want := range map[string]string{"KEYS *": "TRYAGAIN", "DBSIZE": "TRYAGAIN", "SCAN 0": "TRYAGAIN", "FLUSHDB": "MAYBE", "FLUSHALL": "MAYBE"} {
		if got := word(command); got != want {
			t.Errorf("%s with a partition down: %s, want %s", command, got, want)
		}
	}
}

// go-redis, as it comes, repeats a command after TRYAGAIN, and a whole pipeline if its first
// answer is that. What has run once must not run again.
func TestRESPClientsRepeatOnlyWhatDidNotRun(t *testing.T) {
	f := newFake(3)
	r := redis.NewClient(&redis.Options{Addr: serveRESP(t, f)})
	t.Cleanup(func() { _ = r.Close() })
	ctx := t.Context()
	if err := r.Ping(ctx).Err(); err != nil {
		t.Fatal(err)
	}
	var asked, writes atomic.Int64
	lost := func(code wire.Code) func(wire.Op, *wire.Call) error {
		asked.Store(0)
		return func(op wire.Op, c *wire.Call) error {
			if op == wire.OpCommand {
				asked.Add(1)
				return wire.Errorf(code, "the answer got lost")
			}
			return nil
		}
	}
	f.refuses(lost(wire.Maybe))
	if ok, err := r.SetNX(ctx, "lock", "me", 0).Result(); err == nil || ok || asked.Load() != 1 {
		t.Errorf("a lost answer to SET NX: %v, %v, sent %d times", ok, err, asked.Load())
	}
	f.refuses(lost(wire.Unavailable))
	if err := r.SetNX(ctx, "lock", "me", 0).Err(); err == nil || asked.Load() < 2 {
		t.Errorf("nobody to take a SET NX: %v, sent %d times", err, asked.Load())
	}
	f.refuses(func(op wire.Op, c *wire.Call) error {
		if string(c.Key) == "away" {
			return wire.Errorf(wire.Unavailable, "nobody has it")
		}
		if op == wire.OpCommand {
			writes.Add(1)
		}
		return nil
	})
	cmds, _ := r.Pipelined(ctx, func(p redis.Pipeliner) error {
		p.Get(ctx, "away")
		p.SetNX(ctx, "lock", "me", 0)
		return nil
	})
	if ok, err := cmds[1].(*redis.BoolCmd).Result(); !ok || err != nil || writes.Load() != 1 {
		t.Errorf("SET NX behind a GET that fails: %v, %v, written %d times", ok, err, writes.Load())
	}
	long := strings.Repeat("x", 1<<20) // arrives after the GET has been answered
	cmds, _ = r.Pipelined(ctx, func(p redis.Pipeliner) error {
		p.Get(ctx, "away")
		p.SetNX(ctx, "long", long, 0)
		return nil
	})
	if ok, err := cmds[1].(*redis.BoolCmd).Result(); !ok || err != nil || writes.Load() != 2 {
		t.Errorf("a long SET NX behind a GET that fails: %v, %v, written %d times", ok, err, writes.Load())
	}
}

// A bucket may ask for more replicas than there are. No retry helps, and nothing has run.
func TestRESPImpossibleQuorum(t *testing.T) {
	f := newFake(3)
	f.refuses(func(wire.Op, *wire.Call) error {
		return wire.Errorf(wire.QuorumNotMet, "r=4 cannot be met: asked 4 of 3 slots")
	})
	p := dialPeer(t, serveRESP(t, f))
	p.want("get a", "-ERR quorum_not_met: r=4")
	p.want("set a 1", "-ERR quorum_not_met: r=4")
	if w := serveKey(f, "GET", ""); strings.Contains(w.Body.String(), "again") {
		t.Errorf("over HTTP: %s", w.Body)
	}
}
