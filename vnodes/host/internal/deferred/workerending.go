package deferred

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/services/contain"
	"github.com/ringcore/ringcore/internal/services/exchange"
	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/internal/services/work"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
)

// endingOf translates what the exchange has seen of a try that a worker has run, and releases its permit.
func (s *standIn) endingOf(t *taskTry, seen *exchange.Ending) ending {
	e := ending{how: returned}
	if s.remote == nil || t.lacking != nil {
		e.how = unreadable
	}
	canceled := errors.Is(seen.Stopped, context.Canceled) || t.call.Envelope().Canceled
	e.interrupted = canceled || seen.Stopped == nil && seen.Failure != nil && seen.Failure.Interrupted
	if seen.How != exchange.Returned || seen.Failure != nil {
		e.err = s.failureOf(t, seen)
	}
	if e.err == nil || !e.interrupted {
		result := s.finish(t, seen.Result, e.err)
		e.then = result.Reply
		e.err = result.Err
	}
	if e.err == nil && t.r.Handlers.Witnessed() {
		t.askWitness(&e, seen.Worker)
	}
	s.releasePermit(t, seen, e.err)
	return e
}

// releasePermit waits for the end of the worker's lease, if the worker may not have heard that it must stop.
func (s *standIn) releasePermit(t *taskTry, seen *exchange.Ending, failure error) {
	if t.permit == nil || !seen.Unaware {
		t.releasePermit(failure)
		return
	}
	t.r.Tries.Go(func() {
		if system.Sleep(t.r.Tries.Ctx, work.Lease) { // no lease ends later than that after a time limit
			t.releasePermit(failure)
		}
	})
}

// outwaits reports whether the task's outcome must wait for a function that has ignored its cancel. As on a node, that is so
// after a cancel of the task, and for a last failure that somebody has asked for or that is due to --task-limit.
func (s *standIn) outwaits(t *taskTry, e *exchange.Ending) bool {
	if errors.Is(e.Stopped, context.Canceled) {
		return true
	}
	why := s.failureOf(t, e)
	isLast := t.rules().isFinal(why) || t.rules().nextTry(why, t.r.Now()) == nil
	return isLast && (t.call.Envelope().Asked() || errors.Is(e.Stopped, exchange.ErrTaskLimit))
}

// failureOf returns the error of a try that has not succeeded.
func (s *standIn) failureOf(t *taskTry, e *exchange.Ending) error {
	var err error
	switch e.How {
	case exchange.Lost:
		return t.policy.CutShort(errWorkerLost(e.Worker, s.timeout))
	case exchange.Stuck:
		err = fmt.Errorf("its function has not returned on the worker %q, and may still be running", e.Worker)
	default:
		err = e.Failure.Err()
	}
	silence, silent := errors.AsType[*taskcall.SilenceError](e.Stopped)
	switch {
	case e.Failure != nil && e.Failure.Expired: // the worker has said why
	case errors.Is(e.Stopped, exchange.ErrTimeout):
		err = taskcall.TimedOut(s.prepared.Timeout, err)
	case errors.Is(e.Stopped, exchange.ErrTaskLimit):
		return t.overLimit(err)
	case silent && !t.rules().isFinal(err):
		err = silence.Blame(err)
	default:
		return err
	}
	return t.policy.CutShort(err)
}

func errWorkerLost(name string, timeout time.Duration) error {
	who := "the try's worker"
	if name != "" {
		who = fmt.Sprintf("the worker %q", name)
	}
	return fmt.Errorf("%s has not reported for %v: it has died, or cannot reach the nodes", who, timeout)
}

// overLimit is the failure of a try that was stopped at the node's task limit.
func (t *taskTry) overLimit(err error) error {
	err = t.policy.CutShort(wire.Errorf(wire.Maybe, "the try has not returned in %v (--task-limit), and was cancelled: %v", t.timeLimit(), err))
	if t.policy.RetriesAtLimit {
		return err
	}
	return vnodes.Permanent(err)
}

// finish has the service turn the worker's result into the command that takes it.
func (s *standIn) finish(t *taskTry, result taskcall.Value, failure error) contain.Result {
	if s.remote == nil {
		return contain.Result{Err: errLacksTask}
	}
	return t.contain(t.r.Tries.Ctx, func(vnodes.Tasker) ([]byte, error) {
		return finishRemote(t.withWarnings(t.r.Tries.Ctx), s.remote, t.call.Body, result, failure)
	})
}

var errLacksTask = wire.Errorf(wire.NotSupported, "this node's release lacks the task")

func finishRemote(ctx context.Context, remote taskcall.Remote, task []byte, result taskcall.Value, failure error) ([]byte, error) {
	then, err := remote.Finish(ctx, task, result, failure)
	if err == nil && len(then) > calls.MaxBody {
		return nil, errLargeResult(then)
	}
	return then, err
}
