package failures

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/vnodes/kv"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// narrow has far links of 125 kB a second.
var narrow = sim.TwoNearOneFar(150 * time.Millisecond).Limited(sim.Mbit)

func keyLedBy(c *testcluster.Cluster, n *node.Node, keys []string) []byte {
	return []byte(keys[slices.IndexFunc(keys, func(key string) bool { return c.Leader(key) == n })])
}

// overfill writes through the first node at twice the rate of a narrow link. wait returns the result of each put.
func overfill(t *testing.T, c *testcluster.Cluster, bucket string, count int, key func(i int) []byte) (wait func() []error) {
	errs := make([]error, count)
	var puts sync.WaitGroup
	for i := range count {
		puts.Go(func() { errs[i] = c.Node(0).KV().Put(t.Context(), bucket, key(i), make([]byte, 25e3), kv.Options{}) })
		time.Sleep(100 * time.Millisecond)
	}
	return func() []error {
		puts.Wait()
		return errs
	}
}

// Callers write twice as much as a link carries that the majority needs. Half succeed, and the others do nothing.
func TestFullLinkRefusesWhatItCannotCarry(t *testing.T) {
	for _, bucket := range []string{bucket, "quorum"} {
		t.Run(bucket, func(t *testing.T) { refusesExcess(t, bucket) })
	}
}

func refusesExcess(t *testing.T, bucket string) {
	const count = 300
	apart(t, narrow, func(t *testing.T, c *testcluster.Cluster, keys []string) {
		c.Kill(c.Node(1))
		for _, key := range keys {
			c.Put(key, "1")
		}
		time.Sleep(10 * time.Second)
		elections := totalOf(t, c, electionsWon)
		key := func(i int) []byte { return fmt.Append(nil, "large", i) }
		wait := overfill(t, c, bucket, count, key)
		warns := func(s *admin.StatusView) bool { return testcluster.Mentions(s.Warnings, "n1: its link to n3") == nil }
		if s, err := c.Node(0).Admin().Status(t.Context()); !warns(&s) {
			t.Errorf("the status does not name the link: %q, %v", s.Warnings, err)
		}
		refused := 0
		for i, err := range wait() {
			if err == nil {
				continue
			}
			if !errors.Is(err, client.ErrOverload) {
				t.Fatalf("put %d: %v", i, err)
			}
			refused++
			if _, err := c.Node(0).KV().Get(t.Context(), bucket, key(i), kv.Options{}); !errors.Is(err, client.ErrNotFound) {
				t.Fatalf("a get after the refused put %d: %v", i, err)
			}
		}
		if refused > count*55/100 {
			t.Errorf("%d of %d puts were refused", refused, count)
		}
		if n := totalOf(t, c, electionsWon) - elections; n > 0 {
			t.Errorf("%d elections", n)
		}
		c.AwaitStatus(c.Node(0), "the warning ends", func(s *admin.StatusView) bool { return !warns(s) })
	})
}

// Refusing these on the way to their leader would leave keys locked, a caller with "maybe", and messages undelivered.
func TestFullLinkCarriesAcceptedWork(t *testing.T) {
	apart(t, narrow, func(t *testing.T, c *testcluster.Cluster, keys []string) {
		key := keyLedBy(c, c.Node(2), keys)
		wait := overfill(t, c, bucket, 60, func(int) []byte { return key })
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		var calls sync.WaitGroup
		for name, call := range map[string]wire.Call{
			"new work":             {},
			"end of a transaction": {Body: codec.AppendTxnCommand(nil, &codec.TxnCommand{Op: codec.OpDiscard})},
			"retry":                {ID: 1, Age: time.Millisecond},
			"delivery":             {Flags: wire.CallDeliver},
		} {
			call.Bucket = bucket
			call.Key = key
			calls.Go(func() {
				_, err := c.Node(0).Parts().Router.Command(ctx, "kv", call)
				refused := testcluster.Mentions(err, "the link to node") == nil
				if refused != (name == "new work") {
					t.Errorf("%s: %v", name, err)
				}
			})
		}
		calls.Wait()
		wait()
	})
}

// A value that has nearly arrived is no long queue, and the wait for it shows no low rate.
func TestBurstOfLargeValuesIsNotRefused(t *testing.T) {
	apart(t, narrow, func(t *testing.T, c *testcluster.Cluster, keys []string) {
		key := keyLedBy(c, c.Node(0), keys)
		c.Kill(c.Node(1))
		time.Sleep(3 * time.Second)
		var puts sync.WaitGroup
		for i, size := range append([]int{100e3, 400e3}, make([]int, 20)...) {
			puts.Go(func() {
				if err := c.Node(0).KV().Put(t.Context(), bucket, key, make([]byte, size), kv.Options{}); err != nil {
					t.Errorf("put %d: %v", i, err)
				}
			})
			time.Sleep(200 * time.Millisecond)
		}
		puts.Wait()
	})
}
