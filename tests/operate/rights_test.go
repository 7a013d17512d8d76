package operate

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net/http"
	"testing"

	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/vnodes/kv"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// resp is one connection that has sent AUTH.
func (who *caller) resp() *testcluster.RESP {
	who.t.Helper()
	conn, err := who.dial(who.t.Context(), "tcp", who.at.RESPAddr)
	who.c.Must(err)
	r := testcluster.NewRESP(who.t, conn)
	r.Want("OK", "auth", who.name, who.token)
	return r
}

func wantErrorIs(t *testing.T, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Fatalf("error %v, want %v", got, want)
	}
}

func TestExecReadsABucketWithStaleReads(t *testing.T) {
	secureStory(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		_, err := c.Node(0).Admin().SetBucket(t.Context(), "default", wire.BucketChange{R: new(wire.Quorum(1))})
		c.Must(err)
		c.Put("k", "v")
		r := addUser(t, c, "reader", "read").resp()
		r.Want("OK", "multi")
		r.Want("QUEUED", "get", "k")
		r.Want("[v]", "exec")
	})
}

func TestTransactionsNeedRightsInAllBuckets(t *testing.T) {
	secureStory(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		ctx, key := t.Context(), []byte("k")
		writer := addUser(t, c, "writer", "write", "default")
		w, r := writer.client(), addUser(t, c, "reader", "read").client()
		put := func(value string, buckets ...string) func(*client.Tx) error {
			return func(tx *client.Tx) error {
				for _, bucket := range buckets {
					tx.Put(bucket, key, []byte(value))
				}
				return nil
			}
		}
		getOther := func(tx *client.Tx) error { _, err := tx.Get("redis-1", key); return err }
		c.Must(w.Transact(ctx, put("allowed", "default")))
		wantErrorIs(t, w.Transact(ctx, put("denied", "default", "redis-1")), client.ErrForbidden)
		wantErrorIs(t, w.Transact(ctx, getOther), client.ErrForbidden)
		wantErrorIs(t, r.Transact(ctx, put("denied", "default")), client.ErrForbidden)

		set := codec.Program{Steps: []codec.Step{codec.NewStep("set", key, []byte("denied"))}}
		_, err := r.Query(ctx, codec.Service, client.Call{Bucket: "default", Key: key, Body: set.Query()})
		wantErrorIs(t, err, client.ErrBadRequest)
		_, err = r.Query(ctx, codec.Service, client.Call{Key: []byte("locks"), Body: codec.AppendQuery(nil, codec.QueryGet)})
		wantErrorIs(t, err, client.ErrBadRequest)

		conn := writer.resp()
		conn.Want("OK", "multi")
		conn.Want("QUEUED", "set", "k", "denied")
		conn.Want("QUEUED", "select", 1)
		conn.Do("set", "k", "denied")
		conn.Want("-EXECABORT", "exec")
		wantErrorIs(t, r.Transact(ctx, getOther), client.ErrNotFound)
		c.WantGet("k", "allowed")
	})
}

func TestWatchAsReader(t *testing.T) {
	secureStory(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		ctx, n, reader := t.Context(), c.Node(0), addUser(t, c, "reader", "read", "default")
		foreign, err := n.KV().Watch(ctx, "redis-1", nil, "")
		c.Must(err)
		cl := reader.client()
		w, err := cl.Watch(ctx, "default", nil, "")
		c.Must(err)
		_, err = cl.Watch(ctx, "redis-1", nil, foreign.Position())
		wantErrorIs(t, err, client.ErrForbidden)
		for query, want := range map[string]int{"bucket=redis-1": 403, "from=x": 400, "from=" + string(foreign.Position()): http.StatusGone} {
			if got := reader.status("GET", "/v1/watch?"+query); got != want {
				t.Errorf("%s: status %d, want %d", query, got, want)
			}
		}
		sub := reader.resp()
		receives := func(want string) {
			t.Helper()
			c.Must(testcluster.Mentions(fmt.Sprint(sub.TryReceive()), want))
		}
		sub.Want("-NOPERM", "psubscribe", "__keyspace@1__:*")
		sub.Want("[psubscribe __keyspace@* 1]", "psubscribe", "__keyspace@*")

		c.Must(n.KV().Put(ctx, "redis-1", []byte("secret"), []byte("v"), kv.Options{}))
		c.Put("a", "v")
		if change, err := w.Next(ctx); fmt.Sprintf("%s %s %s", change.Event, change.Key, change.Value) != "set a v" {
			t.Errorf("%+v, %v", change, err)
		}
		receives("__keyspace@0__:a")
		c.Put("\xff", "v")
		receives("__keyspace@0__:\xff")
		events := bufio.NewReader(reader.request("GET", "/v1/watch?from=x", nil, "Last-Event-ID", string(w.Position())).Body)
		c.Must(testcluster.Mentions(fmt.Sprint(events.ReadString('}')), `{"event":"set","key":"/w==","value":"dg==","encoding":"base64"`))

		removeUser(t, c, reader.name)
		_, err = w.Next(ctx)
		wantErrorIs(t, err, client.ErrUnauthenticated)
		_, err = io.ReadAll(events)
		c.Must(err)
		c.Put("b", "v")
		receives("EOF")
	})
}
