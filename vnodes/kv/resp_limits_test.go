package kv

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/memory"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/kv/internal/resp"
)

// serveLimited starts a server, and checks in the end that it has returned its whole budget.
func serveLimited(t *testing.T, store *KV, cfg RESPConfig) string {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() { done <- ServeRESP(t.Context(), ln, store, cfg) }()
	t.Cleanup(func() {
		if err := <-done; err != nil || cfg.Budget.Taken() != 0 {
			t.Errorf("after the stop: %v, %d bytes taken", err, cfg.Budget.Taken())
		}
	})
	return ln.Addr().String()
}

func longSet(size int) string {
	return fmt.Sprintf("*3\r\n$3\r\nSET\r\n$4\r\nlong\r\n$%d\r\n%s\r\n", size, strings.Repeat("x", size))
}

func wantPrefixes(t *testing.T, r *bufio.Reader, prefixes ...string) {
	t.Helper()
	for _, want := range prefixes {
		if line, err := r.ReadString('\n'); !strings.HasPrefix(line, want) {
			t.Fatalf("read %.200q, %v; want %q", line, err, want)
		}
	}
}

func TestRESPBudget(t *testing.T) {
	t.Parallel()
	budget := memory.NewBudget(1 << 20)
	addr := serveLimited(t, newFake(3).kv(), RESPConfig{Budget: budget})
	c, r := rawRESP(t, addr)
	send(t, c, longSet(2<<20)+longSet(500<<10))
	wantPrefixes(t, r, "-OOM too_large", "+OK")
	for i := range 10 {
		send(t, c, fmt.Sprintf("SET %030000d v\r\n", i))
		wantPrefixes(t, r, "+OK")
	}

	holder, held := rawRESP(t, addr)
	send(t, holder, "MULTI\r\n"+longSet(1<<20))
	wantPrefixes(t, held, "+OK", "+QUEUED")
	for _, read := range []string{"MGET long", "GETDEL long", "KEYS *", "SCAN 0 COUNT 100"} {
		send(t, c, read+"\r\n")
		wantPrefixes(t, r, "-TRYAGAIN overload")
	}
	send(t, c, longSet(200<<10)+"SET a 1\r\nMULTI\r\nSET a 2\r\n"+longSet(200<<10)+"EXEC\r\nGET a\r\n")
	wantPrefixes(t, r, "-OOM overload", "+OK", "+OK", "+QUEUED", "-OOM overload", "-EXECABORT", "$1", "1")
	send(t, c, "DEL long\r\n")
	wantPrefixes(t, r, ":1")

	for _, end := range []string{"DISCARD", "RESET"} {
		send(t, holder, end+"\r\nMULTI\r\n"+longSet(1<<20))
		wantPrefixes(t, held, "+", "+OK", "+QUEUED")
	}
	send(t, holder, "EXEC\r\n"+longSet(1<<20))
	wantPrefixes(t, held, "*1", "+OK", "+OK")
}

// charging is a cluster that charges the replies to several queries, as the router does. A reply needs its
// size once more while it is on its way.
type charging struct{ *fakeCluster }

func (c charging) Queries(ctx context.Context, service string, calls []wire.Call, each func(int, []byte, error)) {
	account := memory.AccountOf(ctx)
	c.fakeCluster.Queries(ctx, service, calls, func(i int, reply []byte, err error) {
		if account.Grow(2*len(reply)) != nil {
			each(i, nil, memory.Refusal())
			return
		}
		account.Shrink(len(reply))
		each(i, reply, err)
	})
}

// What cannot fit the budget is too large, also when it is refused a little before the limit.
func TestRESPNeverInvitesAVainRetry(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	const limit, size = 8 << 20, 1 << 20
	f, budget := newExactFake(), memory.NewBudget(limit)
	p := dialPeer(t, serveLimited(t, New(charging{f}, func() int { return f.n }, f.siblings), RESPConfig{Budget: budget}))
	budget.Take(limit / 64) // a node is never quite idle
	defer budget.Give(limit / 64)
	keys := strings.Fields("a b c d e f g h i")
	for _, key := range keys {
		p.ask("set", key, strings.Repeat("x", size))
	}
	tooLarge := func(what, got string) {
		t.Helper()
		if !strings.Contains(got, "too_large") || !strings.Contains(got, "8 MiB") || strings.Contains(got, "again") {
			t.Errorf("%s: %.200s", what, got)
		}
	}
	tooLarge("MGET", p.ask(append([]string{"mget"}, keys...)...))
	p.want("mget a b c d e f", `*["xxx`)

	got := p.ask("multi")
	for got[0] == '+' {
		got = p.ask("set", "k", strings.Repeat("x", 10<<10))
	}
	tooLarge("MULTI", got)
	p.want("discard", "+OK")

	send(t, p.c, "mget "+strings.Join(keys, " none\r\nmget ")+" none\r\n")
	for _, key := range keys {
		if got, err := respAnswer(p.r); !strings.HasPrefix(got, `*["xxx`) {
			t.Errorf("%s in a pipeline: %.200s, %v", key, got, err)
		}
	}
}

func TestRESPStalledCommandEnds(t *testing.T) {
	t.Parallel()
	c, r := rawRESP(t, serveLimited(t, newFake(1).kv(), RESPConfig{Budget: memory.NewBudget(4 << 20), stallTimeout: 50 * time.Millisecond}))
	send(t, c, longSet(1 << 20)[:100])
	if _, err := r.ReadByte(); !errors.Is(err, io.EOF) {
		t.Errorf("got %v, want the connection closed", err)
	}
}

func TestRESPPatternsAreLimited(t *testing.T) {
	t.Parallel()
	c, r := rawRESP(t, serveRESP(t, newFake(1)))
	longest := strings.Repeat("*", resp.MaxPattern)
	send(t, c, "KEYS "+longest+"\r\nKEYS a"+longest+"\r\nSCAN 0 MATCH a"+longest+"\r\n")
	wantPrefixes(t, r, "*0", "-ERR too_large", "-ERR too_large")
}

// slowCover is a cluster whose listings end only when they are cancelled.
type slowCover struct {
	*fakeCluster
	ended chan error
}

func (s slowCover) Cover(ctx context.Context, _ string, _ []byte, _ wire.Quorum, _ func(ring.Partition, ring.NodeID, *wire.Item) error) (bool, []ring.Partition, error) {
	<-ctx.Done()
	s.ended <- ctx.Err()
	return false, nil, ctx.Err()
}

func TestRESPReadsEndWhenTheClientHasGone(t *testing.T) {
	testenv.Long(t)
	if runtime.GOOS != "linux" {
		t.Skip("hang-ups are detected on Linux only")
	}
	t.Parallel()
	commands := []string{"KEYS *", "SCAN 0", "DBSIZE"}
	slow := slowCover{newFake(1), make(chan error, len(commands))}
	addr := serveLimited(t, New(slow, func() int { return 1 }, slow.siblings), RESPConfig{})
	for _, command := range commands {
		c, _ := rawRESP(t, addr)
		send(t, c, command+"\r\n")
		_ = c.Close()
	}
	for range commands {
		if err := <-slow.ended; !errors.Is(err, context.Canceled) {
			t.Errorf("a listing ended with %v, want it cancelled", err)
		}
	}
}
