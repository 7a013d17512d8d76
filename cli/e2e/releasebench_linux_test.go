package e2e

import (
	"context"
	"testing"
	"time"

	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/testdata/bench/lots"
)

// releaseTurn is short, since a shared machine changes its speed within a second by more than the goal allows.
const releaseTurn = 80 * time.Millisecond

// TestReleaseBench is make bench NAME=release. One client's code loads both clusters.
func TestReleaseBench(t *testing.T) {
	testenv.Bench(t, "release")
	current := startLots(t)
	released := startLotsOf(t, testenv.Program(t, "released-lots", "make bench NAME=release"), "")
	current.turnLength = releaseTurn
	released.turnLength = releaseTurn
	compare := func(what string, a, b turn) {
		ratio, rates := current.compare(a, b)
		bar(t, ratio >= 0.95, "%s, to those of the last release: %s; goal 0.95", what, rates)
	}
	compare("calls of a typed counter", current.credits(), released.credits())
	compare("puts", current.puts(benchBucket), released.puts(benchBucket))
	compare("gets", current.gets(benchBucket), released.gets(benchBucket))
}

// gets writes the keys that its turn reads.
func (c *lotsCluster) gets(bucket string) turn {
	_, err := c.each(c.t.Context(), lots.Wallets, func(ctx context.Context, cl *client.Client, i int) error {
		return cl.Put(ctx, bucket, benchKey(i), benchRecord(0, 0, 100), client.WriteOptions{})
	})
	c.must(err)
	return c.callers(serviceCallers, func(_, i int) error {
		_, err := c.clients[0].Get(c.t.Context(), bucket, benchKey(i%lots.Wallets), client.ReadOptions{})
		return err
	})
}
