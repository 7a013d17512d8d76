package testcluster

import (
	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/vnodes/backup"
)

// ForceRemove kills a node, removes it whatever is lost, and waits until the cluster has settled.
func (c *Cluster) ForceRemove(n *node.Node) {
	c.t.Helper()
	if len(c.Others(n)) == 0 {
		c.t.Fatalf("%s cannot be removed, since no other node runs", n.Name())
	}
	c.Kill(n)
	c.Settle() // a node that still seems up is not removed
	c.Change(admin.ChangeRequest{Kind: "force-remove", Node: n.Name(), Stopped: new(true), AcceptLoss: true})
	c.Settle()
}

// Rebuild kills all nodes, starts a new cluster like the first, and restores the backup in dir as ringcore restore does.
func (c *Cluster) Rebuild(dir string) {
	c.t.Helper()
	chain, err := backup.OpenChain(dir)
	if err != nil {
		c.t.Fatalf("open the backup: %v", err)
	}
	resume := c.replaceAll()
	ctx, cancel := c.patient()
	defer cancel()
	control := c.BackupClient()
	c.Must(control.BeginRestore(ctx, chain.Newest().ID, servicesOf(chain)))
	c.Must(c.TryRestore(c.Node(0), dir))
	c.Must(control.EndRestore(ctx, chain.Newest().ID))
	resume()
	c.Settle()
}

// replaceAll kills all nodes, and starts a new cluster like the first. Its services are paused until resume is called, so
// that it stays empty.
func (c *Cluster) replaceAll() (resume func()) {
	c.t.Helper()
	for _, n := range c.Nodes() {
		c.Kill(n)
	}
	for range max(c.founders, 1) {
		c.Join(Paused)
	}
	c.Settle()
	return func() {
		for _, n := range c.Nodes() {
			c.EndPause(n)
		}
	}
}

func servicesOf(chain backup.Chain) (names []string) {
	for _, s := range chain.Newest().Services {
		names = append(names, s.Name)
	}
	return names
}
