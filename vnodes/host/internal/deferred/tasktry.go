package deferred

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/services/contain"
	"github.com/ringcore/ringcore/internal/services/permits"
	"github.com/ringcore/ringcore/internal/services/question"
	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/internal/services/tries"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/tasks"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/internal/bridge"
)

// taskTry is one try (attempt) of a task. It implements taskcall.Try and contain.Try.
//
// A try calls the outside world, and may take hours. If it ended with its replica's leadership, each deploy or move
// would repeat that work, and if a hand-over waited for it, one task could block the hand-over. So a try belongs to the
// node, and may outlast its runner and its vnode. It is then detached, and reports to the new leader: see relay.go. The
// invariants are:
//   - The try is in the node's table from the step that picks it until its outcome is committed or given up. New
//     leaders consult those tables, and so do not start the task again.
//   - An unreachable node can still cause two tries at once. But storing an outcome takes the task's record, so only
//     one outcome takes effect.
//   - Go cannot stop a function that ignores its context. Such a try is abandoned, but stays in the table, so that the
//     handler of the task's failure can wait for it: see stragglers.go.
type taskTry struct {
	slot.Try
	r       *runner
	among   *startedTasks // the runner's, when the try began
	call    calls.Call
	entry   *tries.Try
	user    vnodes.Vnode // the service's code; kept here because the vnode may close before the try ends
	key     []byte       // the key of the task's record
	began   time.Time
	tenure  tenure        // the period of leadership in which the try has begun
	hosts   []ring.NodeID // the other nodes that may still run earlier tries
	policy  taskcall.Policy
	lacking error // the error from looking up policy, as for a task that this release does not declare
	class   tasks.Class
	permit  *permits.Permit // nil unless the task has a Limit
	group   string          // the group of the Limit for which permit was granted
	overdue bool            // the task has got no permit by its deadline, so the try fails without running it

	standIn *standIn // nil unless the function runs on a worker; set before the try starts

	outcome tasks.Outcome // set before the runner is told that the try has returned

	abandoned bool        // run has stopped waiting for the task's function
	retried   atomic.Bool // another try follows, because this one has failed or was taken for lost

	ctx    context.Context // ends with the try
	cancel context.CancelCauseFunc

	taken    chan struct{}   // closed when the runner has taken the outcome
	detached <-chan struct{} // closed when the runner takes no more outcomes, as after a change of leader

	numbering chan struct{} // semaphore of one, held while a numbered command is under way; the first one makes it
	prepared  sync.Once     // makes numbering
	numbered  uint64        // the sequence number of the try's latest command

	returned  bool          // the runner has received the outcome; only the runner uses it
	movedTo   uint64        // the earliest due time to which the record has moved during the try; only the runner uses it
	confirmed time.Time     // when a leader last confirmed that the detached try is valid; only keepClaims uses it
	patience  time.Duration // how long the try may run after confirmed; only keepClaims uses it
}

func newTry(r *runner, c *calls.Call, entry *tries.Try, in tenure) *taskTry {
	t := &taskTry{
		r: r, among: r.tasks, call: *c, entry: entry, user: r.v.User(), key: c.RecordKey(), began: time.Now(), tenure: in, hosts: r.lead.hosts,
		taken: make(chan struct{}), detached: r.tasks.detached, movedTo: tasks.End.Time,
	}
	t.policy, t.lacking = r.v.Service.TaskPolicy(c.Body)
	if t.policy.AtMostOnce && entry != nil && c.Claim.Token == entry.Token {
		picked := *c // the step has claimed it after it has taken a place for it
		picked.Claim.Token = 0
		t.class = tasks.ClassOf(&picked, &t.policy)
	} else {
		t.class = tasks.ClassOf(c, &t.policy)
	}
	t.ctx, t.cancel = context.WithCancelCause(r.Tries.Ctx)
	return t
}

func (t *taskTry) end() { t.cancel(nil) }

// needsWorker reports whether the try is to be a stand-in.
func (t *taskTry) needsWorker() bool { return t.class.Remote && !t.overdue || t.call.Claim.OnWorker() }

// token returns the token of the try's claim.
func (t *taskTry) token() uint64 {
	if t.standIn != nil {
		return t.standIn.link.Token()
	}
	return t.entry.Token
}

// counts reports whether the try is still the task's valid one.
func (t *taskTry) counts(store calls.Store) bool {
	if t.standIn != nil {
		return t.standIn.counts(store)
	}
	return store.Admits(t.key, t.entry.Token)
}

// hasRunFor reports whether a try that is at least d old has also run for d. Waiting for a worker does not count.
func (t *taskTry) hasRunFor(d time.Duration) bool {
	if t.standIn == nil {
		return true
	}
	at, started := t.standIn.link.Started()
	return started && time.Since(at) >= d
}

// Process implements taskcall.OnNode.
func (t *taskTry) Process() any { return t.r.Handlers }

// Postpone implements taskcall.Try.
func (t *taskTry) Postpone(wait time.Duration) {
	t.entry.Pulse.Excuse(wait)
	if t.permit != nil {
		t.permit.Postpone(wait)
	}
}

