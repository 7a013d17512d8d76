package deferred

import (
	"context"
	"errors"
	"time"

	"github.com/ringcore/ringcore/internal/services/contain"
	"github.com/ringcore/ringcore/internal/services/exchange"
	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/tasks"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
)

// onNode is the executor that calls a task's function on this node.
//
// A try calls the outside world, and may take hours. If it ended with its replica's leadership, each deploy or move
// would repeat that work, and if a hand-over waited for it, one task could block the hand-over. So a try belongs to the
// node, and may outlast its runner and its vnode. It is then detached, and reports to the new leader: see relay.go. The
// invariants are:
//   - The try is in the node's table from the step that picks it until its outcome is committed or given up. New
//     leaders consult those tables, and so do not start the task again, unless the try is fenced: see standAside.
//   - An unreachable node can still cause two tries at once. But storing an outcome takes the task's record, so only
//     one outcome takes effect.
//   - Go cannot stop a function that ignores its context. Such a try is abandoned, but stays in the table, so that the
//     handler of the task's failure can wait for it: see stragglers.go.
type onNode struct{}

func (onNode) token(t *taskTry) uint64 { return t.entry.Token }

func (onNode) counts(t *taskTry, store calls.Store) bool { return store.Admits(t.key, t.entry.Token) }

func (onNode) started(t *taskTry) (time.Time, bool) { return t.began, true }

func (onNode) check(*taskTry) {}

func (onNode) offeredSlot() *exchange.StandIn { return nil }

func (onNode) belongsToNode() bool { return true }

func (n onNode) execute(t *taskTry) (_ ending, ok bool) {
	switch {
	case t.call.Envelope().Canceled:
		return ending{how: notStarted}, true
	case t.overdue:
		return ending{how: overdue}, true
	case t.policy.AtMostOnce && t.call.WasInterrupted():
		t.releasePermit(nil)
		return ending{how: startedBefore}, true
	}
	if t.policy.AtMostOnce {
		if _, claimed := t.claim(t.entry.Token, 0, 0); !claimed {
			t.releasePermit(nil)
			return ending{how: notStarted}, true
		}
	}
	if t.permit != nil {
		t.group = t.permit.Group()
		release := context.AfterFunc(t.permit.Lease(), t.end)
		defer release()
		if !t.permit.Await(t.ctx) {
			t.releasePermit(nil)
			return ending{how: notStarted}, true
		}
	}
	if t.missesDeadline() {
		t.releasePermit(nil)
		return ending{how: tooLate}, true
	}
	return n.call(t), true
}

// call runs the function of a try that may start.
func (onNode) call(t *taskTry) ending {
	t.Try = t.r.v.BeginTry(&t.call)
	t.countRepeat(&t.call)
	result := t.contain(t.ctx, t.callFunction)
	result.Err = t.blameSilence(result.Err)
	t.releasePermit(result.Err)
	t.abandoned = result.Failure != nil && result.Failure.MayRun()
	if t.r.Handlers.Witnessed() {
		result = t.tellWitness(result)
	}
	e := ending{how: returned, then: result.Reply, err: result.Err, interrupted: errors.Is(context.Cause(t.ctx), context.Canceled)}
	switch {
	case result.Failure == nil:
	case result.Failure.Reason == contain.Abandoned:
		e.how = hung
	case result.Failure.Final():
		e.how = crashed
	case t.abandoned && !errors.Is(e.err, taskcall.ErrMayHaveRun): // it has ignored its cancel
		e.err = t.policy.CutShort(e.err)
	}
	return e
}

func (onNode) store(t *taskTry, _ how, o *tasks.Outcome) {
	defer t.r.Tries.End(t.entry)
	t.returnOutcome(o)
	t.awaitStored(o)
	if t.abandoned {
		t.relayLateSuccess()
	}
}

// Process implements taskcall.OnNode.
func (t *taskTry) Process() any { return t.r.Handlers }

// CheckDeadline implements taskcall.OnNode.
func (t *taskTry) CheckDeadline() error {
	if !t.isPastDeadline() {
		return nil
	}
	return taskcall.Expired(t.call.Options().Within, t.call.Error)
}

// callFunction calls runTask, and marks the try as executing in the node's table meanwhile.
func (t *taskTry) callFunction(user vnodes.Tasker) ([]byte, error) {
	return t.r.Tries.Execute(t.entry, func() ([]byte, error) { return t.runTask(user) })
}

// runTask calls the author's function.
func (t *taskTry) runTask(user vnodes.Tasker) ([]byte, error) {
	ctx := t.withWarnings(taskcall.WithTry(t.ctx, t))
	ctx = t.Try.Context(ctx)
	if t.policy.Timeout > 0 {
		limited, release := context.WithTimeout(ctx, t.policy.Timeout)
		defer release()
		// Cancel t.ctx too at the Timeout, because that is what abandons a function which does not return.
		stop := context.AfterFunc(limited, func() { t.cancel(limited.Err()) })
		defer stop()
		ctx = limited
	}
	if t.policy.Heartbeat > 0 {
		t.entry.Pulse.Watch(t.policy.Heartbeat, t.cancelSilent)
		defer t.entry.Pulse.StopWatching()
	}
	then, err := user.RunTask(ctx, t.describe(), t.call.Body)
	service.ProbeError(err)
	switch {
	case t.outputReplaced():
		return nil, taskcall.ErrFenced
	case err == nil && len(then) > calls.MaxBody:
		return nil, errLargeResult(then)
	case err != nil && errors.Is(context.Cause(ctx), context.DeadlineExceeded):
		return nil, t.policy.CutShort(taskcall.TimedOut(t.policy.Timeout, err))
	}
	return then, err
}
