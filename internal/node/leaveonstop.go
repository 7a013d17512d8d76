package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
)

const (
	// leaveTime limits the leave of a stop that has no deadline.
	leaveTime = time.Minute
	// leavePatience is how long a leave may be impossible before it is given up, since a member may be restarting.
	leavePatience = 5 * time.Second
	leavePoll     = 50 * time.Millisecond
)

// LeaveOnStop has a node with Config.LeaveOnStop leave its cluster, which closes it. If that fails, it says why in the log and
// in the error, and the caller must stop the node as usual. A limit of 0 is leaveTime.
func (n *Node) LeaveOnStop(ctx context.Context, limit time.Duration) error {
	c := n.core.Load()
	if !n.cfg.LeaveOnStop || c == nil || n.closing.Load() {
		return nil
	}
	if len(c.others()) == 0 {
		n.log.Info("stopping without leaving, since this node is the cluster's last member")
		return nil
	}
	limit = cmp.Or(limit, leaveTime)
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	n.log.Info("leaving the cluster before the stop", "at_most", limit.Round(time.Second))
	err := c.leave(ctx)
	if err == nil {
		return nil
	}
	advice := fmt.Sprintf("it is still a member: if it will not come back, run ringcore cluster force-remove %s --stopped --commit", n.Name())
	n.log.Warn("stopping without having left the cluster", "err", err, "advice", advice)
	return fmt.Errorf("node %s has stopped without leaving its cluster: %w; %s", n.Name(), err, advice)
}

// HasLeft reports whether the node's membership has ended.
func (n *Node) HasLeft() bool {
	n.lifecycle.Lock()
	defer n.lifecycle.Unlock()
	return n.id.Left
}

// leave commits this node's leave, and waits until the node has stopped.
func (c *core) leave(ctx context.Context) error {
	if err := c.obstacleToLeaving(); err != nil { // a leave cannot be taken back
		return err
	}
	if err := c.meta.Propose(ctx, metadata.Leave(c.self.ID)); err != nil {
		return err
	}
	began := time.Now()
	possible := began
	for !c.n.closing.Load() {
		err := c.obstacleToLeaving()
		if err == nil {
			possible = time.Now()
		}
		if time.Since(possible) > c.trips.Wait(leavePatience, roundtrip.Commit) {
			return err
		}
		if time.Since(began) > c.tries.Grace() && c.meta.State().Holds(c.self.ID) == 0 {
			c.tries.Close() // a leave would wait for its tasks without a limit
		}
		if !system.Sleep(ctx, leavePoll) {
			return c.leaveTooSlow()
		}
	}
	return nil
}

func (c *core) leaveTooSlow() error {
	st := c.meta.State()
	why := "allow more time for the stop"
	if down := slices.DeleteFunc(slices.Clone(c.others()), c.live.Up); len(down) > 0 {
		why = "they may be waiting for " + strings.Join(st.NamesOf(down), ", ") + ", which cannot be reached"
	}
	return fmt.Errorf("the time is over, and it still holds %d replicas: %s", st.Holds(c.self.ID), why)
}

// obstacleToLeaving returns why the other members cannot take this node's partitions now; nil if they may.
func (c *core) obstacleToLeaving() error {
	st := c.meta.State()
	takesOver := func(id ring.NodeID) bool {
		m, _ := st.Member(id)
		return m.Stays() && c.live.Up(id)
	}
	switch {
	case !c.reachesMajority(c.raftVoters()):
		return errors.New("it reaches no majority of raft's voters")
	case !slices.ContainsFunc(c.others(), takesOver):
		return errors.New("no member that stays is up")
	}
	return nil
}
