package deferred

import (
	"context"

	"github.com/ringcore/ringcore/internal/services/contain"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
)

// tellWitness reports a successful try to the test hook of a simulated node, its contain.Witness. The hook may ask to
// run the task a second time, to test that it is idempotent. tellWitness then returns the second result, and otherwise
// first. A task that runs at most once is interrupted instead.
func (t *taskTry) tellWitness(first contain.Result) contain.Result {
	if first.Err != nil || t.ctx.Err() != nil {
		return first
	}
	if t.policy.AtMostOnce {
		if t.r.Handlers.TryRan(t.witnessed(), true, "") == contain.Stands {
			return first
		}
		t.end()
		return contain.Result{Err: context.Canceled}
	}
	again := t.r.Handlers.TaskRan(t.witnessed())
	if !again {
		return first
	}
	return t.contain(t.ctx, t.execute)
}

func (t *taskTry) witnessed() *contain.Call {
	return new(env.TaskCall(t.ctx, t.r.v.Service, t.r.v.ID.Partition, &t.call))
}