// run runs the task, and decides what follows.
func (t *taskTry) run() tasks.Outcome {
	defer t.end()
	if t.call.Envelope().Canceled {
		return t.canceled()
	}
	if t.overdue {
		return t.gaveUp()
	}
	if t.policy.AtMostOnce {
		if t.call.WasInterrupted() {
			t.releasePermit(nil)
			return t.mayHaveRun()
		}
		if _, claimed := t.claim(t.entry.Token); !claimed {
			t.releasePermit(nil)
			return t.notStarted()
		}
	}
	if t.permit != nil {
		t.group = t.permit.Group()
		release := context.AfterFunc(t.permit.Lease(), t.end)
		defer release()
		if !t.permit.Await(t.ctx) {
			t.releasePermit(nil)
			return t.notStarted()
		}
	}
	t.Try = t.r.v.BeginTry(&t.call)
	if t.call.Error == calls.InterruptedText {
		t.r.Tries.CountInterrupted(t.r.v.Service.Name)
	}
	result := t.contain(t.ctx, t.execute)
	result.Err = t.blameSilence(result.Err)
	t.releasePermit(result.Err)
	t.abandoned = result.Failure != nil && result.Failure.MayRun()
	if t.r.Handlers.Witnessed() {
		result = t.tellWitness(result)
	}
	interrupted := errors.Is(context.Cause(t.ctx), context.Canceled)
	t.Count(result.Err, interrupted)
	t.End(result.Err)
	switch {
	case result.Err == nil:
		return tasks.Outcome{Task: t.call, Succeeded: true, Then: result.Reply}
	case result.Failure != nil && result.Failure.Reason == contain.Abandoned:
		return t.hung(result.Err)
	case result.Failure != nil && result.Failure.Final(): // it has crashed nodes: park it, as its Else might too
		return tasks.Outcome{Task: t.call, Err: vnodes.Permanent(result.Err)}
	case interrupted:
		return t.interrupted()
	}
	t.LogFailure(result.Err)
	return t.failed(result.Err)
}

func (t *taskTry) releasePermit(failure error) {
	if t.permit != nil {
		t.permit.Release(t.describe().ID, taskcall.GroupPause(failure))
	}
}

// timeLimit returns how long the try may run before it is abandoned; negative for no limit.
func (t *taskTry) timeLimit() time.Duration {
	return t.r.Handlers.TaskLimit(t.policy.Timeout, t.policy.Heartbeat)
}

// interrupted returns the outcome of a try that the node has cancelled: a retry that does not count against the task's
// tries. If the task itself was cancelled, its record has moved, and this outcome is ignored.
func (t *taskTry) interrupted() tasks.Outcome {
	return tasks.Outcome{Task: t.call, Interrupted: true, Err: errors.New(calls.InterruptedText), Again: &taskcall.Again{Pause: recheck, Free: true}}
}

// notStarted is the outcome of a try that has not run, because it has lost its permit, its claim or its poll.
// The task waits again, with the error that it had.
func (t *taskTry) notStarted() tasks.Outcome {
	return tasks.Outcome{Task: t.call, Err: errors.New(t.call.Error), Again: &taskcall.Again{Pause: recheck, Free: true}}
}

// hung returns the outcome of a try that was abandoned at its time limit. Before the next try or the task's Else (its
// failure handler) runs, it waits up to that limit once more for the function to return.
func (t *taskTry) hung(why error) tasks.Outcome {
	t.end()
	failure := t.policy.CutShort(wire.Errorf(wire.Maybe, "%v", why))
	why = t.policy.CutShort(why)
	o := tasks.Outcome{Task: t.call, Err: why}
	if t.policy.RetriesAtLimit {
		o.Again = t.nextTry(why)
	} else {
		failure = vnodes.Permanent(failure)
	}
	if o.Again == nil {
		cmd, _ := t.otherwise(failure)
		if cmd == nil {
			return tasks.Outcome{Task: t.call, Err: vnodes.Permanent(why)}
		}
		o = tasks.Outcome{Task: t.call, Then: cmd}
	}
	patience := stragglerPatience
	if limit := t.timeLimit(); limit > 0 {
		patience = min(patience, limit)
	}
	if late := t.awaitStragglers(patience); late != nil {
		return *late
	}
	if o.Again != nil {
		t.retried.Store(true)
	}
	return o
}

// nextTry returns when the task's retry policy tries again after a failure; nil if no tries are left.
func (t *taskTry) nextTry(why error) *taskcall.Again {
	age := t.r.Now().Sub(time.UnixMicro(int64(t.call.ID)))
	return t.policy.After(why, t.call.Tries+1, age)
}

