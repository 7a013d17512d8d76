package node

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/ringcore/ringcore/metadata"
)

// Ready waits until the node serves; if it joins a cluster, until the join has
// been committed. It fails when ctx ends, the join is refused, or the node stops.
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
			if why := n.Err(); why != nil {
				return fmt.Errorf("the node has stopped: %w", why)
			}
			return errors.New("the node has stopped")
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
