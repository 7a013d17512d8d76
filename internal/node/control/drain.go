package control

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node/view"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
)

// drainTimeout is how long DrainNode waits for the member, besides the grace of its tasks.
const drainTimeout = 30 * time.Second

// handOverTimeout is how long a drain waits for other replicas to lead.
const handOverTimeout = 8 * time.Second

// Drain announces that this node is about to stop, and waits for its running tasks; or it withdraws that.
func (ctl *Control) Drain(ctx context.Context, on bool) error {
	c, err := ctl.node.Serving()
	if err != nil {
		return err
	}
	err = c.Meta.Drain(ctx, on)
	c.Tries.Hold(c.Meta.Draining())
	c.Newest().Vnodes.WakeDeferred()
	if err != nil || !on {
		return err
	}
	if err := c.Tries.AwaitResignation(ctx); err != nil {
		return wire.Errorf(wire.Deadline, "%s is draining, but %v; drain again to wait longer", c.Name(c.Self.ID), err)
	}
	handOverErr := awaitHandOver(ctx, c) // it fails when the whole cluster stops, whose tasks should finish too
	if err := ctl.awaitTasks(ctx, c); err != nil && handOverErr == nil {
		return wire.Errorf(wire.Deadline, "%s is draining, but %v; drain again to wait longer", c.Name(c.Self.ID), err)
	}
	return handOverErr
}

// FinishTasks implements tries.Finisher.
func (ctl *Control) FinishTasks(ctx context.Context) error {
	c, err := ctl.node.Cluster()
	if err != nil {
		return nil // a node without a cluster has no tasks
	}
	c.Tries.Hold(true)
	c.Newest().Vnodes.WakeDeferred()
	// The announcement has other leaders start the new tasks, and has tries on other nodes wait for this one's restart.
	if c.Tries.Grace() > 0 && !c.Meta.Draining() && ctl.tasksNeedThisNode(ctx, c) {
		announce, cancel := context.WithTimeout(ctx, min(handOverTimeout, c.Tries.Grace()))
		defer cancel()
		if err := c.Meta.Drain(announce, true); err != nil {
			c.Log.Warn("drain not announced", "err", err)
		}
	}
	return ctl.awaitTasks(ctx, c)
}

// tasksNeedThisNode reports whether tasks run here, or run elsewhere and may have no leader without this node.
func (ctl *Control) tasksNeedThisNode(ctx context.Context, c *view.Cluster) bool {
	const patience = 150 * time.Millisecond // members that stop at the same time give no answer
	ctx, cancel := context.WithTimeout(ctx, c.Trips.Wait(patience, roundtrip.Call))
	defer cancel()
	return c.Tries.Running()+c.Tries.Leading() > 0 || needsAllReplicas(c) && ctl.anyRunsTasks(ctx, c, othersUp(c))
}

// needsAllReplicas reports whether some service has fewer than three replicas.
func needsAllReplicas(c *view.Cluster) bool {
	st := c.Meta.State()
	fewest := min(st.Ring.N, 1+len(st.Others(c.Self.ID)))
	for _, svc := range st.Services() {
		if svc.Replicas > 0 {
			fewest = min(fewest, svc.Replicas)
		}
	}
	return fewest < 3
}

// awaitTasks waits, within the grace, for the tasks of this node and of the others that drain. Those may need this node
// for a majority that stores their results.
func (ctl *Control) awaitTasks(ctx context.Context, c *view.Cluster) error {
	if err := cmp.Or(c.Tries.AwaitResignation(ctx), c.Tries.Await(ctx)); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, c.Tries.GraceLeft())
	defer cancel()
	for ctx.Err() == nil && c.Tries.Held() && ctl.othersFinishTasks(ctx, c) {
		system.Sleep(ctx, suspendPause)
	}
	return nil
}

func (ctl *Control) othersFinishTasks(ctx context.Context, c *view.Cluster) bool {
	draining := slices.DeleteFunc(othersUp(c), func(m metadata.Member) bool { return !m.Draining })
	return ctl.anyRunsTasks(ctx, c, draining)
}

func othersUp(c *view.Cluster) []metadata.Member {
	members := slices.Clone(c.Meta.State().Members)
	return slices.DeleteFunc(members, func(m metadata.Member) bool { return m.ID == c.Self.ID || !c.Live.Up(m.ID) })
}

func (ctl *Control) anyRunsTasks(ctx context.Context, c *view.Cluster, members []metadata.Member) bool {
	running, _ := view.AskMembers[int](ctx, ctl.Respond, c, members, view.Question{What: "running"}) // an older release does not answer
	return anyRuns(running)
}

// DrainNode starts or ends a member's drain.
func (ctl *Control) DrainNode(ctx context.Context, node string, on bool) error {
	c, err := ctl.node.Cluster()
	if err != nil {
		return err
	}
	_, err = view.AskNamed[struct{}](ctx, ctl.Respond, ctl.node, node, drainTimeout+c.Tries.Grace(), view.Question{What: "drain", On: on})
	return err
}

// awaitHandOver waits until other replicas lead this draining node's partitions.
func awaitHandOver(ctx context.Context, c *view.Cluster) error {
	ctx, cancel := context.WithTimeout(ctx, c.Trips.Wait(handOverTimeout, 4*roundtrip.Commit))
	defer cancel()
	err := c.Vnodes.AwaitHandOver(ctx, func(id ring.NodeID) bool { return c.Live.Up(id) && !c.Meta.State().Draining(id) })
	if err != nil {
		return wire.Errorf(wire.Refused, "%s is draining, but %v; see ringcore cluster status, then drain again", c.Name(c.Self.ID), err)
	}
	return nil
}
