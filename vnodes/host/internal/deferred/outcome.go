package deferred

import (
	"errors"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/services/question"
	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/tasks"
	"github.com/ringcore/ringcore/vnodes/internal/bridge"
)

// ending is what an executor has seen of a try.
type ending struct {
	how  how
	then []byte // the command that takes the result
	err  error  // nil after a success, or if the function has not run
	// interrupted says that the function was cancelled for no fault of its own: its task was cancelled, its permit has
	// ended, or its node or its worker stops.
	interrupted bool
}

// how is a kind of ending.
type how uint8

const (
	// The function has not run.
	notStarted    how = iota + 1 // the task is cancelled, or the try has lost its permit, its claim or its poll
	overdue                      // the task has got no permit by its deadline
	tooLate                      // the task's Within has ended, and its expiry has yet to run
	crowded                      // too many tries of its batch wait to begin; then returns it to the batch
	startedBefore                // the task runs at most once, and an earlier try was interrupted

	// The function has run, or has been asked to.
	returned   // with a result or an error
	hung       // it was abandoned at its time limit, and still runs on this node
	crashed    // the node refuses it, because it has ended processes before
	unreadable // it has run on a worker, and this node's release cannot take its outcome
)

func (h how) hasRun() bool { return h >= returned }

// decision is what follows from an ending.
type decision struct {
	outcome tasks.Outcome // without its Task. It is stored unless the duty replaces it
	duty    duty
	failure error // for the task's Else (its failure handler), if the duty is fails or expires
}

// duty says what the try has to do before an outcome is stored.
type duty uint8

const (
	stands  duty = iota // nothing
	retries             // another try follows a failure
	fails               // the task gets no further try: its Else takes the failure, or it is parked
	cancels             // the task is cancelled: its Else takes that, or it is dropped
	expires             // the task's Within has ended: its Else takes that, or it is parked
)

// rules is all that decides the outcome of a try, besides its ending and the time.
type rules struct {
	task   *calls.Call // as the try has found it
	policy *taskcall.Policy
}

func (t *taskTry) rules() rules { return rules{&t.call, &t.policy} }

// decide returns what follows from the end of a try, on a node or on a worker. It has no effects, and only the jitter of
// pauses is random.
//
// There is one rule for a cancel: a success counts all the same, and no failure does. If the try has found its task cancelled,
// the task's Else runs. If the cancel has come later, it has moved the task's record, so the interruption is not stored, and
// the next try finds the task cancelled. The end of a task's Within is such a cancel.
func (r rules) decide(e *ending, now func() time.Time) decision {
	switch {
	case e.how.hasRun() && e.err == nil:
		return decision{outcome: tasks.Outcome{Succeeded: true, Then: e.then}}
	case e.how == tooLate:
		return r.expiry()
	}
	switch envelope := r.task.Envelope(); {
	case envelope.Expired:
		return r.expiry()
	case envelope.Canceled:
		return decision{duty: cancels}
	}
	switch e.how {
	case notStarted: // the task waits again, with the error that it had
		return decision{outcome: tasks.Outcome{Err: errors.New(r.task.Error), Again: &taskcall.Again{Pause: recheck, Free: true}}}
	case overdue:
		return failure(r.whyOverdue())
	case crowded:
		return decision{outcome: tasks.Outcome{Then: e.then}}
	case startedBefore:
		d := failure(vnodes.Permanent(r.policy.CutShort(errStartedBefore)))
		d.outcome.Interrupted = true
		return d
	case hung:
		return r.afterHang(e.err, now())
	case crashed: // park it, since its Else might crash nodes too
		return decision{outcome: tasks.Outcome{Err: vnodes.Permanent(e.err)}}
	}
	if e.interrupted || e.how == unreadable {
		return decision{outcome: interruption()}
	}
	return r.afterError(e.err, now())
}

var errStartedBefore = errors.New("its try was interrupted, because its node or its worker stopped or was lost")

// interruption is a retry that does not count against the task's tries.
func interruption() tasks.Outcome {
	return tasks.Outcome{Interrupted: true, Err: errors.New(calls.InterruptedText), Again: &taskcall.Again{Pause: recheck, Free: true}}
}

func failure(why error) decision {
	return decision{outcome: tasks.Outcome{Err: vnodes.Permanent(why)}, duty: fails, failure: why}
}

func (r rules) expiry() decision {
	d := failure(taskcall.Expired(r.task.Options().Within, r.task.Error))
	if r.policy.AtMostOnce && r.task.WasInterrupted() {
		d = failure(vnodes.Permanent(r.policy.CutShort(d.failure)))
		d.outcome.Interrupted = true
	}
	d.duty = expires
	return d
}

