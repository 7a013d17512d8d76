package node

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/kv"
)

// TestOutdatedNodeAnswersNothing: from the moment at which a node hears of a later generation it refuses its own callers,
// and other nodes, whatever it holds. Here it cannot follow while the test has its lock, and then learns that there is
// nothing to follow: it serves again.
func TestOutdatedNodeAnswersNothing(t *testing.T) {
	n1 := testNode(t, Config{Name: "n1", Buckets: "quorum", Partitions: 8, Replicas: 2})
	n2 := testNode(t, Config{Name: "n2", Join: []string{n1.Info().Addr}})
	settled(t, n1, n2)
	mustPut(t, n1, "key", "old")
	mustGet(t, n2, "key", "old")
	c := n2.core.Load()
	later := c.meta.Ring().InGeneration(1).Epoch
	func() {
		n2.mu.Lock()
		defer n2.mu.Unlock()
		c.sawEpoch(n1.core.Load().self.ID, uint64(later))
		obj, err := n2.KV().Get(t.Context(), "default", []byte("key"), kv.Options{R: 1})
		if !errors.Is(err, &wire.Error{Code: wire.Unavailable}) || !strings.Contains(err.Error(), "was recovered without this node") {
			t.Errorf("it answers its own callers: %q, %v", obj.Value, err)
		}
		if obj, err = n1.KV().Get(t.Context(), "default", []byte("key"), kv.Options{R: wire.QuorumAll, Timeout: time.Second}); err == nil {
			t.Errorf("it answers another node: %q", obj.Value)
		}
	}()
	eventually(t, "it serves again", func() error {
		_, err := n2.KV().Get(t.Context(), "default", []byte("key"), kv.Options{})
		return err
	})
}
