package deferred

import (
	"context"
	"errors"

	"github.com/ringcore/ringcore/internal/services/contain"
	"github.com/ringcore/ringcore/internal/services/work"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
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
	return t.contain(t.ctx, t.callFunction)
}

func (t *taskTry) witnessed() *contain.Call {
	return new(env.TaskCall(t.ctx, t.r.v.Service, t.r.v.ID.Partition, &t.call))
}

// askWitness lets a simulation inject a fault into a try that has succeeded on a worker, unless the task has been interrupted
// before.
func (t *taskTry) askWitness(e *ending, worker string) {
	if t.call.Claim.Interrupted > 0 {
		return
	}
	switch t.r.Handlers.TryRan(t.witnessed(), t.policy.AtMostOnce, worker) {
	case contain.ResultLost:
		e.err = errors.New(calls.InterruptedText)
		e.interrupted = true
	case contain.WorkerLost:
		e.err = t.policy.CutShort(errWorkerLost(worker, max(t.policy.WorkerTimeout, work.LossTime)))
	}
}
