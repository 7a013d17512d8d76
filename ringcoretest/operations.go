package ringcoretest

import (
	"path/filepath"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// Resize gives the cluster more partitions, as ringcore cluster set partitions does, and waits until it has settled.
func (c *Cluster) Resize(partitions int) {
	c.t.Helper()
	c.nodes.Resize(partitions)
}

// SetReplicas changes the replica count of a service, or that of the cluster if service is empty, and waits until the
// cluster has settled.
func (c *Cluster) SetReplicas(service string, n int) {
	c.t.Helper()
	c.nodes.Change(admin.ChangeRequest{Kind: "set", Service: service, Replicas: &n})
	c.nodes.Settle()
}

// ForceRemove loses a node for good: it is killed if it runs, and removed without a handoff. Data that has no other
// replica is lost. It waits until the cluster has settled, and needs [Simulate].
func (c *Cluster) ForceRemove(n *ringcore.Node) {
	c.t.Helper()
	c.machines("ForceRemove").ForceRemove(inner(n))
}

// Backup backs up all services as ringcore backup does, into a directory that is removed with the test. It needs
// [Simulate].
func (c *Cluster) Backup() (dir string) {
	c.t.Helper()
	dir = filepath.Join(testenv.MemoryDir(c.t), "backup")
	if err := c.machines("Backup").TryBackup(inner(c.Node(0)), dir, ""); err != nil {
		c.t.Fatalf("Backup: %v", err)
	}
	return dir
}

// Restore is the recovery from a disaster: all nodes are lost, and a new cluster gets the backup in dir. That has the
// Config and the number of nodes given to [Simulate]. Its nodes have new names and addresses, so open a new Client.
// Time does not go back: timers that have become due since the backup run at once.
func (c *Cluster) Restore(dir string) {
	c.t.Helper()
	c.machines("Restore").Rebuild(dir)
}

// SwitchOver is a planned move to another site: the cluster is archived and demoted, and a standby is promoted in its
// place. Nothing is lost. The new cluster is as after [Cluster.Restore].
func (c *Cluster) SwitchOver() {
	c.t.Helper()
	c.machines("SwitchOver").SwitchOver()
}
