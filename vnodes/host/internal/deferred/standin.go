package deferred

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/services/exchange"
	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/internal/services/permits"
	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/internal/services/work"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/tasks"
)

// standIn is the executor of a try whose function runs on a worker. Package exchange talks to that worker.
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
	link     *exchange.StandIn
	remote   taskcall.Remote // nil if this release lacks the task
	prepared taskcall.Prepared
	loan     atomic.Pointer[permits.Permit] // taskTry.permit, for other goroutines

	origin  origin
	timeout time.Duration // for how long the worker may be silent
	lost    bool          // the try has ended without the worker's last report
}

// origin says how a stand-in gets its worker.
type origin uint8

const (
	polled   origin = iota // it waits for a poll, and then claims its task
	adopted                // a worker has, or had, the try that the task's record names
	handedOn               // it is a sequel, and its worker gets it with the answer to a report
	voided                 // it was to be a sequel, and only removes its claim
)

func (r *runner) kindOf(c *calls.Call, policy *taskcall.Policy) exchange.Kind {
	return exchange.Kind{Service: r.v.Service.Name, Task: policy.Name, Queue: header.QueueOf(c.Body)}
}

// sizeOf returns the exchange.Offer.Size of the task c under key.
func sizeOf(c *calls.Call, key []byte) int { return len(c.Body) + 8*len(key) }

func newStandIn(t *taskTry) *standIn {
	svc := t.r.v.Service
	s := new(standIn)
	if t.call.Claim.OnWorker() {
		s.origin = adopted
	}
	s.loan.Store(t.permit)
	if declarer, ok := svc.Proto.(taskcall.RemoteDeclarer); ok && t.lacking == nil {
		s.remote = declarer.Remotely()
		s.prepared, t.lacking = s.remote.Prepare(t.call.Body)
	}
	s.link = t.r.Workers.NewStandIn(exchange.Offer{
		Kind:     t.r.kindOf(&t.call, &t.policy),
		Identity: t.call.Identity(), Record: t.key, Rank: t.call.Chain.Rank, Size: sizeOf(&t.call, t.key),
		Paced:   t.policy.Limit.PerSecond > 0 || s.prepared.Spaced,
		Lacking: s.remote == nil,
		Timeout: s.prepared.Timeout, Heartbeat: t.policy.Heartbeat, TaskLimit: t.timeLimit(),
		Vouch: func() time.Duration { return s.vouch(t) },
	})
	return s
}

// vouch implements exchange.Offer.Vouch. A recent step of the runner proves that the replica leads. Steps stall behind a
// slow command, so it also accepts the word of the log, or being the only voter.
func (s *standIn) vouch(t *taskTry) time.Duration {
	v := t.r.v
	log, voting := v.Log(), v.Gate().Voting
	leads := s.link.Checked() || voting != nil && voting.Sole || log != nil && log.Ready()
	if !leads || t.isDetached() {
		return 0
	}
	if permit := s.loan.Load(); permit != nil {
		return permit.Loan()
	}
	return taskcall.Forever
}

func (s *standIn) token(*taskTry) uint64 { return s.link.Token() }

// counts reports whether the task's record still has the claim that the stand-in has found or made.
func (s *standIn) counts(t *taskTry, store calls.Store) bool {
	value, there := store.Tx.Get(t.key)
	token := calls.ClaimOf(value).Token
	return there && (token == t.call.Claim.Token || token == s.link.Token())
}

func (s *standIn) started(*taskTry) (time.Time, bool) { return s.link.Started() }

// check also returns a try to the backlog that cannot get a poll now.
func (s *standIn) check(t *taskTry) {
	s.link.Check()
	if _, started := s.link.Started(); started {
		return
	}
	if r := t.r; r.v.Paused() || r.Tries.Held() || !r.isServed(t.class) {
		s.link.Withdraw()
	}
}

func (s *standIn) offeredSlot() *exchange.StandIn {
	if !s.link.OffersSlot() {
		return nil
	}
	return s.link
}

func (*standIn) belongsToNode() bool { return false }

