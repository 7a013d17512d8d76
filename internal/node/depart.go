package node

import (
	"fmt"
	"os"

	"github.com/ringcore/ringcore/metadata"
)

// depart handles the end of this node's membership. The node stops or, if its join was only staged,
// returns to its previous cluster.
func (c *core) depart(me *metadata.Member) {
	n := c.n
	n.lifecycle.Lock()
	home, replaced := n.id.Home, n.core.Load() != c
	n.lifecycle.Unlock()
	switch {
	case replaced: // the next core decides
	case me.Home && home != "":
		n.revertStagedJoin(c)
	case me.Forced: // its data is stale
		n.saveLeft(true)
		n.fail(forceRemovedError(me.Name, n.dir.path))
	default:
		n.log.Info("this node has left the cluster")
		n.saveLeft(false)
		n.stop()
	}
}

// revertStagedJoin reopens the node's previous cluster, whose directory is untouched.
func (n *Node) revertStagedJoin(c *core) {
	n.lifecycle.Lock()
	defer n.lifecycle.Unlock()
	if n.closed || n.core.Load() != c {
		return
	}
	n.closeCore(c)
	next := *n.id
	next.ClusterID, next.Home, next.Join = n.id.Home, "", nil
	err := n.dir.save(&next)
	if err == nil {
		n.id = &next
		err = n.openCore(next.ClusterID, nil)
	}
	if err != nil {
		n.fail(fmt.Errorf("go back to the cluster that this node came from: %w", err))
		return
	}
	n.log.Info("the staged join was cleared, this node is back in its own cluster", "cluster", next.ClusterID)
	n.removeCluster(c.clusterID)
}

// finishStagedJoin deletes the previous cluster's data once the staged join is committed.
func (n *Node) finishStagedJoin(c *core) {
	n.lifecycle.Lock()
	defer n.lifecycle.Unlock()
	home := n.id.Home
	if home == "" || n.core.Load() != c {
		return
	}
	next := *n.id
	next.Home = ""
	if err := n.dir.save(&next); err != nil {
		n.log.Warn("the committed join is not noted on disk", "err", err) // retried at the next start
		return
	}
	n.id = &next
	n.removeCluster(home)
}

// removeCluster deletes the folder of a cluster that the node no longer belongs to.
func (n *Node) removeCluster(id string) {
	if err := os.RemoveAll(n.dir.cluster(id)); err != nil {
		n.log.Warn("former cluster's folder not removed", "cluster", id, "err", err)
	}
}

// saveLeft records that the node's membership has ended, so that it does not start again.
func (n *Node) saveLeft(forced bool) {
	n.lifecycle.Lock()
	defer n.lifecycle.Unlock()
	n.id.Left, n.id.Forced = true, forced
	if err := n.dir.save(n.id); err != nil {
		n.log.Error("the end of the membership is not noted on disk", "err", err)
	}
}

func forceRemovedError(name, dir string) error {
	return fmt.Errorf("node %s was removed from its cluster by force, because it was taken for lost: others have its places, "+
		"what it holds is out of date, and its id is never admitted again: start with an empty data directory to make a new node; "+
		"this one, %s, can be deleted", name, dir)
}
