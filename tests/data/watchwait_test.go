package data

import (
	"context"
	"fmt"
	"iter"
	"testing"
	"time"

	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/vnodes/kv"
)

// watchEverywhere keeps watchers of a client and of n in Next, and has them yield event and key.
func watchEverywhere(t *testing.T, c *cluster, n *node.Node) (all []*reader) {
	remote, err := c.Client(client.Config{}).Watch(t.Context(), testcluster.Bucket, nil, "")
	noError(t, err)
	for _, w := range []*client.Watcher{remote, watchBucket(t, n, testcluster.Bucket)} {
		all = append(all, read(t, func(ctx context.Context) iter.Seq2[string, error] {
			return func(yield func(string, error) bool) {
				for ctx.Err() == nil {
					change, err := w.Next(ctx)
					yield(change.Event+" "+string(change.Key), err)
				}
			}
		}))
	}
	return all
}

// queriesSoFar is how many queries of callers the nodes have answered.
func queriesSoFar(c *cluster) (n uint64) {
	for _, node := range c.Nodes() {
		for _, r := range node.Parts().Router.Requests() {
			if r.Query {
				n += r.Codes[wire.OK]
			}
		}
	}
	return n
}

func TestWatchersWaitWithoutPolling(t *testing.T) {
	t.Parallel()
	for _, replicas := range []int{1, 3} {
		subStory(t, fmt.Sprint(replicas, " replicas"), 3, node.Config{Replicas: replicas, Partitions: 8}, func(t *testing.T, c *cluster) {
			stays := c.Others(c.Leader("k"))[0]
			all := watchEverywhere(t, c, stays)
			time.Sleep(2 * time.Second)
			before := queriesSoFar(c)
			if time.Sleep(15 * time.Second); before == 0 || queriesSoFar(c) != before {
				t.Fatalf("%d queries have become %d while nothing changed", before, queriesSoFar(c))
			}
			c.PutAt(stays, "k", "1")
			wantAll(all, "set k", time.Millisecond)

			noError(t, stays.KV().Put(t.Context(), testcluster.Bucket, []byte("k"), nil, kv.Options{Expires: time.Now().Add(2 * time.Second)}))
			wantAll(all, "set k", 5*time.Millisecond)
			wantAll(all, "expired k", 2100*time.Millisecond)

			old := c.Leader("k")
			c.Kill(old)
			c.Restart(old)
			c.Settle()
			time.Sleep(8 * time.Second)
			c.PutAt(stays, "k", "2")
			wantAll(all, "set k", time.Millisecond)
		})
	}
}

func TestWatchersPollWithoutTheCapability(t *testing.T) {
	simulate(t, 3, node.Config{Partitions: 8, Hold: map[string]int{wire.FollowCapability: 0}}, func(t *testing.T, c *cluster) {
		all := watchEverywhere(t, c, c.Node(0))
		time.Sleep(10 * time.Second)
		before := queriesSoFar(c)
		if time.Sleep(5 * time.Second); queriesSoFar(c)-before > 2*8*11 {
			t.Errorf("%d queries in 5 s", queriesSoFar(c)-before)
		}
		c.Put("k", "1")
		wantAll(all, "set k", 600*time.Millisecond)
	})
}
