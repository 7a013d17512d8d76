package e2e

import (
	"context"
	"strconv"
	"testing"
	"time"

	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/testkit/lots"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/typed"
)

// releaseTrial is short, since a shared machine changes its speed within a second by more than the goal allows.
const releaseTrial = 80 * time.Millisecond

var releaseRows = map[string]struct {
	what string
	goal float64
	load func(*lotsCluster) trial
}{
	"counter": {"calls of a typed counter", 0.95, (*lotsCluster).credits},
	"query":   {"queries of that counter", 0.8, (*lotsCluster).balances}, // release 6 runs them on the connection's reader
	"update":  {"Updates of a struct of 1 kB", 0.95, (*lotsCluster).visits},
	"put":     {"puts", 0.95, func(c *lotsCluster) trial { return c.puts(benchBucket) }},
	"get":     {"gets", 0.95, func(c *lotsCluster) trial { return c.gets(benchBucket) }},
	"run":     {"runs of three tasks", 0.95, func(c *lotsCluster) trial { return c.runs(64) }},
	"watched": {"watched puts", 0.95, (*lotsCluster).watchedPuts},
}

// TestReleaseBench is make bench NAME=release. One client's code loads both clusters.
func TestReleaseBench(t *testing.T) {
	testenv.Bench(t, "release")
	t.Setenv(lots.ProfilesEnv, "1")
	t.Setenv(lots.FlowsEnv, "1")
	current := startLots(t)
	released := startLotsOf(t, testenv.Program(t, "released-lots", "make bench NAME=release"), "")
	current.trialLength = releaseTrial
	released.trialLength = releaseTrial
	for _, name := range chosenRows(t, releaseRows) {
		row := releaseRows[name]
		ratio, rates := current.compare(row.load(current), row.load(released))
		bar(t, ratio >= row.goal, "%s, to those of the last release: %s; goal %g", row.what, rates, row.goal)
	}
}

// balances creates the counters that its trial queries.
func (c *lotsCluster) balances() trial {
	_, err := c.each(c.t.Context(), lots.Wallets, func(ctx context.Context, cl *client.Client, i int) error {
		_, err := lots.Credit.Do(ctx, typed.Client(cl), strconv.Itoa(i), lots.PaymentOf(1))
		return err
	})
	c.must(err)
	return c.callers(serviceCallers, func(_, i int) error {
		_, err := lots.Balance.Do(c.t.Context(), typed.Client(c.clients[0]), strconv.Itoa(i%lots.Wallets), lots.None{})
		return err
	})
}

// visits creates the profiles that its trial updates.
func (c *lotsCluster) visits() trial {
	visit := func(ctx context.Context, cl *client.Client, i int) error {
		_, err := lots.Visit.Do(ctx, typed.Client(cl), strconv.Itoa(i%lots.Wallets), lots.Visits{Count: 1})
		return err
	}
	_, err := c.each(c.t.Context(), lots.Wallets, visit)
	c.must(err)
	return c.callers(serviceCallers, func(_, i int) error { return visit(c.t.Context(), c.clients[0], i) })
}

// gets writes the keys that its trial reads.
func (c *lotsCluster) gets(bucket string) trial {
	_, err := c.each(c.t.Context(), lots.Wallets, func(ctx context.Context, cl *client.Client, i int) error {
		return cl.Put(ctx, bucket, benchKey(i), benchRecord(0, 0, 100), client.WriteOptions{})
	})
	c.must(err)
	return c.callers(serviceCallers, func(_, i int) error {
		_, err := c.clients[0].Get(c.t.Context(), bucket, benchKey(i%lots.Wallets), client.ReadOptions{})
		return err
	})
}
