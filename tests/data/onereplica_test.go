package data

import (
	"context"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/vnodes/kv"
)

var exactWithOneReplica = node.Config{Partitions: 8, Replicas: 1, Buckets: "exact"}

func ownerOf(c *cluster, key string) *node.Node {
	list, err := c.Node(0).Admin().Preflist(context.Background(), "default", []byte(key), 1)
	c.Must(err)
	return c.Named(list[0].Node)
}

// A fallback cannot judge a delete or take part in a transaction, and in a partition it would answer beside the owner.
func TestExactBucketHasNoFallback(t *testing.T) {
	t.Parallel()
	testcluster.Simulate(t, 3, exactWithOneReplica, func(t *testing.T, c *cluster) {
		c.Put("a", "1")
		owner, cl := ownerOf(c, "a"), c.Client(client.Config{})
		c.Crash(owner)
		time.Sleep(time.Second)
		c.WantError(c.Node(0).KV().Put(t.Context(), "default", []byte("a"), []byte("2"), kv.Options{}), "unavailable")
		c.WantError(cl.Put(t.Context(), "default", []byte("a"), []byte("2"), client.WriteOptions{}), "unavailable")
		if reply := c.RESP(c.Node(0)).Do("mset", "a", 2, "b", 2, "c", 2, "d", 2, "e", 2); !strings.Contains(reply, "unavailable") {
			t.Errorf("MSET: %s", reply)
		}
		c.Restart(owner)
		c.AwaitHealthy()
		c.WantGet("a", "1")
		for _, key := range []string{"b", "c", "d", "e"} {
			c.WantGet(key, "")
		}
	})
}

func TestExactPutRunsOnceAtAHungOwner(t *testing.T) {
	t.Parallel()
	testcluster.Simulate(t, 3, exactWithOneReplica, func(t *testing.T, c *cluster) {
		owner, cl := ownerOf(c, "a"), c.Client(client.Config{})
		feed, err := cl.Watch(t.Context(), "default", nil, "")
		c.Must(err)
		c.Machine(owner).SetDisk(func(d *sim.Disk) { d.Hung = true })
		c.WantError(c.Others(owner)[0].KV().Put(t.Context(), "default", []byte("a"), []byte("1"), kv.Options{}))
		c.WantError(cl.Put(t.Context(), "default", []byte("a"), []byte("2"), client.WriteOptions{}))
		c.Heal()
		c.Put("a", "3")
		for _, want := range []string{"1", "2", "3"} {
			if change, err := feed.Next(t.Context()); err != nil || string(change.Value) != want {
				t.Fatalf("the feed goes on with %q, %v; want %s", change.Value, err, want)
			}
		}
	})
}

// The write is in the memtable, and may be on the disk.
func TestFailedSyncLeavesTheOutcomeOpen(t *testing.T) {
	t.Parallel()
	testcluster.Simulate(t, 1, exactWithOneReplica, func(t *testing.T, c *cluster) {
		c.Put("a", "1")
		n := c.Node(0)
		c.Machine(n).SetDisk(func(d *sim.Disk) { d.Fault = func(string, string) error { return syscall.EIO } })
		c.WantError(n.KV().Put(t.Context(), "default", []byte("a"), []byte("2"), kv.Options{}), wire.Maybe.String()+":")
		c.Kill(n)
	})
}

// A fallback has only the siblings that were written during the outage.
func TestFallbackAnswersNoPartOfTheSiblings(t *testing.T) {
	t.Parallel()
	testcluster.Simulate(t, 3, node.Config{Partitions: 8, Replicas: 1}, func(t *testing.T, c *cluster) {
		_, err := c.Node(0).Admin().SetBucket(t.Context(), "default", wire.BucketChange{Siblings: new(true)})
		c.Must(err)
		c.Put("a", "1")
		owner := ownerOf(c, "a")
		c.Crash(owner)
		c.Put("a", "2")
		_, err = c.Node(0).KV().Get(t.Context(), "default", []byte("a"), kv.Options{})
		c.WantError(err, "unavailable", "siblings")
		obj, err := c.Restart(owner).KV().Get(t.Context(), "default", []byte("a"), kv.Options{})
		if err != nil || len(obj.Siblings) != 2 {
			t.Errorf("the owner has %+v, %v", obj, err)
		}
	})
}

// Its writes go to a fallback from the moment of the failure, and it takes a while to stop.
func TestOwnerWithAFailedLogAnswersNothingOld(t *testing.T) {
	t.Parallel()
	testcluster.Simulate(t, 3, node.Config{Partitions: 8, Replicas: 1}, func(t *testing.T, c *cluster) {
		c.Put("a", "1")
		owner := ownerOf(c, "a")
		c.Machine(owner).SetDisk(func(d *sim.Disk) { d.Fault = func(string, string) error { return syscall.EIO } })
		_ = owner.KV().Put(t.Context(), "default", []byte("a"), []byte("2"), kv.Options{Timeout: time.Millisecond}) // the log fails
		c.PutAt(c.Others(owner)[0], "a", "3")
		if obj, err := owner.KV().Get(t.Context(), "default", []byte("a"), kv.Options{}); err == nil && string(obj.Value) != "3" {
			t.Errorf("the owner answers %q", obj.Value)
		}
		c.Kill(owner)
	})
}
