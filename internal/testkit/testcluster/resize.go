package testcluster

import (
	"fmt"

	"github.com/ringcore/ringcore/admin"
)

// Resize gives the cluster q partitions, and waits until it has settled.
func (c *Cluster) Resize(q int) {
	c.t.Helper()
	c.BeginResize(q)
	c.AwaitResize(q)
	c.Settle()
}

// BeginResize commits a resize to q partitions. The present number cancels one.
func (c *Cluster) BeginResize(q int) {
	c.t.Helper()
	c.Logf("resize to %d partitions", q)
	c.Change(admin.ChangeRequest{Kind: "set", Partitions: &q})
}

// AwaitResize waits until all running nodes serve with q partitions. It fails if the resize is cancelled.
func (c *Cluster) AwaitResize(q int) {
	c.t.Helper()
	for _, n := range c.Nodes() {
		Eventually(c.t, fmt.Sprint(n.Name(), " has ", q, " partitions"), func() error {
			parts := n.Parts()
			if parts == nil {
				return fmt.Errorf("it belongs to no cluster")
			}
			if parts.Vnodes.Ring().Q() == q {
				return nil
			}
			view, err := n.Admin().Transfers(c.t.Context())
			if view.ResizeCancelled != "" && view.Resize == nil && parts.Meta.Leading() {
				c.t.Fatalf("the resize was cancelled: %s", view.ResizeCancelled)
			}
			return fmt.Errorf("%+v, %v", view.Resize, err)
		})
	}
}
