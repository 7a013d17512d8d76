package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
)

// majorityPoll is how often AwaitServing looks at which members are up.
const majorityPoll = 20 * time.Millisecond

// AwaitServing implements ringcore.Node.Ready.
func (n *Node) AwaitServing(ctx context.Context) error {
	logAt := time.Now().Add(waitLogEvery)
	for !n.closing.Load() {
		if err := n.Ready(ctx); err != nil {
			return err
		}
		c := n.core.Load()
		if c == nil { // it is changing its cluster
			continue
		}
		if c.canServe() {
			return nil
		}
		down := strings.Join(c.meta.State().NamesOf(slices.DeleteFunc(c.others(), c.live.Up)), ", ")
		if time.Now().After(logAt) {
			n.log.Warn("not ready: waiting for a majority of the cluster", "down", down)
			logAt = time.Now().Add(time.Minute)
		}
		if !system.Sleep(ctx, majorityPoll) {
			return fmt.Errorf("node %s is not ready: %w: it reaches no majority of its cluster: start %s", n.cfg.Name, ctx.Err(), down)
		}
	}
	<-n.done
	return n.whyStopped()
}

// canServe reports whether the node reaches a majority of the members, or at least one of each partition that it holds, as
// with a single replica. Raft's voters do not count, because data is served without them.
func (c *core) canServe() bool {
	if c.isLeaderless() || c.reachesMajority(append(c.others(), c.self.ID)) {
		return true
	}
	st := c.meta.State()
	for p := range ring.Partition(st.Ring.Q()) {
		replicas := st.Ring.Voters(p, st.Ring.N)
		if slices.Contains(replicas, c.self.ID) && !c.reachesMajority(replicas) {
			return false
		}
	}
	return st.Holds(c.self.ID) > 0
}

// isLeaderless reports whether all of the program's own services are leaderless. Those serve a low quorum without a majority.
func (c *core) isLeaderless() bool {
	for _, s := range c.n.cfg.Services {
		if info, _ := c.vnodes().Service(wire.ServiceID(s.Name)); info.Exact != nil {
			return false
		}
	}
	return len(c.n.cfg.Services) > 0
}

func (c *core) raftVoters() (ids []ring.NodeID) {
	for _, m := range c.meta.State().Members {
		if m.Voter {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

func (c *core) reachesMajority(of []ring.NodeID) bool {
	down := slices.DeleteFunc(slices.Clone(of), c.live.Up)
	return len(of)-len(down) >= ring.Majority(len(of))
}

func (n *Node) whyStopped() error {
	if why := n.Err(); why != nil {
		return fmt.Errorf("the node has stopped: %w", why)
	}
	return errors.New("the node has stopped")
}

// Ready waits until the node is a member and accepts requests, whether or not the other members run. It fails when ctx
// ends, the join is refused, or the node stops.
func (n *Node) Ready(ctx context.Context) error {
	for {
		changed := n.nextChange()
		c := n.core.Load()
		if err := n.joinErr.Load(); err != nil && c == nil {
			return *err
		}
		var state <-chan struct{}
		if c != nil && !n.joining.Load() {
			state = c.meta.Changed()
			if self, ok := c.meta.State().Member(n.nodeID); ok && self.Status != metadata.StatusJoining && !c.downgradePending() && !c.adoptionPending() {
				return nil
			}
		}
		select {
		case <-changed:
		case <-state:
		case <-n.done:
			return n.whyStopped()
		case <-ctx.Done():
			return fmt.Errorf("node %s is not ready: %w: %s", n.cfg.Name, ctx.Err(), n.waitingFor())
		}
	}
}

// waitingFor says, for people, why the node does not serve.
func (n *Node) waitingFor() string {
	refused := n.joinErr.Load()
	switch {
	case refused != nil && n.core.Load() == nil:
		return "its join was refused: " + (*refused).Error()
	case n.core.Load() == nil && len(n.seeds) > 0:
		why := "it is trying to join by " + strings.Join(n.seeds, ", ")
		if len(n.cfg.Join) == 0 {
			why += " (the --join of an earlier start, which holds until another is given)"
		}
		if last := n.notJoined.Load(); last != nil {
			why += ": " + *last
		}
		return why
	case n.joining.Load():
		return "it is joining another cluster"
	}
	return "its membership, or that it can do less than before, is not committed yet"
}

// nextChange returns a channel that the next notify closes.
func (n *Node) nextChange() <-chan struct{} {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.changed
}

// notify announces that core or joining has changed.
func (n *Node) notify() {
	n.mu.Lock()
	defer n.mu.Unlock()
	close(n.changed)
	n.changed = make(chan struct{})
}

// adoptionPending reports whether a cluster of one node is about to put hidden records in use. Until it has, a
// program's first command could not use a map or set a timer.
func (c *core) adoptionPending() bool {
	st := c.meta.State()
	return len(st.Members) == 1 && st.Adopts(metadata.DeferredCapability)
}

// loneElectionWait limits awaitLoneElection, since a node must also start if it cannot be elected.
const loneElectionWait = 10 * time.Second

// awaitLoneElection waits until a node that knows no other member leads raft. Only then is it sure to be alone, and only a lone
// node may keep an old or incomplete consensus log. The host decides that while it opens its files.
func (c *core) awaitLoneElection() {
	ctx, cancel := context.WithTimeout(c.ctx, loneElectionWait)
	defer cancel()
	for len(c.others()) == 0 && !c.meta.Leading() {
		if !system.Sleep(ctx, majorityPoll) {
			c.n.log.Warn("raft has not elected this node, so --accept-loss treats it as one of several members: see ringcore cluster status")
			return
		}
	}
}
