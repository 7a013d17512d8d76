package deferred

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/services/contain"
	"github.com/ringcore/ringcore/internal/services/exchange"
	"github.com/ringcore/ringcore/internal/services/permits"
	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/internal/services/tries"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/tasks"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/internal/bridge"
)

// taskTry is one try (attempt) of a task. Wherever its function runs, it takes the same way, which is the method run:
//
//	executor.execute ── ending ──→ decide ── decision ──→ carryOut ── tasks.Outcome ──→ executor.store
//
// Only the executor knows where the function runs: see onnode.go and standin.go. outcome.go has the two stages in between.
// For a function on this node, taskTry also implements taskcall.Try and contain.Try.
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
	overdue bool            // the task has got no permit by its deadline, or its Within has ended, so the try fails without running it

	executor executor // set before the try starts

	outcome tasks.Outcome // set before the runner is told that the try has returned

	abandoned bool        // the node has stopped waiting for the task's function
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

// executor runs the function of a try: onNode, or a *standIn for a worker. The try's own goroutine calls execute and store,
// and its runner the rest.
type executor interface {
	// execute runs the function, or finds that it must not run. It releases the try's permit. If ok is false, the try ends
	// without an outcome, and execute has cleaned up.
	execute(*taskTry) (_ ending, ok bool)
	// store passes the outcome to the runner, and returns when it is committed or given up.
	store(*taskTry, how, *tasks.Outcome)

	// token returns the token of the try's claim; 0 while it has none.
	token(*taskTry) uint64
	// counts reports whether the try is still the task's valid one.
	counts(*taskTry, calls.Store) bool
	// started returns since when the function runs; false while the try waits for a worker.
	started(*taskTry) (at time.Time, ok bool)
	// check is called several times a second, after a step has proven that the replica leads.
	check(*taskTry)
	// offeredSlot returns the link to a worker that has reported the outcome, and would take a sequel; otherwise nil.
	offeredSlot() *exchange.StandIn
	// belongsToNode reports whether this node goes on with the try when its replica stops leading.
	belongsToNode() bool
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

// run is the try's goroutine.
func (t *taskTry) run() {
	system.GrowStack()
	e, ok := t.executor.execute(t)
	if !ok {
		t.end()
		return
	}
	d := t.rules().decide(&e, t.r.Now)
	t.record(&e, d.duty)
	o := t.carryOut(&d, e.how)
	t.end()
	t.executor.store(t, e.how, &o)
}

// record shows in the metrics, the trace and the log how the function has ended, if it has run.
func (t *taskTry) record(e *ending, next duty) {
	if !e.how.hasRun() {
		return
	}
	t.Count(e.err, e.interrupted)
	t.End(e.err)
	if e.how != hung && (next == retries || next == fails) {
		t.LogFailure(e.err)
	}
}

// countRepeat counts a try that begins because the one before was interrupted. claimed is the task's record by then.
func (t *taskTry) countRepeat(claimed *calls.Call) {
	if claimed.Error == calls.InterruptedText {
		t.r.Tries.CountInterrupted(t.r.v.Service.Name)
	}
}

// needsWorker reports whether the try's executor is to be a stand-in.
func (t *taskTry) needsWorker() bool { return t.class.Remote && !t.overdue || t.call.Claim.OnWorker() }

func (t *taskTry) token() uint64 { return t.executor.token(t) }

func (t *taskTry) counts(store calls.Store) bool { return t.executor.counts(t, store) }

// missesDeadline is called just before the function would start, since the task's expiry may run late. It reports whether the
// task's Within has ended, and then makes the try overdue.
func (t *taskTry) missesDeadline() bool {
	t.overdue = t.isPastDeadline()
	return t.overdue
}

func (t *taskTry) isPastDeadline() bool {
	deadline, has := t.call.Deadline()
	return has && !t.r.Now().Before(deadline)
}

// hasRunFor reports whether the function has started, at least d ago.
func (t *taskTry) hasRunFor(d time.Duration) bool {
	at, started := t.executor.started(t)
	return started && time.Since(at) >= d
}

// Postpone implements taskcall.Try.
func (t *taskTry) Postpone(wait time.Duration) {
	t.entry.Pulse.Excuse(wait)
	if t.permit != nil {
		t.permit.Postpone(wait)
	}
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
