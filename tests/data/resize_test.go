package data

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/kv"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// wantRounds reads the changes of Fill's keys, which must be those of the given values, in order for each key.
func wantRounds(t *testing.T, w *client.Watcher, keys int, values ...string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	seen := map[string]int{}
	for range keys * len(values) {
		change, err := w.Next(ctx)
		key := string(change.Key)
		if err != nil || seen[key] == len(values) || string(change.Value) != values[seen[key]]+key[len("key"):] {
			t.Fatalf("%s is set to %q after %d of %q: %v", key, change.Value, seen[key], values, err)
		}
		seen[key]++
	}
}

func TestWatchersCarryOnAcrossResizes(t *testing.T) {
	testenv.SlowUnderRace(t)
	const keys = 40
	for _, replicas := range []int{1, 3} {
		testcluster.Simulate(t, replicas, node.Config{Partitions: 8, Replicas: replicas}, func(t *testing.T, c *testcluster.Cluster) {
			watch := func(cl *client.Client, from client.Position) *client.Watcher {
				t.Helper()
				w, err := cl.Watch(t.Context(), testcluster.Bucket, nil, from)
				c.Must(err)
				return w
			}
			cl, idle := c.Client(client.Config{}), c.Client(client.Config{})
			live, behind := watch(cl, ""), watch(cl, "")
			saved := live.Position()
			var reader sync.WaitGroup
			defer reader.Wait()
			reader.Go(func() { wantRounds(t, live, keys, "a", "b", "c") })
			c.Fill(keys, "a")
			c.Must(c.Node(0).KV().Put(t.Context(), "ttl", []byte("k"), nil, kv.Options{Expires: time.Now().Add(20 * time.Second)}))
			expiry, err := cl.Watch(t.Context(), "ttl", nil, "")
			c.Must(err)
			subscriber := c.RESP(c.Node(0))
			subscriber.Do("subscribe", "__keyspace@0__:last")

			c.Resize(16)
			late := watch(idle, "") // its client has not heard of the resize
			c.Fill(keys, "b")
			c.Resize(32)
			c.Fill(keys, "c")
			reader.Wait()
			wantRounds(t, behind, keys, "a", "b", "c")
			wantRounds(t, watch(cl, saved), keys, "a", "b", "c")
			wantRounds(t, late, keys, "b", "c")

			c.Put("last", "v")
			if change, err := watch(cl, behind.Position()).Next(t.Context()); err != nil || string(change.Key) != "last" {
				t.Errorf("after all others: %+v, %v", change, err)
			}
			if got, err := subscriber.TryReceive(); got != "[message __keyspace@0__:last set]" {
				t.Errorf("the subscriber got %q, %v", got, err)
			}
			if change, err := expiry.Next(t.Context()); err != nil || change.Event != "expired" {
				t.Errorf("a key with a time to live: %+v, %v", change, err)
			}
		})
	}
}

// Each call of Next has time for one request to the far node, and following the resize takes several in a row. The two
// watchers share a client, and are at different positions.
func TestWatchersWithShortTimeoutsFollowAResize(t *testing.T) {
	testenv.SlowUnderRace(t)
	const keys = 40
	testcluster.Simulate(t, 3, node.Config{Partitions: 8, Replicas: 1}, func(t *testing.T, c *testcluster.Cluster) {
		cl := c.Client(client.Config{})
		missing := map[*client.Watcher]int{}
		for _, changes := range []int{2 * keys, keys} {
			w, err := cl.Watch(t.Context(), testcluster.Bucket, nil, "")
			c.Must(err)
			missing[w] = changes
			c.Fill(keys, "v")
		}
		c.Resize(128)
		c.SetGeography(sim.Geography{Near: 2 * time.Millisecond, Far: 300 * time.Millisecond})

		for range 3 * keys {
			for w := range missing {
				ctx, cancel := context.WithTimeout(t.Context(), c.RoundTrip()*3/2)
				_, err := w.Next(ctx)
				cancel()
				if err == nil {
					missing[w]--
				}
			}
		}
		for _, changes := range missing {
			if changes != 0 {
				t.Errorf("a watcher lacks %d changes", changes)
			}
		}
	})
}

