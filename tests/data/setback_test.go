package data

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/vnodes/kv"
)

// In these stories one node holds a write that no other has seen. All nodes lose power, and the others start with
// clocks that were set back. What they write then must win when that node returns.

// setBacks are a step within the time that a node reserves on its disk, and one far beyond it.
var setBacks = []time.Duration{10 * time.Second, time.Hour}

// idle is long enough that no record has a recent stamp, and that the nodes have renewed their horizons.
const idle = 100 * time.Second

// losePower crashes the nodes that still run, and sets the clocks of all machines back.
func losePower(c *cluster, all []*node.Node, back time.Duration) {
	for _, n := range c.Nodes() {
		c.Crash(n)
	}
	c.Heal()
	for _, n := range all {
		c.Machine(n).SetClock(-back)
	}
}

// boot starts nodes, and waits for nothing else.
func boot(c *cluster, nodes ...*node.Node) {
	for _, n := range nodes {
		_, err := c.TryRestart(n)
		c.Must(err)
	}
}

// storeFirstTry leaves a failed put on n alone, which has yet to notice that it is cut off.
func storeFirstTry(t *testing.T, c *cluster, n *node.Node, key []byte) {
	t.Helper()
	c.Isolate(n)
	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	if n.KV().Put(ctx, testcluster.Bucket, key, []byte("first try"), kv.Options{}) == nil {
		t.Fatal("the put has met its quorum at an isolated node")
	}
	got, err := n.KV().Get(t.Context(), testcluster.Bucket, key, kv.Options{R: 1})
	if string(got.Value) != "first try" {
		t.Fatalf("the first try is not stored: %q, %v", got.Value, err)
	}
}

// putSoon repeats a put until it is acknowledged, so that it comes as early after a start as it can.
func putSoon(t *testing.T, n *node.Node, key []byte, value string) {
	t.Helper()
	testcluster.Eventually(t, "the put is acknowledged", func() error {
		return n.KV().Put(t.Context(), testcluster.Bucket, key, []byte(value), kv.Options{})
	})
}

func forEachSetBack(t *testing.T, nodes int, cfg node.Config, story func(*testing.T, *cluster, time.Duration)) {
	t.Parallel()
	cfg.Buckets = "quorum"
	for _, back := range setBacks {
		subStory(t, fmt.Sprint(back), nodes, cfg, func(t *testing.T, c *cluster) { story(t, c, back) })
	}
}

func TestFirstTryHidesNoWriteAfterClocksWereSetBack(t *testing.T) {
	forEachSetBack(t, 3, node.Config{}, func(t *testing.T, c *cluster, back time.Duration) {
		n1, n2, n3 := three(c)
		key := keyOwnedBy(n3, testcluster.Bucket)
		time.Sleep(idle)
		storeFirstTry(t, c, n3, key)
		losePower(c, []*node.Node{n1, n2, n3}, back)
		boot(c, n1, n2)
		putSoon(t, c.Named("n1"), key, "retried")
		boot(c, n3)
		wantOnAll(t, c, key, "retried")
	})
}

func TestFirstTryUndoesNoDeleteAfterClocksWereSetBack(t *testing.T) {
	forEachSetBack(t, 3, node.Config{}, func(t *testing.T, c *cluster, back time.Duration) {
		n1, n2, n3 := three(c)
		key := keyOwnedBy(n3, testcluster.Bucket)
		c.PutAt(n1, string(key), "old")
		time.Sleep(idle)
		storeFirstTry(t, c, n3, key)
		losePower(c, []*node.Node{n1, n2, n3}, back)
		boot(c, n1, n2)
		_, err := c.Named("n2").KV().Delete(t.Context(), testcluster.Bucket, key, kv.Options{})
		c.Must(err)
		boot(c, n3)
		c.AwaitHealthy()
		_, err = c.Named("n1").KV().Get(t.Context(), testcluster.Bucket, key, kv.Options{R: client.All})
		wantErr(t, err, kv.ErrNotFound)
	})
}