func (s *standIn) execute(t *taskTry) (_ ending, ok bool) {
	switch s.origin {
	case adopted:
		s.adopt(t)
		return s.follow(t)
	case handedOn:
		return s.follow(t)
	case voided:
		s.dismiss(t)
		return ending{how: notStarted}, true
	}
	if !s.awaitPoll(t) {
		s.dismiss(t)
		t.releasePlace()
		t.r.post(func(n *news) { n.withdrawn = append(n.withdrawn, t) })
		return ending{}, false
	}
	if e, handed := s.handOver(t); !handed {
		s.dismiss(t)
		return e, true
	}
	return s.follow(t)
}

// slotPatience is how long a try with a permit waits for a poll. A worker has had a free slot, but other tries may have got that.
const slotPatience = 100 * time.Millisecond

func (s *standIn) awaitPoll(t *taskTry) bool {
	if t.permit == nil {
		return s.link.AwaitPoll(t.ctx)
	}
	ctx, cancel := context.WithTimeout(t.ctx, t.r.Wait(slotPatience, roundtrip.Stream))
	defer cancel()
	return s.link.AwaitPoll(ctx)
}

// follow waits for the end of a try that a worker has.
func (s *standIn) follow(t *taskTry) (_ ending, ok bool) {
	stop := context.AfterFunc(t.ctx, func() {
		if !t.isLeaving() { // else the context has ended with the lead or the node, which must stop nothing
			s.link.Stop(context.Canceled)
		}
	})
	defer stop()
	e := s.awaitWorker(t)
	switch e.How {
	case exchange.Left:
		s.leave(t)
		return ending{}, false
	case exchange.Undelivered:
		t.End(errUndelivered)
		s.dismiss(t)
		return ending{how: notStarted}, true
	}
	s.lost = e.How != exchange.Returned
	return s.endingOf(t, &e), true
}

func (t *taskTry) isLeaving() bool { return t.isDetached() || t.r.Tries.Ctx.Err() != nil }

var errUndelivered = errors.New("the try has not reached its worker, and is made again")

// handOver claims the task for the stand-in's poll, and gives the try to that worker. If it has not, the ending says why.
func (s *standIn) handOver(t *taskTry) (_ ending, handed bool) {
	stored := t.r.workerTimeout(&t.policy)
	s.setTimeout(stored)
	var permit uint64
	if t.permit != nil {
		permit = t.permit.Lend(t.ctx, s.timeout)
	}
	claimed, ok := t.claim(s.link.Token(), stored, permit)
	if ok && t.permit != nil {
		ok = t.permit.Await(t.ctx)
	}
	if ok && s.prepared.Spaced {
		wait, answer := s.remote.Space(t.call.Body, time.Now().Add(t.Skipped()))
		if answer != nil {
			return ending{how: crowded, then: answer}, false
		}
		t.Postpone(wait)
		ok = wait == 0 || system.Sleep(t.ctx, wait)
	}
	if !ok || t.ctx.Err() != nil {
		return ending{how: notStarted}, false
	}
	if t.missesDeadline() {
		return ending{how: tooLate}, false
	}
	t.Try = t.r.v.BeginTry(&t.call)
	if !s.link.HandOver(s.describeFor(t, &claimed), s.prepared.Args, s.timeout) {
		t.End(errUndelivered)
		return ending{how: notStarted}, false
	}
	t.countRepeat(&claimed)
	return ending{}, true
}

// setTimeout takes the WorkerTimeout of the try's claim.
func (s *standIn) setTimeout(stored time.Duration) { s.timeout = max(stored, work.LossTime) }

// describeFor returns the try as the worker gets it, from the record with its claim.
func (s *standIn) describeFor(t *taskTry, claimed *calls.Call) *work.Try {
	run := tasks.Describe(claimed, t.r.v.Service.Name)
	try := &work.Try{
		Task: t.policy.Name, Queue: s.link.Queue, Bucket: run.Bucket, Key: run.Key, ID: run.ID,
		Attempt: cmp.Or(s.prepared.Attempt, run.Attempt), Interrupted: run.Interrupted,
		TimeoutMS: work.Milliseconds(s.prepared.Timeout), HeartbeatMS: work.Milliseconds(t.policy.Heartbeat),
	}
	if !utf8.ValidString(run.Bucket) {
		try.BucketBase64 = []byte(run.Bucket)
	}
	if !utf8.ValidString(run.Key) {
		try.KeyBase64 = []byte(run.Key)
	}
	if trace := t.Trace(); trace != nil {
		try.Traceparent = trace.String()
		try.Tracestate = trace.State
	}
	return try
}

