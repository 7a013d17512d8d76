package placement

import (
	"context"
	"testing"
	"time"

	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
)

const largeValue = 900_000

// narrow runs a story in which a largeValue takes 6 s from one region to another. The leaders are not in the client's.
func narrow(t *testing.T, run func(ctx context.Context, c cluster, cl *client.Client)) {
	t.Helper()
	story(t, small, func(c cluster) {
		c.Fill(keys, "v")
		c.post("set", `{"leader_zones":["c"],"commit":true}`, 200)
		c.awaitLeads(leads{"n3": 8})
		c.spread(sim.ThreeRegions(far).Limited(largeValue / 6))
		ctx, cancel := context.WithTimeout(c.t.Context(), 2*time.Minute)
		defer cancel()
		run(ctx, c, c.Client(client.Config{Timeout: time.Minute}))
	})
}

func TestWatcherGetsALargeValueOverANarrowLink(t *testing.T) {
	narrow(t, func(ctx context.Context, c cluster, cl *client.Client) {
		ofClient, err := cl.Watch(ctx, "default", nil, "")
		c.Must(err)
		ofNode, err := c.Node(1).KV().Watch(ctx, "default", nil, "")
		c.Must(err)
		c.Must(cl.Put(ctx, "default", []byte("k"), make([]byte, largeValue), client.WriteOptions{}))
		for i, w := range []*client.Watcher{ofClient, ofNode} {
			if change, err := w.Next(ctx); err != nil || len(change.Value) != largeValue {
				c.t.Errorf("watcher %d got %d bytes: %v", i, len(change.Value), err)
			}
		}
	})
}

// The first attempt loses its primary lock while the value travels.
func TestSlowTransactionIsRepeatedOnlyOnce(t *testing.T) {
	narrow(t, func(ctx context.Context, c cluster, cl *client.Client) {
		r := c.Node(0).Parts().Meta.Ring()
		keyOf := make([][]byte, r.Q())
		for i := range keys {
			key := []byte(testcluster.Key(i))
			keyOf[r.Locate("default", key)] = key
		}
		before := c.ClientMachine().Sent().Bytes
		c.Must(cl.Transact(ctx, func(tx *client.Tx) error {
			tx.Put("default", keyOf[0], nil)
			tx.Put("default", keyOf[1], make([]byte, largeValue))
			return nil
		}))
		if copies := (c.ClientMachine().Sent().Bytes - before) / largeValue; copies > 2 {
			c.t.Errorf("the client has sent its value %d times", copies)
		}
	})
}
