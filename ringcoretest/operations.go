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

// ForceRemove simulates the permanent loss of a node: it is killed if it is running, and removed without handing
// off its data. Data that has no other replica is lost. ForceRemove waits until the cluster has settled, and needs
// [Simulate].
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

// Restore simulates disaster recovery: it discards all nodes, and restores the backup in dir into a new cluster,
// with the Config and the number of nodes given to [Simulate]. The new nodes have new names and addresses, so open
// a new Client. Time does not go back, so timers that have become due since the backup run at once.
func (c *Cluster) Restore(dir string) {
	c.t.Helper()
	c.machines("Restore").Rebuild(dir)
}

// SwitchOver simulates a planned move to another site: the cluster is archived and demoted, and a standby is
// promoted in its place. Nothing is lost. As after [Cluster.Restore], the nodes are new, so open a new Client.
func (c *Cluster) SwitchOver() {
	c.t.Helper()
	c.machines("SwitchOver").SwitchOver()
}