// A successor cannot tell its expired entries from those of its siblings, so the watcher must.
func TestPositionFromBeforeAResizeExpires(t *testing.T) {
	testenv.SlowUnderRace(t)
	for name, story := range map[string]func(*testcluster.Cluster, func(time.Duration)){
		"the change is older than the resize": func(c *testcluster.Cluster, wait func(time.Duration)) {
			c.Put("k", "v")
			wait(50 * time.Minute)
			c.Resize(16)
			wait(30 * time.Minute)
		},
		"the change is newer": func(c *testcluster.Cluster, wait func(time.Duration)) {
			c.Resize(16)
			c.Put("k", "v")
			wait(80 * time.Minute)
		},
	} {
		t.Run(name, func(t *testing.T) {
			testcluster.Simulate(t, 1, node.Config{Partitions: 8, Replicas: 1}, func(t *testing.T, c *testcluster.Cluster) {
				old, err := c.Node(0).KV().Watch(t.Context(), testcluster.Bucket, nil, "")
				c.Must(err)
				var skew time.Duration
				story(c, func(d time.Duration) {
					for range 2 { // a watch in between keeps the feed alive
						n := c.Node(0)
						c.Stop(n)
						skew += d / 2
						c.Machine(n).SetClock(skew)
						_, err := c.Restart(n).KV().Watch(t.Context(), testcluster.Bucket, nil, "")
						c.Must(err)
					}
				})
				testcluster.Within(t, 20*time.Minute, "only the heads and the key are left", func() error {
					records := 0
					for _, size := range c.Node(0).Parts().Vnodes.Sizes()[codec.Service] {
						records += int(size.Records)
					}
					return testcluster.Mentions([]int{records}, "[17]")
				})
				if _, err := c.Node(0).KV().Watch(t.Context(), testcluster.Bucket, nil, old.Position()); !errors.Is(err, client.ErrPositionGone) {
					t.Errorf("got %v, want position_gone", err)
				}
			})
		})
	}
}

func TestScanAcrossResizesMissesNoKey(t *testing.T) {
	testenv.SlowUnderRace(t)
	const keys = 3000 // of one tag, so that a step ends inside their partition
	testcluster.Simulate(t, 1, node.Config{Partitions: 8, Replicas: 1}, func(t *testing.T, c *testcluster.Cluster) {
		store, pairs := c.Node(0).KV(), make([]kv.Pair, keys)
		tag := 0
		for ; c.Node(0).Parts().Meta.Ring().Position("b", fmt.Append(nil, tag))[0] != 0; tag++ { // they move towards the start
		}
		for i := range pairs {
			pairs[i].Key = fmt.Appendf(nil, "{%d}%d", tag, i)
		}
		store.PutAll(t.Context(), "b", pairs, kv.Options{}, func(_ int, err error) { c.Must(err) })
		seen, sizes := map[string]bool{}, []int{16, 32}
		for cursor, first := uint64(0), true; first || cursor != 0; first = false {
			found, next, err := store.Scan(t.Context(), "b", cursor, 1, kv.Options{})
			c.Must(err)
			for _, key := range found {
				seen[string(key)] = true
			}
			if cursor = next; len(sizes) > 0 {
				c.Resize(sizes[0])
				sizes = sizes[1:]
			}
			if uint64(float64(cursor)) != cursor {
				t.Errorf("the cursor %d does not survive as a float", cursor)
			}
		}
		if len(seen) != keys || len(sizes) > 0 {
			t.Errorf("%d of %d keys were listed; resizes left: %v", len(seen), keys, sizes)
		}
	})
}

