package resize

import (
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/vnodes"
)

func setPartitions(t *testing.T, n *node.Node, q int) error {
	_, err := n.Admin().Change(t.Context(), admin.ChangeRequest{Kind: "set", Partitions: &q, Commit: true})
	return err
}

func TestRefusals(t *testing.T) {
	t.Parallel()
	simulate(t, 3, node.Config{}, func(t *testing.T, c *testcluster.Cluster, h *hooks) {
		c.Fill(20, "v")
		n1, n3 := c.Node(0), c.Node(2)
		c.WantError(setPartitions(t, n1, 24), "must be a power of two")

		c.FillDisk(n3)
		time.Sleep(3 * time.Second)
		c.WantError(setPartitions(t, n1, 16), "on n3 for a second copy of its records")
		c.Heal()

		c.Stop(n3)
		c.WantError(setPartitions(t, n1, 16), "n3 cannot be reached")
		c.Restart(n3)
		c.AwaitHealthy()

		proceed := make(chan struct{})
		h.once(wire.ResizeCopied, anyNode, func(*node.Node) error { <-proceed; return nil })
		c.BeginResize(16)
		c.WantError(setPartitions(t, n1, 32), "being resized to 16 partitions", "set partitions 8")
		_, err := n1.Admin().SetBucket(t.Context(), "b", wire.BucketChange{Exact: new(wire.SwitchOff)})
		c.WantError(err, "being resized to 16 partitions")
		close(proceed)
		c.AwaitResize(16)
		c.WantError(setPartitions(t, n1, 8), "can only rise")
	})
}

// perPartition keeps a record that belongs to no key, after all others.
type perPartition struct{ testcluster.Register }

func (v perPartition) Command(tx *vnodes.Tx, value []byte) ([]byte, error) {
	if string(value) == "total" {
		tx.Put([]byte("total"), value)
	}
	return v.Register.Command(tx, value)
}

// A record without a place refuses a resize if it is among the first of its slot, and else cancels it.
func TestServiceThatCannotBeSplit(t *testing.T) {
	t.Parallel()
	simulate(t, 1, node.Config{Services: []vnodes.Service{testcluster.Service("sums", 0, perPartition{})}}, func(t *testing.T, c *testcluster.Cluster, _ *hooks) {
		n := c.Node(0)
		put := func(keys int, value string) {
			testcluster.ForEach(t, keys, func(i int) error {
				_, err := n.Command(t.Context(), "sums", wire.Call{Key: []byte(testcluster.Key(i)), Body: []byte(value)})
				return err
			})
			c.AwaitApplied(n)
		}
		put(20, "total")
		c.WantError(setPartitions(t, n, 16), `service sums cannot be split: its record "total"`, "Placer")
		put(1200, "v")
		c.BeginResize(16)
		c.AwaitStatus(n, "it is cancelled", func(s *admin.StatusView) bool {
			return testcluster.Mentions(s.Warnings, "cancelled", `service sums cannot be split: its record "total"`) == nil
		})
		c.BeginResize(8)
		c.AwaitStatus(n, "the warning is dismissed", func(s *admin.StatusView) bool {
			// The record that belongs to no key has a warning of its own, which stays.
			return len(s.Warnings) == 1 && testcluster.Mentions(s.Warnings, "cancelled") != nil
		})
		awaitOnly(t, c, "vnodes")
	})
}
