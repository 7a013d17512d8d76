package node

import (
	"context"
	"time"

	"github.com/ringcore/ringcore/admin"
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

// tryExit proposes this node's exit once it has no slots, data or transfers.
func (c *core) tryExit(st *metadata.State) {
	if st.Holds(c.self.ID) > 0 {
		return
	}
	if c.vnodes.Retire(); !c.vnodes.Vacant() { // retire first, so that nothing arrives after the check
		return
	}
	for _, t := range st.Transfers {
		if t.From == c.self.ID || t.To == c.self.ID {
			return
		}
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
	_, err := n.view.Change(ctx, admin.ChangeRequest{Kind: string(metadata.ChangeLeave), Node: member, Commit: true})
	return err
}