// n1 has been down for long, so only n2 knows how late it was. The put waits at n1 while n2 starts.
func TestFirstTryHidesNoWriteThroughANodeThatWasLongDown(t *testing.T) {
	forEachSetBack(t, 3, node.Config{}, func(t *testing.T, c *cluster, back time.Duration) {
		n1, n2, n3 := three(c)
		key := keyOwnedBy(n3, testcluster.Bucket)
		c.Crash(n1)
		time.Sleep(2 * idle)
		storeFirstTry(t, c, n3, key)
		losePower(c, []*node.Node{n1, n2, n3}, back)
		boot(c, n1)
		n1 = c.Named("n1")
		var putting sync.WaitGroup
		putting.Go(func() { putSoon(t, n1, key, "retried") })
		boot(c, n2)
		putting.Wait()
		boot(c, n3)
		wantOnAll(t, c, key, "retried")
	})
}

// The second loss of power comes at once, and another majority starts after it. Clocks are not set again.
func TestFirstTryHidesNoWriteAfterTwoLossesOfPower(t *testing.T) {
	forEachSetBack(t, 3, node.Config{}, func(t *testing.T, c *cluster, back time.Duration) {
		n1, n2, n3 := three(c)
		key := keyOwnedBy(n1, testcluster.Bucket)
		losePower(c, []*node.Node{n1, n2, n3}, back)
		boot(c, n1, n2)
		n1, n2 = c.Named("n1"), c.Named("n2")
		putSoon(t, n1, []byte("another"), "moves the stamps ahead")
		time.Sleep(5 * time.Second)
		storeFirstTry(t, c, n1, key)
		losePower(c, []*node.Node{n1, n2, n3}, back)
		boot(c, n2, n3)
		putSoon(t, c.Named("n3"), key, "retried")
		boot(c, n1)
		wantOnAll(t, c, key, "retried")
	})
}

func TestWriteWithW1HidesNoWriteAfterClocksWereSetBack(t *testing.T) {
	forEachSetBack(t, 3, node.Config{}, func(t *testing.T, c *cluster, back time.Duration) {
		n1, n2, n3 := three(c)
		key := keyOwnedBy(n3, testcluster.Bucket)
		time.Sleep(idle)
		c.Crash(n1)
		c.Crash(n2)
		time.Sleep(20 * time.Second)
		c.Must(n3.KV().Put(t.Context(), testcluster.Bucket, key, []byte("earlier"), kv.Options{W: 1}))
		losePower(c, []*node.Node{n1, n2, n3}, back)
		boot(c, n1, n2)
		putSoon(t, c.Named("n1"), key, "later")
		boot(c, n3)
		wantOnAll(t, c, key, "later")
	})
}

// n3 has gone on alone beyond the others' horizons. Once it is back, all stamps follow its own, before any repair.
func TestStampsFollowANodeThatHasGoneOnAlone(t *testing.T) {
	forEachSetBack(t, 3, node.Config{}, func(t *testing.T, c *cluster, back time.Duration) {
		n1, n2, n3 := three(c)
		key := keyOwnedBy(n3, testcluster.Bucket)
		c.Crash(n1)
		c.Crash(n2)
		time.Sleep(2 * idle)
		c.Must(n3.KV().Put(t.Context(), testcluster.Bucket, key, []byte("earlier"), kv.Options{W: 1}))
		written := time.Now()
		losePower(c, []*node.Node{n1, n2, n3}, back)
		boot(c, n1, n2, n3)
		time.Sleep(time.Second)
		if behind := written.Sub(c.Named("n1").Parts().Clocks.Timeline().Read().Stamps()); behind > 0 {
			t.Errorf("the stamps of n1 are %v behind the write at n3", behind)
		}
	})
}

func TestOwnersWriteHidesNoFallbacksAfterClocksWereSetBack(t *testing.T) {
	forEachSetBack(t, 3, node.Config{Replicas: 1}, func(t *testing.T, c *cluster, back time.Duration) {
		n1, n2, n3 := three(c)
		key := keyOwnedBy(n3, testcluster.Bucket)
		time.Sleep(idle)
		c.PutAt(n3, string(key), "at the owner")
		losePower(c, []*node.Node{n1, n2, n3}, back)
		boot(c, n1, n2)
		putSoon(t, c.Named("n1"), key, "at the fallback")
		boot(c, n3)
		c.AwaitHealthy()
		wantOnAll(t, c, key, "at the fallback")
	})
}

func wantNoLead(t *testing.T, c *cluster, when string) {
	t.Helper()
	for _, n := range c.Nodes() {
		if lead := n.Parts().Clocks.Timeline().Read().Lead(); lead > 0 {
			t.Errorf("%s, the stamps of %s have a lead of %v", when, n.Name(), lead)
		}
	}
}

