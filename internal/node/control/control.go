package control

import (
	"context"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/node/view"
)

// Node is what a Control needs of the node's life cycle.
type Node interface {
	view.Node
	InitCluster(ctx context.Context) (admin.InitView, error)
	Join(ctx context.Context, seed string, discard bool) error
	StageJoin(ctx context.Context, seed string, discard bool) error
}

// Control changes a node's cluster for its operators.
type Control struct {
	node   Node
	report view.Responder
}

// New returns the Control of node. It leaves the questions that only ask to report.
func New(node Node, report view.Responder) *Control { return &Control{node, report} }

// Respond is the view.Responder for all questions, also those that make this node act.
func (ctl *Control) Respond(ctx context.Context, c *view.Cluster, q *view.Question) (any, error) {
	switch q.What {
	case "used":
		return ownUsed(ctx, c, q.Epoch)
	case "pause":
		return learnPause(ctx, c, q)
	case "tries":
		return c.Tries.Answer(q.Tries), nil
	case "permits":
		return c.OlderPermits(ctx, &q.Permits)
	case "nudge":
		c.Permits.Nudged(q.Nudge)
		return struct{}{}, nil
	case "workers":
		return c.Workers.Serve(ctx, q.Workers)
	case "resign":
		return c.Newest().Vnodes.AnswerResignation(ctx, q.Resign)
	case "running":
		return c.Tries.Running() + c.Tries.Leading(), nil
	case "suspend":
		return suspendOwnTasks(c, q.On), nil
	case "accept-loss":
		c.Vnodes.AcceptLosses(q.Losses)
		return struct{}{}, nil
	case "drain":
		c.Log.Info("drain asked for", "draining", q.On)
		return struct{}{}, ctl.Drain(ctx, q.On)
	}
	return ctl.report(ctx, c, q)
}
