package node

import (
	"errors"
	"fmt"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/system"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
)

// sawGeneration handles a member that has another generation. If that is newer, this node stops
// serving until it has adopted the new metadata. Connection readers call it, so it must not block.
func (c *core) sawGeneration(from ring.NodeID, generation uint64) {
	if from == c.self.ID || generation <= c.generation.N || !c.hasMeta.Load() || !c.isCurrent(from) || c.n.outdated.Swap(true) {
		return
	}
	c.n.log.Warn("the cluster was recovered: this node serves nothing until it has followed", "peer", from, "generation", generation)
	c.n.newer <- newerGeneration{c, from} // cannot block: the buffer is empty while outdated is false
}

// otherGeneration handles a handshake with another generation. Handshakes can be forged, so it
// verifies with the member. Connection handlers call it, so it must not block.
func (c *core) otherGeneration(from ring.NodeID, _ wire.Generation) {
	if addr, ok := c.resolve(from); ok {
		c.addrAnnounced(from, addr)
	}
}

// verifiedGeneration is sawGeneration for a generation that the member has confirmed. It also
// detects two separate recoveries with the same generation number.
func (c *core) verifiedGeneration(from ring.NodeID, g wire.Generation) {
	if g.N == c.generation.N && g != c.generation {
		c.n.log.Error("the cluster was recovered twice, on two nodes: stop the nodes of one side, and recover on the other once more",
			"peer", from, "generation", g.String(), "own", c.generation.String())
	}
	c.sawGeneration(from, g.N)
}

// newerGeneration reports that core has seen a newer generation at the member from.
type newerGeneration struct {
	core *core
	from ring.NodeID
}

// followGenerations takes over the metadata of later generations, until the node closes.
func (n *Node) followGenerations() {
	for {
		select {
		case g := <-n.newer:
			n.followGeneration(g.core, g.from)
		case <-n.ctx.Done():
			return
		}
	}
}

// followGeneration requests the newer generation's State until a member answers, and switches to
// it. A node that was removed, or whose history has diverged, stops permanently.
func (n *Node) followGeneration(c *core, from ring.NodeID) {
	n.lifecycle.Lock() // waits for a core that is still opening
	open := n.core.Load() == c
	n.lifecycle.Unlock()
	if !open {
		n.outdated.Store(false)
		return
	}
	c.vnodes.Freeze(true)
	for wait := 20 * time.Millisecond; ; wait = min(2*wait, time.Second) {
		err := n.askGeneration(c, from)
		if err == nil || n.ctx.Err() != nil {
			return
		}
		n.log.Info("newer generation not followed yet", "peer", from, "err", err)
		if !system.Sleep(n.ctx, wait) {
			return
		}
	}
}

// askGeneration makes one attempt to get the newer State, asking the known members and the seeds.
func (n *Node) askGeneration(c *core, from ring.NodeID) error {
	addrs := append([]string(nil), n.cfg.Join...)
	for _, id := range append([]ring.NodeID{from}, c.others()...) {
		if addr, ok := c.resolve(id); ok {
			addrs = append([]string{addr}, addrs...)
		}
	}
	var errs []error
	older := 0
	for _, addr := range addrs {
		i, err := c.introduce(addr)
		switch {
		case err == nil && i.ClusterID == c.clusterID && i.Generation.N <= c.generation.N:
			older++
			continue
		case err != nil || i.ClusterID != c.clusterID:
			errs = append(errs, fmt.Errorf("%s: %w", addr, errors.Join(err)))
			continue
		}
		reply, err := n.askToJoin(n.ctx, addr, c.trust.Trust, metadata.JoinRequest{Member: c.self, Follow: true})
		if e, ok := errors.AsType[*wire.Error](err); ok && (e.Code == wire.Refused || e.Code == wire.NotSupported) {
			n.fail(fmt.Errorf("the cluster was recovered, and does not take this node back: %w", err))
			return nil
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", addr, err))
			continue
		}
		return n.moveGeneration(c, reply)
	}
	if older == len(addrs) { // all answered, and none has a newer generation
		n.log.Warn("no member is of a later generation after all: this node goes on")
		c.vnodes.Freeze(false)
		n.outdated.Store(false)
		return nil
	}
	return errors.Join(errs...)
}

// moveGeneration closes the core and opens the same cluster with its newer State, which
// is on disk before anything is served from it.
func (n *Node) moveGeneration(c *core, reply metadata.JoinReply) error {
	next, err := metadata.Decode(reply.State)
	if err != nil {
		return fmt.Errorf("the cluster's answer: %w", err)
	}
	n.lifecycle.Lock()
	defer n.lifecycle.Unlock()
	if n.closed || n.core.Load() != c {
		return nil
	}
	n.closeCore(c)
	if err := c.meta.State().Follows(next, c.vnodes.HeldEpoch()); err != nil { // both are final now that c is closed
		n.markStale(err)
		return nil
	}
	if err := n.openCore(c.clusterID, next); err != nil {
		n.fail(fmt.Errorf("open generation %v of the cluster: %w", next.Generation(), err))
		return nil
	}
	n.outdated.Store(false)
	n.notify()
	n.log.Info("following the recovered cluster", "generation", next.Generation().String(), "epoch", next.Epoch)
	return nil
}

// markStale stops a node whose records have diverged from the recovered cluster's history, and
// persists that so that it cannot restart. n.lifecycle is held.
func (n *Node) markStale(why error) {
	n.id.Outlived = why.Error()
	if err := n.dir.save(n.id); err != nil {
		n.log.Error("not noted on disk", "err", err)
	}
	n.fail(staleError(n.dir.path, why.Error()))
}

func staleError(dir, why string) error {
	return fmt.Errorf("the cluster was recovered without this node, and its records do not fit any more: %s. Start a new node on an empty "+
		"directory, and let it replace this one; %s can be deleted when nothing is missing", why, dir)
}

// whyNotServing returns why the running node refuses requests; empty if it serves.
func (n *Node) whyNotServing() string {
	switch {
	case n.joining.Load():
		return "this node is joining another cluster and serves nothing until it has"
	case n.outdated.Load():
		return "the cluster was recovered without this node, which serves nothing until it has followed"
	}
	return ""
}
