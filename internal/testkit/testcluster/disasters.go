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
	c.replaceAll()
	ctx, cancel := c.patient()
	defer cancel()
	control := c.BackupClient()
	c.Must(control.BeginRestore(ctx, chain.Newest().ID, servicesOf(chain)))
	c.Must(c.TryRestore(c.Node(0), dir))
	c.Must(control.EndRestore(ctx, chain.Newest().ID))
	c.Settle()
}

// replaceAll kills all nodes, and starts a new cluster like the first.
func (c *Cluster) replaceAll() {
	c.t.Helper()
	for _, n := range c.Nodes() {
		c.Kill(n)
	}
	for range max(c.founders, 1) {
		c.Join()
	}
	c.Settle()
}

func servicesOf(chain backup.Chain) (names []string) {
	for _, s := range chain.Newest().Services {
		names = append(names, s.Name)
	}
	return names
}
