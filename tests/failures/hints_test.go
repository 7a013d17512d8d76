package failures

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/vnodes/kv"
)

// hintedKeys are written while a node is away. Some have an older value, and some are deleted.
const hintedKeys = 200

func deleted(i int) bool { return i%10 == 1 }

func writeOld(t *testing.T, n *node.Node) {
	t.Helper()
	testcluster.ForEach(t, hintedKeys, func(i int) error {
		if i%3 != 0 && !deleted(i) {
			return nil
		}
		return n.KV().Put(t.Context(), bucket, []byte(testcluster.Key(i)), []byte("old"), kv.Options{})
	})
}

// writeNew puts each key before it deletes it, since a fallback deletes only what it knows.
func writeNew(t *testing.T, c *testcluster.Cluster, at ...*node.Node) {
	t.Helper()
	c.AwaitStatus(at[0], "a node is missed", func(s *admin.StatusView) bool {
		return slices.ContainsFunc(s.Members, func(m admin.MemberView) bool { return !m.Up })
	})
	testcluster.ForEach(t, hintedKeys, func(i int) error {
		store, key := at[i%len(at)].KV(), []byte(testcluster.Key(i))
		err := store.Put(t.Context(), bucket, key, fmt.Append(nil, "new", i), kv.Options{})
		if err == nil && deleted(i) {
			_, err = store.Delete(t.Context(), bucket, key, kv.Options{})
		}
		return err
	})
}

// readNew checks that n answers what writeNew has left of a key.
func readNew(t *testing.T, n *node.Node, i int) error {
	obj, err := n.KV().Get(t.Context(), bucket, []byte(testcluster.Key(i)), kv.Options{})
	if deleted(i) && errors.Is(err, kv.ErrNotFound) || !deleted(i) && err == nil && string(obj.Value) == fmt.Sprint("new", i) {
		return nil
	}
	return fmt.Errorf("key %d at %s: %q, error %v", i, n.Name(), obj.Value, err)
}

func keepReadingNew(t *testing.T, at ...*node.Node) (stop func()) {
	return repeat(t, 2*time.Millisecond, func(i int) error { return readNew(t, at[i%len(at)], 7*i%hintedKeys) })
}

func readAllNew(t *testing.T, at ...*node.Node) {
	t.Helper()
	for _, n := range at {
		testcluster.ForEach(t, hintedKeys, func(i int) error { return readNew(t, n, i) })
	}
}

// noHints is an error while one of the nodes holds hints.
func noHints(t *testing.T, nodes ...*node.Node) error {
	for _, n := range nodes {
		if slots := metric(t, n, "hint_stores"); slots > 0 {
			return fmt.Errorf("%s holds hints for %d slots", n.Name(), slots)
		}
	}
	return nil
}

// A node crashes, is written for, and returns. All reads are right all the time, and it has its hints within 5 s.
func TestHintedHandoff(t *testing.T) {
	t.Parallel()
	for _, replicas := range []int{1, 3} {
		t.Run(fmt.Sprint("replicas ", replicas), func(t *testing.T) {
			testcluster.Simulate(t, 3, node.Config{Replicas: replicas, Buckets: "quorum"}, func(t *testing.T, c *testcluster.Cluster) {
				stay, away := c.Nodes()[:2], c.Node(2)
				writeOld(t, away)
				c.Crash(away)
				writeNew(t, c, stay...)
				if noHints(t, stay...) == nil {
					t.Fatal("nobody holds hints")
				}
				defer keepReadingNew(t, stay...)()
				away = c.Restart(away)
				defer keepReadingNew(t, away)()
				testcluster.Within(t, 5*time.Second, "the hints are delivered", func() error { return noHints(t, stay...) })
				readAllNew(t, away)
			})
		})
	}
}

// Hints outlive a crash of their holder. While the holder is away their owner refuses reads, unless told otherwise.
func TestHolderRestarts(t *testing.T) {
	t.Parallel()
	testcluster.Simulate(t, 2, node.Config{Replicas: 1}, func(t *testing.T, c *testcluster.Cluster) {
		holder, owner := c.Node(0), c.Node(1)
		writeOld(t, holder)
		var key string
		for i, owners := 0, ringAt(t, holder).Owners; key == ""; i += 3 {
			if owners[holder.Locate(bucket, []byte(testcluster.Key(i)))][0] == owner.Name() {
				key = testcluster.Key(i)
			}
		}
		time.Sleep(time.Second) // the metadata is saved in the background
		c.Crash(owner)
		writeNew(t, c, holder)
		c.Crash(holder)

		owner = c.Restart(owner)
		_, err := owner.KV().Get(t.Context(), bucket, []byte(key), kv.Options{})
		if !errors.Is(err, client.ErrUnavailable) || !strings.Contains(err.Error(), "--accept-loss") {
			t.Errorf("alone, the owner answers %v", err)
		}
		c.Crash(owner)
		c.Restart(owner, func(s *testcluster.Spec) { s.AcceptLoss = true })
		c.WantGet(key, "old")
		c.Crash(owner)

		holder = c.Restart(holder)
		readAllNew(t, c.Restart(owner, func(s *testcluster.Spec) { s.AcceptLoss = false }), holder)
		testcluster.Eventually(t, "the hints are delivered", func() error { return noHints(t, holder) })
	})
}
