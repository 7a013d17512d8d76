package kv

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes/kv/internal/resp"
)

func TestRESPMulti(t *testing.T) {
	f := newFake(3)
	c, r := rawRESP(t, serveRESP(t, f))
	for _, x := range []struct{ what, in, out string }{
		{"one after another", "MULTI\r\nSET a 1\r\nGET a\r\nDEL a\r\nGET a\r\nEXEC\r\n", "+OK\r\n" + strings.Repeat("+QUEUED\r\n", 4) + "*4\r\n+OK\r\n$1\r\n1\r\n:1\r\n$-1\r\n"},
		{"an error in its place", "MULTI\r\nSET a 1 NO\r\nSET a 2\r\nEXEC\r\n", "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n-ERR syntax error\r\n+OK\r\n"},
		{"an unknown command", "MULTI\r\nSET a 3\r\nLPOP a\r\nSET a 4\r\nEXEC\r\nGET a\r\n", "+OK\r\n+QUEUED\r\n-ERR unknown command 'LPOP', with args beginning with: 'a' \r\n+QUEUED\r\n" +
			"-EXECABORT Transaction discarded because of previous errors.\r\n$1\r\n2\r\n"},
		{"a missing argument", "MULTI\r\nSET a\r\nEXEC\r\nGET a\r\n", "+OK\r\n-ERR wrong number of arguments for 'set' command\r\n-EXECABORT Transaction discarded because of previous errors.\r\n$1\r\n2\r\n"},
		{"DISCARD", "MULTI\r\nSET a 5\r\nDISCARD\r\nGET a\r\nEXEC\r\n", "+OK\r\n+QUEUED\r\n+OK\r\n$1\r\n2\r\n-ERR EXEC without MULTI\r\n"},
		{"nothing", "MULTI\r\nEXEC\r\n", "+OK\r\n*0\r\n"},
		{"another database", "MULTI\r\nSELECT 3\r\nSET a 6\r\nEXEC\r\nGET a\r\nSELECT 0\r\nGET a\r\n", "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n+OK\r\n+OK\r\n$1\r\n6\r\n+OK\r\n$1\r\n2\r\n"},
		{"WATCH", "WATCH a\r\nUNWATCH\r\n", "-ERR not_supported: this needs an exact bucket, and \"default\" is a quorum bucket: run ringcore bucket set default exact=true\r\n+OK\r\n"},
	} {
		t.Run(x.what, func(t *testing.T) {
			send(t, c, x.in)
			wantBytes(t, r, x.out)
		})
	}
}

// In a quorum bucket, each command of a transaction waits for the one before.
func TestRESPMultiKeepsTheOrder(t *testing.T) {
	f := newFake(3)
	r := redisClient(t, serveRESP(t, f), 3)
	var under, most atomic.Int64
	f.before = func(context.Context, *wire.Call) {
		if n := under.Add(1); n > most.Load() {
			most.Store(n)
		}
	}
	f.refuses(func(wire.Op, *wire.Call) error { under.Add(-1); return nil })
	cmds, err := r.TxPipelined(t.Context(), func(p redis.Pipeliner) error {
		for i := range 500 {
			p.Set(t.Context(), fmt.Sprint(i), i, 0)
			p.Get(t.Context(), fmt.Sprint(i/2))
		}
		return nil
	})
	if err != nil || len(cmds) != 1000 || most.Load() != 1 {
		t.Errorf("%d answers, %v, up to %d at once", len(cmds), err, most.Load())
	}
	for i, cmd := range cmds {
		if get, ok := cmd.(*redis.StringCmd); ok && get.Val() != fmt.Sprint(i/4) {
			t.Errorf("command %d: %v", i, get)
		}
	}
}

// What is queued is kept in memory, so it has an end.
func TestRESPMultiHasBounds(t *testing.T) {
	testenv.Long(t)
	f := newFake(1)
	c, r := rawRESP(t, serveRESP(t, f))
	value := strings.Repeat("x", 8<<20)
	send(t, c, "MULTI\r\n")
	wantBytes(t, r, "+OK\r\n")
	for i := range resp.MaxTxBytes/len(value) + 1 {
		send(t, c, fmt.Sprintf("*3\r\n$3\r\nSET\r\n$1\r\n%d\r\n$%d\r\n%s\r\n", i, len(value), value))
		if i < resp.MaxTxBytes/len(value)-1 {
			wantBytes(t, r, "+QUEUED\r\n")
		}
	}
	wantBytes(t, r, "-ERR too_large: a transaction may have ")
	if _, err := r.ReadString('\n'); err != nil {
		t.Fatal(err)
	}
	if _, err := r.ReadString('\n'); err != nil {
		t.Fatal(err)
	}
	send(t, c, "EXEC\r\nDBSIZE\r\n")
	wantBytes(t, r, "-EXECABORT Transaction discarded because of previous errors.\r\n:0\r\n")
}
