package node

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/node/view"
	"github.com/ringcore/ringcore/internal/platform/datadir"
	"github.com/ringcore/ringcore/metadata"
)

// watchState follows the cluster's state: it tells subscribers what has changed,
// and takes this node out when it leaves.
func (c *core) watchState() {
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	var seen *metadata.State
	staged := c.staged
	for {
		changed := c.meta.Changed()
		st := c.meta.State()
		if seen == nil || st.Epoch != seen.Epoch {
			c.gossip.AnnounceEpoch(uint64(st.Epoch))
			publish(&c.n.hub, seen, st)
			if st.Standby != nil { // after a promotion, this node's stamps must follow the imported ones
				c.clocks.Timeline().Import(view.LastPromotion(st).Fixed)
			}
			seen = st
		}
		me, ok := st.Member(c.self.ID)
		if ok && me.Status == metadata.StatusLeft {
			c.n.tasks.Go(func() { c.depart(&me) })
			return
		}
		switch {
		case ok && me.Staged:
			staged = true
		case ok && staged:
			c.n.tasks.Go(func() { c.n.finishStagedJoin(c) })
			staged = false
		}
		var again <-chan time.Time
		if ok && me.Status == metadata.StatusLeaving {
			c.tryExit(st)
			again = tick.C
		}
		select {
		case <-changed:
		case <-again:
		case <-c.ctx.Done():
			return
		}
	}
}

// tryExit proposes this node's exit once it has no slots, data or transfers, and load balancers have dropped it.
func (c *core) tryExit(st *metadata.State) {
	if st.Holds(c.self.ID) > 0 {
		return
	}
	c.vnodes().Retire() // first, so that nothing arrives after the check
	if !c.vnodes().Vacant() {
		return
	}
	for _, t := range st.Transfers {
		if t.From == c.self.ID || t.To == c.self.ID {
			return
		}
	}
	left := c.n.Withdraw() // before the exit: only a member can serve
	if left > 0 {
		return
	}
	ctx, cancel := context.WithTimeout(c.ctx, 5*time.Second)
	defer cancel()
	if err := c.meta.Propose(ctx, metadata.Exit(c.self.ID)); err != nil {
		c.n.log.Info("exit not accepted yet", "err", err)
	}
}

// publish tells subscribers what is new in st.
func publish(hub *admin.Hub, old, st *metadata.State) {
	if old == nil {
		return
	}
	hub.Publish(admin.Event{Type: admin.EventRing, Data: map[string]any{"epoch": st.Epoch}})
	for _, m := range st.Members {
		if before, known := old.Member(m.ID); !known || before.Status != m.Status {
			hub.Publish(admin.Event{Type: admin.EventMember, Data: map[string]any{"name": m.Name, "id": m.ID, "status": m.Status}})
		}
	}
	for _, t := range st.Transfers {
		if before, open := old.Transfer(t.Partition); !open || before.ID != t.ID {
			hub.Publish(admin.Event{Type: admin.EventTransfer, Data: map[string]any{"session": t.ID, "phase": "begun", "partition": t.Partition, "kind": t.Kind}})
		}
	}
	for _, t := range old.Transfers {
		if committed, ended := st.Outcome(t.ID); ended {
			phase := "aborted"
			if committed {
				phase = "committed"
			}
			hub.Publish(admin.Event{Type: admin.EventTransfer, Data: map[string]any{"session": t.ID, "phase": phase, "partition": t.Partition, "kind": t.Kind}})
		}
	}
}

// Leave commits that a member, named by name or id, leaves the cluster.
func (n *Node) Leave(ctx context.Context, member string) error {
	_, err := n.operator.Change(ctx, admin.ChangeRequest{Kind: string(metadata.ChangeLeave), Node: member, Commit: true})
	return err
}

// depart handles the end of this node's membership. The node stops or, if its join was only staged,
// returns to its previous cluster.
func (c *core) depart(me *metadata.Member) {
	n := c.n
	n.lifecycle.Lock()
	home := n.id.Home
	replaced := n.core.Load() != c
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
	next.ClusterID = n.id.Home
	next.Home = ""
	next.Join = nil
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
	dir := n.dir.cluster(id)
	err := datadir.Remove(dir, os.Remove)
	err = errors.Join(err, os.RemoveAll(dir)) // the links too
	err = errors.Join(err, n.dir.marks.Forget(dir))
	if err != nil {
		n.log.Warn("former cluster's folder not removed", "cluster", id, "err", err)
	}
}

// saveLeft records that the node's membership has ended, so that it does not start again.
func (n *Node) saveLeft(forced bool) {
	n.lifecycle.Lock()
	defer n.lifecycle.Unlock()
	n.id.Left = true
	n.id.Forced = forced
	if err := n.dir.save(n.id); err != nil {
		n.log.Error("the end of the membership is not noted on disk", "err", err)
	}
}

func forceRemovedError(name, dir string) error {
	return fmt.Errorf("node %s was removed from its cluster by force, because it was taken for lost: others have its places, "+
		"and its id is never admitted again: %s", name, newNodeAdvice(dir))
}
