package deferred

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/services/contain"
	"github.com/ringcore/ringcore/internal/services/exchange"
	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/internal/services/permits"
	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/internal/services/work"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/tasks"
)

// standIn is a taskTry whose function runs on a worker. It counts against AtOnce and Limit like any try, and its outcome
// is stored in the same way. Package exchange talks to the worker.
//
// A try on a node belongs to that node. If one on a worker did, each deploy of the nodes would repeat hours of work on
// healthy workers. So it belongs to the claim in the task's record instead. The invariants are:
//   - A worker gets a try only after its claim is committed. Such a claim has taskcall.WorkerBit, and outlasts a cancel.
//   - A leader that finds such a claim adopts the try: it starts a stand-in with the same token.
//   - A stand-in whose replica stops leading ends without an outcome, unless no worker has got its try. The worker repeats
//     its report until the successor has stored it.
//   - It is not in the node's table of tries. So no survey, drain or stop waits for it.
//   - It waits outside package contain, which would take it for a hanging handler, or for the cause of a crash.
type standIn struct {
	*taskTry
	link     *exchange.StandIn
	remote   taskcall.Remote // nil if this release lacks the task
	prepared taskcall.Prepared
	loan     atomic.Pointer[permits.Permit] // taskTry.permit, for other goroutines
}

// newStandIn makes t the try of a worker.
func newStandIn(t *taskTry) *standIn {
	svc := t.r.v.Service
	s := &standIn{taskTry: t}
	s.loan.Store(t.permit)
	if declarer, ok := svc.Proto.(taskcall.RemoteDeclarer); ok && t.lacking == nil {
		s.remote = declarer.Remotely()
		s.prepared, t.lacking = s.remote.Prepare(t.call.Body)
	}
	s.link = t.r.Workers.NewStandIn(exchange.Offer{
		Kind:     exchange.Kind{Service: svc.Name, Task: t.policy.Name, Queue: header.QueueOf(t.call.Body)},
		Identity: t.call.Identity(), Record: t.key, Rank: t.call.Chain.Rank, Size: len(t.call.Body) + 8*len(t.key),
		Paced:   t.policy.Limit.PerSecond > 0 || s.prepared.Spaced,
		Lacking: s.remote == nil,
		Timeout: s.prepared.Timeout, Heartbeat: t.policy.Heartbeat, TaskLimit: t.timeLimit(), Vouch: s.vouch,
	})
	return s
}

// vouch implements exchange.Offer.Vouch. A recent step of the runner proves that the replica leads. Steps stall behind a
// slow command, so it also accepts the word of the log, or being the only voter.
func (s *standIn) vouch() time.Duration {
	v := s.r.v
	log, voting := v.Log(), v.Gate().Voting
	leads := s.link.Checked() || voting != nil && voting.Sole || log != nil && log.Ready()
	if !leads || s.isDetached() {
		return 0
	}
	if permit := s.loan.Load(); permit != nil {
		return permit.Loan()
	}
	return work.Lease
}

// counts reports whether the task's record still has the claim that the stand-in has found or made.
func (s *standIn) counts(store calls.Store) bool {
	value, there := store.Tx.Get(s.key)
	token := calls.ClaimOf(value).Token
	return there && (token == s.call.Claim.Token || token == s.link.Token())
}

// run is the stand-in's goroutine.
func (s *standIn) run() {
	defer s.end()
	if s.call.Claim.OnWorker() {
		s.adopt()
	} else if o, over := s.handOver(); over {
		s.conclude(o)
		return
	}
	stop := context.AfterFunc(s.ctx, s.cancelTry)
	defer stop()
	e := s.awaitWorker()
	switch e.How {
	case exchange.Left:
		s.leave()
	case exchange.Undelivered:
		s.End(errUndelivered)
		s.conclude(new(s.notStarted()))
	default:
		s.store(s.outcomeOf(e))
	}
}

// cancelTry tells the worker that the task's record is gone. The context also ends with the node, which must stop nothing.
func (s *standIn) cancelTry() {
	if !s.isLeaving() {
		s.link.Stop(context.Canceled)
	}
}

func (s *standIn) isLeaving() bool { return s.isDetached() || s.r.Tries.Ctx.Err() != nil }

var errUndelivered = errors.New("the try has not reached its worker, and is made again")