func (r rules) whyOverdue() error {
	if r.policy.Patience > 0 {
		return taskcall.ErrNoPermit
	}
	return taskcall.OutOfTime(r.task.Error)
}

func (r rules) afterError(why error, now time.Time) decision {
	if calls.AwaitsUpgrade(why, r.task.ID, now) && !r.policy.AtMostOnce {
		pause := calls.LackingPause - system.Below(calls.LackingPause/4)
		return decision{outcome: tasks.Outcome{Err: why, Again: &taskcall.Again{Pause: pause, Free: true}}}
	}
	if again := r.nextTry(why, now); again != nil && !r.isFinal(why) {
		return decision{outcome: tasks.Outcome{Err: why, Again: again}, duty: retries}
	}
	return failure(why)
}

func (r rules) afterHang(err error, now time.Time) decision {
	why := r.policy.CutShort(err)
	if again := r.nextTry(why, now); again != nil && r.policy.RetriesAtLimit {
		return decision{outcome: tasks.Outcome{Err: why, Again: again}, duty: retries}
	}
	d := failure(why)
	d.failure = r.policy.CutShort(wire.Errorf(wire.Maybe, "%v", err))
	if !r.policy.RetriesAtLimit {
		d.failure = vnodes.Permanent(d.failure)
	}
	return d
}

// nextTry returns when the task's retry policy tries again after a failure; nil if no tries are left.
func (r rules) nextTry(why error, now time.Time) *taskcall.Again {
	return r.policy.After(why, r.task.Tries+1, now.Sub(time.UnixMicro(int64(r.task.ID))))
}

// isFinal reports whether an error ends the task, however many tries it has left.
func (r rules) isFinal(why error) bool {
	_, busy := errors.AsType[*taskcall.BusyError](why)
	heedsRefusals := r.task.Envelope().Asked() || r.policy.Retry.For == taskcall.Forever
	refused := !busy && heedsRefusals && question.IsRefusal(why)
	return refused || errors.Is(why, bridge.ErrPermanent)
}

// carryOut does what a decision asks for, and returns the outcome to store. That may call the service, and wait for
// stragglers: earlier tries that still run, and whose success replaces a failure.
func (t *taskTry) carryOut(d *decision, h how) (o tasks.Outcome) {
	switch {
	case h == hung && d.duty != stands:
		o = t.outwaitHang(d)
	case d.duty == fails:
		o = t.fail(d)
	case d.duty == cancels:
		o = t.takeCancel()
	case d.duty == expires:
		o = t.takeExpiry(d)
	case d.duty == retries:
		t.retried.Store(true)
		o = d.outcome
	default:
		o = d.outcome
	}
	o.Task = t.call
	return o
}

// outwaitHang waits up to the time limit once more for a function that was abandoned, before the next try or the task's Else runs.
func (t *taskTry) outwaitHang(d *decision) tasks.Outcome {
	t.end()
	o := d.outcome
	if d.duty == fails {
		cmd, _ := t.otherwise(d.failure)
		if cmd == nil {
			return o
		}
		o = tasks.Outcome{Then: cmd}
	}
	patience := stragglerPatience
	if limit := t.timeLimit(); limit > 0 {
		patience = min(patience, limit)
	}
	if late := t.awaitStragglers(patience); late != nil {
		return *late
	}
	if d.duty == retries {
		t.retried.Store(true)
	}
	return o
}

func (t *taskTry) fail(d *decision) tasks.Outcome {
	if t.call.Envelope().Asked() || t.call.Tries > 0 && t.stragglerSucceeded() {
		if late := t.awaitStragglers(stragglerPatience); late != nil {
			return *late
		}
	}
	return t.passOn(d)
}

func (t *taskTry) takeExpiry(d *decision) tasks.Outcome {
	if success := t.awaitStragglers(stragglerPatience); success != nil {
		return *success
	}
	return t.passOn(d)
}

// passOn gives the failure to the task's Else, or parks a task that has none.
func (t *taskTry) passOn(d *decision) tasks.Outcome {
	if cmd, _ := t.otherwise(d.failure); cmd != nil {
		return tasks.Outcome{Then: cmd}
	}
	return d.outcome
}

func (t *taskTry) takeCancel() tasks.Outcome {
	if late := t.awaitStragglers(stragglerPatience); late != nil {
		return *late
	}
	cmd, err := t.otherwise(taskcall.ErrCanceled)
	if cmd == nil && err == nil {
		err = t.lacking // keep an undeclared task: another release may declare it with an Else
	}
	return tasks.Outcome{Then: cmd, Err: err}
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