// adopt takes over a try that a worker has, or had.
func (s *standIn) adopt(t *taskTry) {
	if t.permit != nil { // it was queued before another leader claimed it, and the keeper may not count it for this try
		t.permit.Forfeit()
		t.permit = nil
	}
	t.overdue = false
	inheritsPermit := t.call.Permit != 0 && t.policy.Name != "" // it must be returned, even if this release has dropped the Limit
	if t.policy.Limit.Set() || inheritsPermit {
		group, known := t.r.GroupOf(t.r.v.Service, t.r.v.ID.Partition, t.call)
		for !known && system.Sleep(t.ctx, recheck) {
			group, known = t.r.GroupOf(t.r.v.Service, t.r.v.ID.Partition, t.call)
		}
		t.permit = t.r.Permits.Adopt(t.r.limitName(&t.policy), permits.RuleOf(&t.policy), group, t.call.Permit, t.call.WorkerTimeout)
	}
	s.loan.Store(t.permit)
	t.Try = t.r.v.BeginTry(&t.call)
	s.setTimeout(t.call.WorkerTimeout)
	s.link.Adopt(t.call.Claim.Token, s.timeout)
	if t.call.Envelope().Canceled {
		s.link.Stop(context.Canceled)
	}
}

// awaitWorker waits for the end of the try. A function that ignores its cancel delays the next try only for a grace period.
// But the task's failure handler must not race with the function, so it waits longer, as for a straggler on a node.
//
// A worker that has not heard of its cancel may go on until its lease ends. Unlike a time limit, a Heartbeat does not shorten that.
func (s *standIn) awaitWorker(t *taskTry) exchange.Ending {
	e := s.link.Await(t.r.Tries.Ctx, t.detached, t.r.Handlers.Grace()+work.ReportEvery)
	if _, silent := errors.AsType[*taskcall.SilenceError](e.Stopped); silent && e.Unaware {
		e = s.link.Await(t.r.Tries.Ctx, t.detached, s.timeout)
	}
	if e.How != exchange.Stuck {
		return e
	}
	if !s.outwaits(t, &e) {
		return e
	}
	e = s.link.Await(t.r.Tries.Ctx, t.detached, max(stragglerPatience, s.timeout))
	if e.How == exchange.Stuck {
		t.warnOfStraggler()
	}
	return e
}

// store relays only the outcome of a try that no worker has got: it removes a claim that a successor would wait for in vain.
// If this replica stops leading before any other outcome is committed, its successor gets the worker's report.
func (s *standIn) store(t *taskTry, h how, o *tasks.Outcome) {
	if !h.hasRun() {
		t.returnOutcome(o)
		t.awaitStored(o)
		return
	}
	o.Lost = s.lost
	stored := false
	if t.isLeaving() { // the outcome may only be an effect of leaving
		t.releasePlace()
	} else {
		t.returnOutcome(o)
		select {
		case <-t.taken:
			stored = true
		case <-t.detached:
		case <-t.r.Tries.Ctx.Done():
		}
	}
	s.link.Close(stored && !s.lost)
}

// dismiss ends a stand-in whose try no worker has got.
func (s *standIn) dismiss(t *taskTry) {
	s.link.Close(false)
	if t.permit != nil {
		t.permit.Forfeit()
	}
}

// leave leaves a running try, and its permit, to the partition's next leader.
func (s *standIn) leave(t *taskTry) {
	lentUntil := s.link.Close(false)
	t.End(nil)
	t.releasePlace()
	if t.permit != nil {
		t.permit.Abandon(t.r.Tries.Ctx, lentUntil)
	}
}