func TestTransactionsAreGroupedAgainAfterAResize(t *testing.T) {
	const keys = 30
	testcluster.Simulate(t, 3, node.Config{Partitions: 8}, func(t *testing.T, c *testcluster.Cluster) {
		for name, writes := range map[string]bool{"writes": true, "only reads": false} {
			runs, to := 0, 2*c.Node(0).Parts().Meta.Ring().Q()
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			err := c.Client(client.Config{}).Transact(ctx, func(tx *client.Tx) error {
				for i := range keys {
					if _, _ = tx.Get(testcluster.Bucket, []byte(testcluster.Key(i))); writes { // Transact reports a failed read
						tx.Put(testcluster.Bucket, []byte(testcluster.Key(i)), fmt.Append(nil, "v", i))
					}
					if runs == 0 && i == keys/2 {
						c.Resize(to)
					}
				}
				runs++
				return nil
			})
			if cancel(); err != nil || runs < 2 {
				t.Errorf("one that %s has run %d times: %v", name, runs, err)
			}
		}
		c.WantFilled(keys, "v", c.Node(1))
	})
}

func TestRedisCommandsOnSeveralKeysPassAResize(t *testing.T) {
	testenv.SlowUnderRace(t)
	testcluster.Simulate(t, 3, node.Config{Partitions: 8}, func(t *testing.T, c *testcluster.Cluster) {
		var callers sync.WaitGroup
		ctx, stop := context.WithCancel(t.Context())
		for i, loop := range []func(r *testcluster.RESP, keys []any){
			func(r *testcluster.RESP, keys []any) { r.Want("0", append([]any{"del"}, keys...)...) },
			func(r *testcluster.RESP, keys []any) { r.Want("0", append([]any{"exists"}, keys[:2]...)...) },
			func(r *testcluster.RESP, keys []any) {
				r.Want("OK", "multi")
				for _, key := range keys {
					r.Want("QUEUED", "del", key)
				}
				r.Want("[0 0 0 0]", "exec")
			},
		} {
			var keys []any // of one partition before, and not afterwards
			for k, r := 0, c.Node(0).Parts().Meta.Ring(); len(keys) < 4; k++ {
				if key := fmt.Sprint(i, "-", k); int(r.Position(testcluster.Bucket, []byte(key))[0]>>3) == len(keys) {
					keys = append(keys, key)
				}
			}
			r := c.RESP(c.Node(i))
			callers.Go(func() {
				for ; ctx.Err() == nil; time.Sleep(time.Millisecond) {
					loop(r, keys)
				}
			})
		}
		c.BeginResize(32)
		testcluster.Eventually(t, "the switch", func() error { return testcluster.Mentions(c.Node(0).Parts().Meta.Ring().Q(), "32") })
		time.Sleep(200 * time.Millisecond)
		stop()
		callers.Wait()
	})
}

// An import groups its puts by partition. After a resize, partition 0 is another one of the same number.
func TestBatchOfTheOldRingIsRefused(t *testing.T) {
	testcluster.Simulate(t, 3, node.Config{Partitions: 8}, func(t *testing.T, c *testcluster.Cluster) {
		c.Resize(16)
		n, call := c.Node(0), wire.Call{Bucket: testcluster.Bucket, Flags: wire.CallBatch}
		for _, child := range []ring.Partition{15, 0} {
			for i := 0; call.Key == nil || n.Locate(call.Bucket, call.Key) != child; i++ {
				call.Key = []byte(testcluster.Key(i))
			}
			call.Body = (&wire.BatchedCall{Key: call.Key, Body: codec.AppendCommand(nil, &codec.Command{Op: codec.OpPut})}).Append(call.Body)
		}
		if _, err := n.Command(t.Context(), codec.Service, call); !errors.Is(err, &wire.Error{Code: wire.Refused}) {
			t.Errorf("got %v, want refused", err)
		}
	})
}
