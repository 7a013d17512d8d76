package resize

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// clusterDir is where n keeps its metadata and vnodes.
func clusterDir(c *testcluster.Cluster, n *node.Node) string {
	return filepath.Join(c.Dir(n), "clusters", n.Parts().Meta.State().ClusterID)
}

// A recovery from a State before the switch deletes the children. So they take no write while that is on disk.
func TestSwitchIsDurableBeforeItServes(t *testing.T) {
	t.Parallel()
	simulate(t, 3, node.Config{}, func(t *testing.T, c *testcluster.Cluster, h *hooks) {
		c.Fill(10, "v")
		h.set(func(n *node.Node, p wire.Failpoint) error {
			if p != wire.ResizeSwitched {
				return nil
			}
			if st, err := metadata.Load(clusterDir(c, n)); err != nil || st.Ring.Q() != 16 {
				t.Errorf("%s serves 16 partitions, and would not restart with them (%v)", n.Name(), err)
			}
			return nil
		})
		c.Resize(16)
	})
}

// A node that cannot save the switch stops before its children serve. The others serve, and it follows at its next start.
func TestUnsavedSwitchStopsTheNode(t *testing.T) {
	t.Parallel()
	simulate(t, 3, node.Config{}, func(t *testing.T, c *testcluster.Cluster, h *hooks) {
		c.Fill(10, "old")
		n := c.Node(2)
		obstacle := filepath.Join(clusterDir(c, n), "state.json.tmp")
		h.set(func(at *node.Node, p wire.Failpoint) error {
			switch {
			case at == n && p == wire.ResizePromised:
				testcluster.Eventually(t, "state.json cannot be written", func() error { return os.Mkdir(obstacle, 0o700) })
			case at == n && p == wire.ResizeSwitched:
				t.Error("the children serve")
			}
			return nil
		})
		c.BeginResize(16)
		c.AwaitStop(n)
		c.WantError(n.Err(), "the switch is not saved")
		_ = c.TryStop(n) // the same error
		c.AwaitResize(16)
		c.Fill(10, "new")
		c.Must(os.Remove(obstacle))
		c.Recover(n)
		c.AwaitResize(16)
		c.WantFilled(10, "new")
	})
}

// A node starts with a copy of state.json from the phase of copying. It does not begin that resize again, over its
// only records, nor does it recover from that State.
func TestOldStateSparesTheChildren(t *testing.T) {
	t.Parallel()
	simulate(t, 3, node.Config{Replicas: 1}, func(t *testing.T, c *testcluster.Cluster, h *hooks) {
		c.Fill(50, "v")
		n := c.Node(2)
		path := filepath.Join(clusterDir(c, n), "state.json")
		var old []byte
		h.once(wire.ResizeCopied, func(at *node.Node) bool { return at == n }, func(*node.Node) (err error) {
			c.Must(n.Parts().Meta.Persist())
			old, err = os.ReadFile(path)
			return err
		})
		c.Resize(16)
		awaitOnly(t, c, "vnodes-16")
		all := c.Nodes()
		for _, n := range all {
			c.Stop(n)
		}
		c.Must(os.WriteFile(path, old, 0o600))
		_, err := node.Recover(t.Context(), node.Env{Network: c.Network()}, c.Dir(n), true, false)
		c.WantError(err, "the records here are of epoch")
		_, _ = c.TryRestart(n) // it waits for newer metadata
		time.Sleep(10 * time.Second)
		c.Recover(all...)
		c.AwaitResize(16)
		c.Settle()
		c.WantFilled(50, "v")
	})
}

// A listing is in the middle of its partitions at the switch. It goes on in their children.
func TestListingAcrossTheSwitch(t *testing.T) {
	t.Parallel()
	simulate(t, 3, node.Config{}, func(t *testing.T, c *testcluster.Cluster, _ *hooks) {
		const keys = 200
		c.Fill(keys, strings.Repeat("v", 16<<10)) // more than a reader buffers
		seen, done := map[string]int{}, make(chan struct{})
		go func() {
			defer close(done)
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			body := codec.AppendCover(nil, &codec.Cover{Op: codec.CoverValues, Bucket: testcluster.Bucket})
			cover, err := c.Node(0).Cover(ctx, codec.Service, body, dataplane.CoverOptions{Parallel: 3}, func(it dataplane.CoverItem) error {
				seen[string(it.Item.Key)]++
				time.Sleep(50 * time.Millisecond)
				return nil
			})
			if err != nil || !cover.Complete {
				t.Errorf("%+v, %v", cover, err)
			}
		}()
		time.Sleep(time.Second)
		c.Resize(32)
		<-done
		for i := range keys {
			if n := seen[testcluster.Key(i)]; n != 1 {
				t.Fatalf("%s was listed %d times", testcluster.Key(i), n)
			}
		}
	})
}