// handOver waits for a poll, claims the task, and gives the try to the worker. over is true if no worker has got the try.
// The outcome is then nil if the task's record is untouched.
func (s *standIn) handOver() (_ *tasks.Outcome, over bool) {
	if s.permit != nil {
		release := context.AfterFunc(s.permit.Lease(), s.link.Withdraw)
		defer release()
	}
	if !s.link.AwaitPoll(s.ctx) {
		return nil, true
	}
	claimed, ok := s.claim(s.link.Token())
	if ok && s.permit != nil {
		ok = s.permit.Lease().Err() == nil && s.permit.Await(s.ctx)
	}
	if ok && s.prepared.Spaced {
		wait, crowded := s.remote.Space(s.call.Body, time.Now().Add(s.Skipped()))
		if crowded != nil {
			return &tasks.Outcome{Task: s.call, Then: crowded}, true
		}
		s.Postpone(wait)
		ok = wait == 0 || system.Sleep(s.ctx, wait)
	}
	if !ok || s.ctx.Err() != nil {
		return new(s.notStarted()), true
	}
	s.Try = s.r.v.BeginTry(&s.call)
	if !s.link.HandOver(s.describeFor(&claimed), s.prepared.Args) {
		s.End(errUndelivered)
		return new(s.notStarted()), true
	}
	if claimed.Error == calls.InterruptedText {
		s.r.Tries.CountInterrupted(s.r.v.Service.Name)
	}
	return nil, false
}

// describeFor returns the try as the worker gets it, from the record with its claim.
func (s *standIn) describeFor(claimed *calls.Call) *work.Try {
	run := tasks.Describe(claimed, s.r.v.Service.Name)
	try := &work.Try{
		Task: s.policy.Name, Queue: s.link.Queue, Bucket: run.Bucket, Key: run.Key, ID: run.ID,
		Attempt: cmp.Or(s.prepared.Attempt, run.Attempt), Interrupted: run.Interrupted,
		TimeoutMS: work.Milliseconds(s.prepared.Timeout), HeartbeatMS: work.Milliseconds(s.policy.Heartbeat),
	}
	if !utf8.ValidString(run.Bucket) {
		try.BucketBase64 = []byte(run.Bucket)
	}
	if !utf8.ValidString(run.Key) {
		try.KeyBase64 = []byte(run.Key)
	}
	if trace := s.Trace(); trace != nil {
		try.Traceparent = trace.String()
		try.Tracestate = trace.State
	}
	return try
}

// adopt takes over a try that a worker has, or had.
func (s *standIn) adopt() {
	if s.permit != nil { // it was queued before another leader claimed it, and the keeper may not count it for this try
		s.permit.Forfeit()
		s.permit = nil
	}
	s.overdue = false
	if s.policy.Limit.Set() {
		group, known := s.r.GroupOf(s.r.v.Service, s.r.v.ID.Partition, s.call)
		for !known && system.Sleep(s.ctx, recheck) {
			group, known = s.r.GroupOf(s.r.v.Service, s.r.v.ID.Partition, s.call)
		}
		s.permit = s.r.Permits.Adopt(s.r.limitName(&s.policy), ruleOf(&s.policy), group)
	}
	s.loan.Store(s.permit)
	s.Try = s.r.v.BeginTry(&s.call)
	s.link.Adopt(s.call.Claim.Token)
	if s.call.Envelope().Canceled {
		s.link.Stop(context.Canceled)
	}
}

// awaitWorker waits for the end of the try. A function that ignores its cancel delays the next try only for a grace period.
// But the task's failure handler must not race with the function, so it waits longer, as for a straggler on a node.
func (s *standIn) awaitWorker() exchange.Ending {
	e := s.link.Await(s.r.Tries.Ctx, s.detached, s.r.Handlers.Grace()+work.ReportEvery)
	if e.How != exchange.Stuck {
		return e
	}
	why := s.failureOf(e)
	if !errors.Is(e.Stopped, context.Canceled) && !s.isFinal(why) && s.nextTry(why) != nil {
		return e
	}
	e = s.link.Await(s.r.Tries.Ctx, s.detached, stragglerPatience)
	if e.How == exchange.Stuck {
		s.warnOfStraggler()
	}
	return e
}

// failureOf returns the error of a try that has not succeeded.
func (s *standIn) failureOf(e exchange.Ending) error {
	var err error
	switch e.How {
	case exchange.Lost:
		return s.policy.CutShort(errWorkerLost(e.Worker))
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
		return s.overLimit(err)
	case silent && !s.isFinal(err):
		err = silence.Blame(err)
	default:
		return err
	}
	return s.policy.CutShort(err)
}

