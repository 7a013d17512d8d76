package node

import (
	"fmt"
	"slices"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

func TestScanFindsKeysWithTags(t *testing.T) {
	t.Parallel()
	n := testNode(t, Config{Name: "n1", Partitions: 8, Storage: "memory"})
	var want, got []string
	for i := range 60 {
		want = append(want, fmt.Sprint([]string{"", "{a}", "{b}"}[i%3], i))
		mustPut(t, n, want[i], "v")
	}
	for cursor, more := uint64(0), true; more; more = cursor != 0 {
		keys, next, err := n.KV().Scan(t.Context(), "default", cursor, 1, unhurried)
		noError(t, err)
		for _, key := range keys {
			got = append(got, string(key))
		}
		cursor = next
	}
	slices.Sort(want)
	if slices.Sort(got); !slices.Equal(got, want) {
		t.Errorf("scanned %d of %d keys: %v", len(got), len(want), got)
	}
}

func TestHashesAreNotRestoredWhileOldNodesMayJoin(t *testing.T) {
	t.Parallel()
	from := testNode(t, Config{Name: "n1", Partitions: 8, Storage: "memory"})
	to := testNode(t, Config{Name: "n1", Partitions: 8, Storage: "memory", Buckets: "quorum"})
	key := []byte("k")
	p := codec.Program{Steps: []codec.Step{codec.NewStep("hset", key, key, key)}}
	_, err := from.Command(t.Context(), codec.Service, wire.Call{Bucket: "default", Key: key, Body: p.Command()})
	noError(t, err)
	wantErr(t, copyPartitions(t, from, to), client.ErrRefused)
	setExact(t, to, true)
	noError(t, copyPartitions(t, from, to))
	mustGet(t, to, "k", `{"k":"k"}`)
}

func TestExecReadsABucketWithStaleReads(t *testing.T) {
	t.Parallel()
	c, ctx := newUserCluster(t, 1), t.Context()
	_, err := c.nodes[0].view.SetBucket(ctx, "default", wire.BucketChange{R: new(wire.Quorum(1))})
	noError(t, err)
	mustPut(t, c.nodes[0], "k", "v")
	r := c.user(admin.UserRequest{Name: "reader", Role: "read"}).redis()
	r.Do(ctx, "multi")
	r.Do(ctx, "get", "k")
	if got, err := r.Do(ctx, "exec").StringSlice(); !slices.Equal(got, []string{"v"}) {
		t.Errorf("%q, %v", got, err)
	}
}

func TestTransactionsNeedRightsInAllBuckets(t *testing.T) {
	t.Parallel()
	c, ctx, key := newUserCluster(t, 1), t.Context(), []byte("k")
	writer := c.user(admin.UserRequest{Name: "writer", Role: "write", Buckets: []string{"default"}})
	w, r := writer.client(), c.user(admin.UserRequest{Name: "reader", Role: "read"}).client()
	put := func(value string, buckets ...string) func(*client.Tx) error {
		return func(tx *client.Tx) error {
			for _, bucket := range buckets {
				tx.Put(bucket, key, []byte(value))
			}
			return nil
		}
	}
	get := func(bucket string) func(*client.Tx) error {
		return func(tx *client.Tx) error { _, err := tx.Get(bucket, key); return err }
	}
	noError(t, w.Transact(ctx, put("allowed", "default")))
	wantErr(t, w.Transact(ctx, put("denied", "default", "redis-1")), client.ErrForbidden)
	wantErr(t, w.Transact(ctx, get("redis-1")), client.ErrForbidden)
	wantErr(t, r.Transact(ctx, put("denied", "default")), client.ErrForbidden)

	set := codec.Program{Steps: []codec.Step{codec.NewStep("set", key, []byte("denied"))}}
	_, err := r.Query(ctx, codec.Service, client.Call{Bucket: "default", Key: key, Body: set.Query()})
	wantErr(t, err, client.ErrBadRequest)
	_, err = r.Query(ctx, codec.Service, client.Call{Key: []byte("locks"), Body: codec.AppendQuery(nil, codec.QueryGet)})
	wantErr(t, err, client.ErrBadRequest)

	conn := writer.redis()
	for _, args := range [][]any{{"multi"}, {"set", "k", "denied"}, {"select", 1}} {
		noError(t, conn.Do(ctx, args...).Err())
	}
	conn.Do(ctx, "set", "k", "denied")
	if err := conn.Do(ctx, "exec").Err(); !redis.HasErrorPrefix(err, "EXECABORT") {
		t.Errorf("EXEC over two databases: %v", err)
	}
	wantErr(t, r.Transact(ctx, get("redis-1")), client.ErrNotFound)
	mustGet(t, c.nodes[0], "k", "allowed")
}