func TestRightClocksGetNoLeadFromRestarts(t *testing.T) {
	t.Parallel()
	subStory(t, "leaderless", 3, node.Config{Buckets: "quorum"}, func(t *testing.T, c *cluster) {
		for _, n := range c.Nodes() {
			c.Crash(n)
			time.Sleep(time.Second)
			boot(c, n)
			overwrite(c, n.Name())
			wantNoLead(t, c, "after the restart of "+n.Name())
		}
		all := c.Nodes()
		losePower(c, all, 0)
		time.Sleep(time.Second)
		boot(c, all...)
		time.Sleep(time.Second)
		overwrite(c, "all")
		wantNoLead(t, c, "after the restart of all")

		n3 := c.Named("n3")
		c.Isolate(n3)
		c.Crash(n3)
		time.Sleep(time.Second)
		boot(c, n3)
		c.Must(c.Named("n3").KV().Put(t.Context(), testcluster.Bucket, []byte("k"), nil, kv.Options{W: 1}))
		wantNoLead(t, c, "after the restart of an isolated node")
	})
	subStory(t, "exact", 3, node.Config{Buckets: "exact"}, func(t *testing.T, c *cluster) {
		n1, n2, n3 := three(c)
		losePower(c, []*node.Node{n1, n2, n3}, 0)
		boot(c, n1, n2)
		overwrite(c, "without n3")
		wantNoLead(t, c, "without n3")
	})
}

// A lead that one side of a split takes would put its failed tries above the writes that the other side acknowledges.
func TestSplitSoonAfterARestartOfAllGetsNoLead(t *testing.T) {
	t.Parallel()
	for name, event := range map[string]func(t *testing.T, c *cluster, far []*node.Node){
		"a member joins": func(t *testing.T, c *cluster, far []*node.Node) {
			newcomer := c.OpenApart()
			c.Isolate(far...)
			c.Cut(newcomer, c.Named("n3"))
			testcluster.Eventually(t, "the join is staged", func() error {
				return newcomer.StageJoin(t.Context(), c.Named("n1").Info().Addr, false)
			})
		},
		"a member restarts": func(_ *testing.T, c *cluster, far []*node.Node) {
			c.Isolate(far...)
			n3 := c.Named("n3")
			c.Crash(n3)
			boot(c, n3)
		},
	} {
		subStory(t, name, 5, node.Config{Buckets: "quorum"}, func(t *testing.T, c *cluster) {
			all := c.Nodes()
			losePower(c, all, 0)
			boot(c, all...)
			time.Sleep(3 * time.Second)
			event(t, c, []*node.Node{c.Named("n4"), c.Named("n5")})
			time.Sleep(3 * time.Second)
			n3 := c.Named("n3")
			c.Must(n3.KV().Put(t.Context(), testcluster.Bucket, keyOwnedBy(n3, testcluster.Bucket), nil, kv.Options{W: 1}))
			wantNoLead(t, c, "in the split")
		})
	}
}

// Nobody can tell these clocks from some that were set back a little. The lead fails no call, and ends.
func TestLeadAfterALossOfPowerEnds(t *testing.T) {
	simulate(t, 3, node.Config{Buckets: "quorum"}, func(t *testing.T, c *cluster) {
		n1, n2, n3 := three(c)
		losePower(c, []*node.Node{n1, n2, n3}, 0)
		boot(c, n1, n2)
		overwrite(c, "without n3")
		boot(c, n3)
		overwrite(c, "with n3")
		c.Skip(12 * time.Minute)
		wantNoLead(t, c, "in the end")
	})
}

// All clocks were a century ahead while nothing was written.
func TestHorizonFromWrongClocksIsForgotten(t *testing.T) {
	simulate(t, 3, node.Config{Buckets: "quorum"}, func(t *testing.T, c *cluster) {
		for _, back := range []time.Duration{-100 * 365 * 24 * time.Hour, 0} {
			all := c.Nodes()
			losePower(c, all, back)
			boot(c, all...)
			time.Sleep(time.Second)
		}
		n1, n2, n3 := three(c)
		losePower(c, []*node.Node{n1, n2, n3}, 0)
		time.Sleep(idle)
		boot(c, n1, n2)
		overwrite(c, "without n3")
		wantNoLead(t, c, "in the end")
	})
}
