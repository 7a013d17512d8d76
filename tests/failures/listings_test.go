package failures

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/kv"
)

// list lists a bucket through n, and counts the keys that each node gave. It must be complete, with each key once.
func list(t *testing.T, n *node.Node, bucket string, r wire.Quorum, keys int) (map[ring.NodeID]int, error) {
	seen, from, items := map[string]bool{}, map[ring.NodeID]int{}, 0
	cover, err := n.KV().Keys(t.Context(), bucket, kv.Options{R: r}, func(e *kv.Entry) error {
		seen[string(e.Key)] = true
		from[e.Node]++
		items++
		return nil
	})
	if err != nil || !cover.Complete || items != keys || len(seen) != keys {
		return nil, fmt.Errorf("%s at %s: %d items with %d keys of %d, missing partitions %v, error %v", bucket, n.Name(), items, len(seen), keys, cover.Missing, err)
	}
	return from, nil
}

// A drained node gives nothing to a listing, not even to its own. It does again when it has resumed.
func TestDrainedNodeIsInNoPlan(t *testing.T) {
	testenv.SlowUnderRace(t)
	t.Parallel()
	const keys = 100
	testcluster.Simulate(t, 4, node.Config{}, func(t *testing.T, c *testcluster.Cluster) {
		putEverywhere(t, c.Node(0), 0, keys, "v")
		// Which replica is asked for a partition depends on the ring, and that on the order in which the joins
		// were committed. So the story drains a node that another one is seen to ask.
		from, err := list(t, c.Node(0), bucket, 1, keys)
		must(t, err)
		asked := slices.DeleteFunc(c.Others(c.Node(0)), func(n *node.Node) bool { return from[n.Info().ID] == 0 })
		if len(asked) == 0 {
			t.Fatalf("one node of four has given all keys: %v", from)
		}
		drained := asked[0]
		for _, draining := range []bool{false, true, false} {
			must(t, drained.Admin().Drain(t.Context(), draining))
			for _, n := range c.Nodes() {
				c.AwaitStatus(n, "the drain is known", func(s *admin.StatusView) bool {
					return slices.ContainsFunc(s.Members, func(m admin.MemberView) bool { return m.Name == drained.Name() && m.Draining == draining })
				})
			}
			for _, r := range []wire.Quorum{1, wire.QuorumDefault} {
				given := func(at ...*node.Node) (count int) {
					for _, n := range at {
						from, err := list(t, n, bucket, r, keys)
						must(t, err)
						count += from[drained.Info().ID]
					}
					return count
				}
				if own, others := given(drained), given(c.Others(drained)...); (own == 0) != draining || (others == 0) != draining {
					t.Errorf("draining %t, r=%v: %s gives %d keys to itself and %d to others", draining, r, drained.Name(), own, others)
				}
			}
		}
	})
}

// Listings of one large and many small buckets are whole while nodes join, while one is dead, and when it is back.
func TestListsAreWholeThroughJoinsAndAKill(t *testing.T) {
	testenv.SlowUnderRace(t)
	t.Parallel()
	const keys, buckets = 1000, 100
	testcluster.Simulate(t, 1, node.Config{}, func(t *testing.T, c *testcluster.Cluster) {
		keepListing := func(n *node.Node) (stop func()) {
			return repeat(t, 200*time.Millisecond, func(int) error {
				_, err := list(t, n, bucket, 0, keys)
				return err
			})
		}
		n1 := c.Node(0)
		c.Fill(keys, "v")
		testcluster.ForEach(t, buckets, func(i int) error {
			return n1.KV().Put(t.Context(), fmt.Sprint("bucket", i), []byte("k"), []byte("v"), kv.Options{})
		})
		defer keepListing(n1)()
		defer keepListing(c.Join())()
		n3 := c.Join()
		defer keepListing(c.Join())()
		c.Settle()
		c.Crash(n3)
		testcluster.ForEach(t, buckets, func(i int) error {
			_, err := list(t, c.Node(i%3), fmt.Sprint("bucket", i), 0, 1)
			return err
		})
		defer keepListing(c.Restart(n3))()
		time.Sleep(time.Second)
	})
}
