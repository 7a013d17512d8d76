package host

import (
	"context"

	"github.com/ringcore/ringcore/internal/services/resignation"
	"github.com/ringcore/ringcore/vnodes/host/internal/leading"
)

// AfterResigning has the calls of WhileLeading within scope return on all members, and then calls act, which may take the lead from
// them. It is for an operator's command, so it waits only briefly.
func (m *Manager) AfterResigning(ctx context.Context, scope resignation.Scope, act func() error) error {
	return m.leading.AfterResigning(ctx, scope, resignation.ShortGrace, act)
}

// AskBeforeStop has the calls of WhileLeading return on the members whose majority needs this node. It waits for at most the grace.
func (m *Manager) AskBeforeStop(ctx context.Context) { m.leading.AskBeforeStop(ctx) }

// AnswerResignation is this node's side of another's AfterResigning or AskBeforeStop.
func (m *Manager) AnswerResignation(ctx context.Context, r resignation.Request) (running int, err error) {
	return m.leading.Answer(ctx, r)
}

// MemoryLosses counts how often a vnode with WhileLeading has lost its memory without having resigned.
func (m *Manager) MemoryLosses() map[leading.LossKind]int64 { return m.leading.Losses() }