func errWorkerLost(name string) error {
	who := "the try's worker"
	if name != "" {
		who = fmt.Sprintf("the worker %q", name)
	}
	return fmt.Errorf("%s has not reported for %v: it has died, or cannot reach the nodes", who, work.LossTime)
}

// overLimit is the failure of a try that was stopped at the node's task limit.
func (s *standIn) overLimit(err error) error {
	err = s.policy.CutShort(wire.Errorf(wire.Maybe, "the try has not returned in %v (--task-limit), and was cancelled: %v", s.timeLimit(), err))
	if s.policy.RetriesAtLimit {
		return err
	}
	return vnodes.Permanent(err)
}

// outcomeOf decides what follows from the end of a try, as taskTry.run does.
func (s *standIn) outcomeOf(e exchange.Ending) tasks.Outcome {
	succeeded := e.How == exchange.Returned && e.Failure == nil
	canceled := errors.Is(e.Stopped, context.Canceled) || s.call.Envelope().Canceled
	interrupted := canceled || e.Stopped == nil && e.Failure != nil && e.Failure.Interrupted
	var result contain.Result
	if !succeeded {
		result.Err = s.failureOf(e)
	}
	if succeeded || !interrupted {
		result = s.finish(e.Result, result.Err)
	}
	if result.Err == nil && s.r.Handlers.Witnessed() {
		result.Err, interrupted = s.askWitness(e.Worker)
	}
	interrupted = interrupted && !(succeeded && canceled)
	s.releasePermit(result.Err)
	s.permit = nil
	s.Count(result.Err, interrupted)
	s.End(result.Err)
	switch {
	case result.Err == nil:
		return tasks.Outcome{Task: s.call, Succeeded: true, Then: result.Reply}
	case s.call.Envelope().Canceled:
		return s.canceled()
	case interrupted, s.remote == nil, s.lacking != nil:
		return s.interrupted()
	}
	s.LogFailure(result.Err)
	return s.failed(result.Err)
}

// finish has the service turn the worker's result into the command that takes it.
func (s *standIn) finish(result taskcall.Value, failure error) contain.Result {
	if s.remote == nil {
		return contain.Result{Err: wire.Errorf(wire.NotSupported, "this node's release lacks the task")}
	}
	return s.contain(s.r.Tries.Ctx, func(vnodes.Tasker) ([]byte, error) {
		then, err := s.remote.Finish(s.withWarnings(s.r.Tries.Ctx), s.call.Body, result, failure)
		if err == nil && len(then) > calls.MaxBody {
			return nil, errLargeResult(then)
		}
		return then, err
	})
}

// askWitness lets a simulation inject a fault into a try that has succeeded, unless the task has been interrupted before.
func (s *standIn) askWitness(worker string) (_ error, interrupted bool) {
	if s.call.Claim.Interrupted > 0 {
		return nil, false
	}
	switch s.r.Handlers.TryRan(s.witnessed(), s.policy.AtMostOnce, worker) {
	case contain.ResultLost:
		return errors.New(calls.InterruptedText), true
	case contain.WorkerLost:
		return s.policy.CutShort(errWorkerLost(worker)), false
	}
	return nil, false
}

// store has the runner commit the outcome of a worker's try. If this replica stops leading first, its successor gets the report.
func (s *standIn) store(o tasks.Outcome) {
	stored := false
	if s.isLeaving() { // the outcome may only be an effect of leaving
		s.releasePlace()
	} else {
		s.returnOutcome(&o)
		select {
		case <-s.taken:
			stored = true
		case <-s.detached:
		case <-s.r.Tries.Ctx.Done():
		}
	}
	s.link.Close(stored)
}

// conclude ends a stand-in whose try no worker has got. Its outcome, if it has one, removes a claim that a successor would
// wait for in vain, so it is relayed if need be.
func (s *standIn) conclude(o *tasks.Outcome) {
	s.link.Close(false)
	if s.permit != nil {
		s.permit.Forfeit()
	}
	if o == nil {
		s.releasePlace()
		s.r.post(func(n *news) { n.withdrawn = append(n.withdrawn, s.taskTry) })
		return
	}
	s.returnOutcome(o)
	s.awaitStored(o)
}

// leave leaves a running try to the partition's next leader. Its permit stays counted while the worker may rely on it.
func (s *standIn) leave() {
	lentUntil := s.link.Close(false)
	s.End(nil)
	s.releasePlace()
	const timeToReturn = time.Second
	if s.permit != nil && system.Sleep(s.r.Tries.Ctx, time.Until(lentUntil.Add(timeToReturn))) {
		s.permit.Forfeit()
	}
}
