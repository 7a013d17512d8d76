package data

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes/kv"
)

// listsWhole returns an error unless a listing is complete and has so many keys, each once.
func listsWhole(ctx context.Context, n *node.Node, bucket string, keys int) error {
	seen, entries := make(map[string]bool), 0
	cover, err := n.KV().Keys(ctx, bucket, kv.Options{}, func(e *kv.Entry) error {
		seen[string(e.Key)] = true
		entries++
		return nil
	})
	if err == nil && (!cover.Complete || len(seen) != keys || entries != keys) {
		err = fmt.Errorf("%s lists %d of %d keys in %d entries, and misses partitions %v", n.Name(), len(seen), keys, entries, cover.Missing)
	}
	return err
}

func TestListingsAreWholeThroughJoinsAndAStop(t *testing.T) {
	testenv.SlowUnderRace(t)
	simulate(t, 1, node.Config{}, func(t *testing.T, c *cluster) {
		const keys, buckets = 300, 300
		n1 := c.Node(0)
		c.Fill(keys, "v")
		testcluster.ForEach(t, buckets, func(i int) error {
			return n1.KV().Put(t.Context(), fmt.Sprint("bucket", i), []byte(testcluster.Key(i)), nil, kv.Options{})
		})
		var through atomic.Pointer[[]*node.Node]
		listAt := func(nodes ...*node.Node) { through.Store(&nodes) }
		listAt(n1)
		advance := keepCalling(t, 4, 20*time.Millisecond, func(ctx context.Context, caller, _ int) error {
			nodes := *through.Load()
			return listsWhole(ctx, nodes[caller%len(nodes)], "default", keys)
		})
		n2 := c.Join()
		listAt(n1, n2)
		n3, n4 := c.Join(), c.Join()
		c.Settle()
		listAt(n1, n2, n4)
		advance()
		c.Stop(n3)
		advance()
		testcluster.ForEach(t, buckets, func(i int) error { return listsWhole(t.Context(), c.Node(i%3), fmt.Sprint("bucket", i), 1) })
		listAt(n1, n2, c.Restart(n3), n4)
		advance()
	})
}

// Fallbacks have acknowledged writes and are down: a listing is complete only when they are back.
func TestListMissesWhatAbsentFallbacksKeep(t *testing.T) {
	testenv.SlowUnderRace(t)
	simulate(t, 4, node.Config{Buckets: "quorum", Partitions: 16}, func(t *testing.T, c *cluster) {
		const keys = 100
		n1, n3, n4 := c.Node(0), c.Node(2), c.Node(3)
		c.Stop(n3)
		testcluster.ForEach(t, keys, func(i int) error {
			return n1.KV().Put(t.Context(), "default", fmt.Append(nil, i), nil, kv.Options{W: wire.QuorumAll, Sloppy: true})
		})
		c.Stop(n4)
		c.Restart(n3)
		cover, err := n1.KV().Keys(t.Context(), "default", kv.Options{}, func(*kv.Entry) error { return nil })
		if err != nil || cover.Complete {
			t.Errorf("n4 has acknowledged writes for n3, and is down: %+v, %v", cover, err)
		}
		for _, p := range cover.Missing {
			if err := n1.Admin().Export(t.Context(), int(p), "", func([]byte) error { return nil }); err == nil {
				t.Fatalf("partition %d is missing from the listing, yet exports and backups take it as whole", p)
			}
		}
		c.Restart(n4)
		testcluster.Eventually(t, "the listing is whole", func() error { return listsWhole(t.Context(), n1, "default", keys) })
	})
}

func TestScanFindsKeysWithTags(t *testing.T) {
	simulate(t, 1, node.Config{}, func(t *testing.T, c *cluster) {
		var want, got []string
		for i := range 60 {
			want = append(want, fmt.Sprint([]string{"", "{a}", "{b}"}[i%3], i))
			c.Put(want[i], "v")
		}
		for cursor, more := uint64(0), true; more; more = cursor != 0 {
			keys, next, err := c.Node(0).KV().Scan(t.Context(), "default", cursor, 1, kv.Options{})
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
	})
}