// execute calls runTask, and marks the try as executing in the node's table meanwhile.
func (t *taskTry) execute(user vnodes.Tasker) ([]byte, error) {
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

func (t *taskTry) withWarnings(ctx context.Context) context.Context {
	return bridge.WithWarn(ctx, func(w bridge.Warning) { t.r.Warnings.Raise(t.r.v.Service.Name, t.call.Key, vnodes.Warning(w)) })
}

func errLargeResult(then []byte) error {
	return vnodes.Permanent(wire.Errorf(wire.TooLarge, "the task has run, but its result has %d bytes, and at most %d are passed on", len(then), calls.MaxBody))
}

// outputReplaced reports whether this try has run commands and a later try follows it, which may have overwritten their
// writes. This try must then not count as a success.
func (t *taskTry) outputReplaced() bool { return t.retried.Load() && t.entry.Writes.Load() }

func (t *taskTry) describe() vnodes.Run {
	run := tasks.Describe(&t.call, t.r.v.Service.Name)
	if t.overdue { // this try has not run, so report the number of the previous one
		run.Attempt = max(t.call.Tries, 1)
	}
	return run
}

// failed is the outcome of a try that has returned an error.
func (t *taskTry) failed(why error) tasks.Outcome {
	c := &t.call
	if calls.AwaitsUpgrade(why, c.ID, t.r.Now()) && !t.policy.AtMostOnce {
		return tasks.Outcome{Task: *c, Err: why, Again: &taskcall.Again{Pause: calls.LackingPause - system.Below(calls.LackingPause/4), Free: true}}
	}
	again := t.nextTry(why)
	if again != nil && !t.isFinal(why) {
		t.retried.Store(true)
		return tasks.Outcome{Task: *c, Err: why, Again: again}
	}
	return t.failedForGood(why)
}

// gaveUp is the outcome of a task that has got no permit in time.
func (t *taskTry) gaveUp() tasks.Outcome {
	if t.policy.Patience > 0 {
		return t.failedForGood(taskcall.ErrNoPermit)
	}
	return t.failedForGood(taskcall.OutOfTime(t.call.Error))
}

// failedForGood is the outcome of a task that gets no further try.
func (t *taskTry) failedForGood(why error) tasks.Outcome {
	c := &t.call
	if c.Envelope().Asked() || c.Tries > 0 && t.stragglerSucceeded() {
		if late := t.awaitStragglers(stragglerPatience); late != nil {
			return *late
		}
	}
	if cmd, _ := t.otherwise(why); cmd != nil {
		return tasks.Outcome{Task: *c, Then: cmd}
	}
	return tasks.Outcome{Task: *c, Err: vnodes.Permanent(why)}
}

// isFinal reports whether an error ends the task, however many tries it has left.
func (t *taskTry) isFinal(why error) bool {
	_, busy := errors.AsType[*taskcall.BusyError](why)
	heedsRefusals := t.call.Envelope().Asked() || t.policy.Retry.For == taskcall.Forever
	refused := !busy && heedsRefusals && question.IsRefusal(why)
	return refused || errors.Is(why, bridge.ErrPermanent)
}

// canceled returns the outcome of a cancelled task: a call of its Else (its failure handler) if it has one, unless an
// earlier try still succeeds.
func (t *taskTry) canceled() tasks.Outcome {
	if late := t.awaitStragglers(stragglerPatience); late != nil {
		return *late
	}
	cmd, err := t.otherwise(taskcall.ErrCanceled)
	if cmd == nil && err == nil {
		err = t.lacking // keep an undeclared task: another release may declare it with an Else
	}
	return tasks.Outcome{Task: t.call, Then: cmd, Err: err}
}

// otherwise asks the service for the command that handles the task's failure, its Else; nil if there is none.
func (t *taskTry) otherwise(why error) ([]byte, error) {
	result := t.contain(t.r.Tries.Ctx, func(user vnodes.Tasker) ([]byte, error) {
		return user.TaskFailed(t.describe(), t.call.Body, why), nil
	})
	if len(result.Reply) > tasks.MaxFailed {
		return nil, wire.Errorf(wire.TooLarge, "the task's failure has %d bytes, and at most %d are passed on", len(result.Reply), tasks.MaxFailed)
	}
	return result.Reply, result.Err
}

// contain runs code of the service under the node's guards against code that panics, hangs, or has crashed the process
// before.
func (t *taskTry) contain(ctx context.Context, fn func(vnodes.Tasker) ([]byte, error)) contain.Result {
	r := t.r
	call := env.TaskCall(ctx, r.v.Service, r.v.ID.Partition, &t.call)
	call.Try = t
	call.Limit = t.timeLimit()
	key, task := call.Key, call.Body
	run := contain.HandlerFunc(func(*contain.Runner) (reply []byte, err error) {
		defer func() {
			if why := recover(); why != nil {
				err = r.Panicked(r.v.Service, r.v.ID.Partition, why, contain.LogAttrs(key, task)...)
			}
		}()
		user, ok := t.user.(vnodes.Tasker)
		if !ok {
			return nil, wire.Errorf(wire.NotSupported, "the vnode of service %s runs no tasks", r.v.Service.Name)
		}
		return fn(user)
	})
	result := r.Handlers.Run(&call, run)
	for result.Failure != nil && result.Failure.Reason == contain.Postponed && system.Sleep(ctx, recheck) {
		result = r.Handlers.Run(&call, run)
	}
	return result
}
