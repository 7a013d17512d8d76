package data

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes/kv"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
	"github.com/ringcore/ringcore/vnodes/kv/txn"
)

// With two replicas on three nodes, a node leads some partitions, follows in others and lacks the rest.
func TestBatchedCalls(t *testing.T) {
	testenv.SlowUnderRace(t)
	t.Parallel()
	cfg := node.Config{Replicas: 2}
	subStory(t, "reads see writes", 3, cfg, testBatchedReads)
	subStory(t, "commands run once", 3, cfg, testBatchedIncrements)
	subStory(t, "a failure stays with its command", 3, cfg, func(t *testing.T, c *cluster) {
		for _, n := range c.Nodes() {
			put(t, n, n.Name(), "{a}text", "text", kv.Options{})
			sums, errs := incrementAll(t, n, n.Name(), "{a}1", "{a}text", "{a}2")
			if wantErr(t, errs[1], client.ErrBadRequest); sums[0] != 1 || sums[2] != 1 {
				t.Errorf("at %s: %v, %v", n.Name(), sums, errs)
			}
		}
	})
}

func testBatchedReads(t *testing.T, c *cluster) {
	for round, size := range []int{1, 100, 32 << 10} { // the last overflows a batch's reply
		keys, pairs := make([][]byte, 100), make([]kv.Pair, 100)
		for i := range keys {
			keys[i] = fmt.Append(nil, i)
			pairs[i] = kv.Pair{Key: keys[i], Value: fmt.Append(nil, i, strings.Repeat("v", size))}
		}
		c.Node(round).KV().PutAll(t.Context(), "reads", pairs, kv.Options{}, func(_ int, err error) { noError(t, err) })
		for _, n := range c.Nodes() {
			n.KV().GetAll(t.Context(), "reads", keys, kv.Options{}, func(i int, obj kv.Object, err error) {
				if string(obj.Value) != string(pairs[i].Value) {
					t.Errorf("round %d at %s: key %d has %.20q, %v", round, n.Name(), i, obj.Value, err)
				}
			})
		}
	}
}

func testBatchedIncrements(t *testing.T, c *cluster) {
	const callers, rounds = 12, 5
	keys := []string{"{a}1", "{a}2", "b", "c", "d"}
	var seen sync.Map
	var wg sync.WaitGroup
	for caller := range callers {
		wg.Go(func() {
			for range rounds {
				sums, errs := incrementAll(t, c.Node(caller%3), "counters", keys...)
				for i, sum := range sums {
					if _, twice := seen.LoadOrStore([2]any{i, sum}, nil); twice || sum < 1 || sum > callers*rounds {
						t.Errorf("%s: %d (seen before: %v), %v", keys[i], sum, twice, errs[i])
					}
				}
			}
		})
	}
	wg.Wait()
}

func incrementAll(t *testing.T, n *node.Node, bucket string, keys ...string) (sums []int64, errs []error) {
	var calls []wire.Call
	for _, key := range keys {
		p := txn.Increment([]byte(key), 1, time.Time{})
		calls = append(calls, wire.Call{Bucket: bucket, Key: []byte(key), Flags: wire.CallBatchable, Body: p.Command()})
	}
	sums, errs = make([]int64, len(keys)), make([]error, len(keys))
	n.Commands(t.Context(), codec.Service, calls, func(i int, reply []byte, err error) {
		if r, _ := codec.ParseReply(reply); len(r.Items) > 0 {
			sums[i] = r.Items[0].Int
		}
		errs[i] = err
	})
	return sums, errs
}
