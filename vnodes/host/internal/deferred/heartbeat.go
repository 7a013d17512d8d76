package deferred

import (
	"context"
	"errors"

	"github.com/ringcore/ringcore/internal/services/contain"
	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/tasks"
)

// Beat implements taskcall.Try.
func (t *taskTry) Beat(note string) { t.entry.Pulse.Beat(note) }

func (t *taskTry) cancelSilent(note string) {
	t.cancel(&taskcall.SilenceError{Heartbeat: t.policy.Heartbeat, Note: note})
}

// blameSilence returns the error to record for a try whose function has returned err, perhaps because it was cancelled
// for a missed heartbeat. A permanent error is returned unchanged.
func (t *taskTry) blameSilence(err error) error {
	silence, silent := errors.AsType[*taskcall.SilenceError](context.Cause(t.ctx))
	if !silent || err == nil || t.rules().isFinal(err) {
		return err
	}
	return t.policy.CutShort(silence.Blame(err))
}

// OnCourse implements contain.Try. It reports that a long try needs no operator: it has sent a beat recently, or its
// Timeout or Heartbeat will end it if it hangs.
func (t *taskTry) OnCourse() bool {
	return t.policy.Timeout > 0 || t.policy.Heartbeat > 0 || t.entry.Pulse.Beats(contain.LongTask)
}

// Places implements contain.Try.
func (t *taskTry) Places() contain.Places {
	switch t.class.Scope {
	case tasks.Node:
		return contain.Places{OnNode: t.class.AtOnce}
	case tasks.Cluster:
		return contain.Places{OnNode: t.policy.OnNode(), InGroup: t.policy.Limit.AtOnce, Group: t.group}
	}
	return contain.Places{}
}
