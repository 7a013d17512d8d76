package mission

import (
	"errors"
	"maps"
	"slices"
	"testing"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/ringcoretest"
)

// The Riak Core Tutorial, with its 64 partitions and one replica: ping, put, get, delete, coverage, a node that
// leaves, and a fallback for one that is down.
func TestTutorial(t *testing.T) {
	const bucket = "default"
	ringcoretest.Simulate(t, 3, ringcore.Config{Partitions: 64, Replicas: 1}, func(t *testing.T, c *ringcoretest.Cluster) {
		ctx := t.Context()
		cl := c.Client(client.Config{})
		put := func(key, value string) {
			t.Helper()
			must(t, cl.Put(ctx, bucket, []byte(key), []byte(value), client.WriteOptions{}))
		}
		wantK1 := func(when, value string) {
			t.Helper()
			got, err := cl.Get(ctx, bucket, []byte("k1"), client.ReadOptions{})
			must(t, err)
			want(t, "k1 "+when, string(got.Value), value)
		}
		ownerOfK1 := func() *ringcore.Node {
			t.Helper()
			pong, err := cl.Ping(ctx, []byte("k1"))
			must(t, err)
			return c.Node(slices.IndexFunc(c.Nodes(), func(n *ringcore.Node) bool { return n.Info().Name == pong.Node }))
		}

		for _, key := range []string{"k1", "k2", "k100", "k101"} {
			put(key, "hello")
		}
		old, err := cl.Delete(ctx, bucket, []byte("k2"), client.WriteOptions{})
		must(t, err)
		want(t, "the deleted value", string(old.Value), "hello")
		_, err = cl.Get(ctx, bucket, []byte("k2"), client.ReadOptions{})
		want(t, "k2 is not found", errors.Is(err, client.ErrNotFound), true)

		listed := make(map[string]int)
		_, err = cl.Keys(ctx, bucket, client.CoverOptions{}, func(it *client.Item) error {
			listed[string(it.Key)]++
			return nil
		})
		must(t, err)
		if !maps.Equal(listed, map[string]int{"k1": 1, "k100": 1, "k101": 1}) {
			t.Fatalf("the keys, and how often each is listed: %v", listed)
		}

		c.Leave(ownerOfK1())
		c.Settle()
		wantK1("after its node has left", "hello")

		owner := ownerOfK1()
		c.Crash(owner)
		c.Settle()
		put("k1", "newvalue")
		wantK1("at the fallback", "newvalue")
		c.Restart(owner)
		c.Settle()
		wantK1("after its node is back", "newvalue")
	})
}
