package slot

import (
	"context"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/memory"
	"github.com/ringcore/ringcore/internal/platform/clustertime"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/clock"
	"github.com/ringcore/ringcore/vnodes/host/internal/overlay"
	"github.com/ringcore/ringcore/vnodes/host/internal/querypool"
	"github.com/ringcore/ringcore/vnodes/host/internal/querysync"
	"github.com/ringcore/ringcore/vnodes/host/internal/undo"
)

// pooledQuery is a query of a service that is not Quick. Its handler may take any time, so it runs in the table's
// querypool.Pool: never on a connection's reader, and never on the worker. It reads a snapshot, so commands go on
// meanwhile, and do not make it run again.
//
// Usually it takes the snapshot when the pool runs it. If the vnode must first be opened, replaced or elected, the request
// goes to the worker, which then takes the snapshot too: the next command might undo what it has prepared.
type pooledQuery struct {
	v        *Vnode
	r        *wire.Request
	followed bool // it runs for subscribers

	phase    querysync.Phase
	stop     querysync.Stop
	approval querysync.Approval

	// Set by begin.
	tx       *queryTx
	by       *answerer
	snapshot *undo.Snapshot
	time     clustertime.Reading // of the snapshot
	commands uint32              // how many had run by then
	term     uint64              // in which this replica led then; 0 if the query needs no leader

	// Set by stopWorker.
	resumeWorker func() // nil unless the worker waits for q
}

// newQueryPool lets 1.5 times as many queries start at once as commands may run, since one key gets only three quarters.
func newQueryPool(ctx context.Context) *querypool.Pool {
	return querypool.New(ctx, querypool.Config{Starting: memory.Places() * 3 / 2, HeapIsTight: memory.HeapIsTight})
}

// answerer is one instance of the user's vnode, with what its queries need. If the instance is replaced, a running query
// stays with the old one, whose fields match its snapshot.
type answerer struct {
	queries querysync.Lock // locked during Lead, and for good when the value is closed or replaced

	user vnodes.Vnode
	ctx  context.Context // ends when something begins to wait for the queries that run
}

// Queries returns the pool that runs the queries of services which are not Quick.
func (t *Table) Queries() *querypool.Pool { return t.queries }

// SubmitQuery has an admitted read of a service that is not Quick answered beside the worker.
func (v Turn) SubmitQuery(r *wire.Request) {
	q := v.newPooledQuery(r)
	begun := q.begin(v.answerer.Load())
	if !begun {
		v.enqueue(r) // the log has changed since it admitted r
		return
	}
	q.submit()
}

func (v *Vnode) newPooledQuery(r *wire.Request) *pooledQuery {
	return &pooledQuery{v: v, r: r, followed: isTracked(r)}
}

func (q *pooledQuery) submit() { q.v.table.queries.Submit(q.r.Ticket(), q) }

// begin fixes the state that q reads; false if the worker must decide. by was loaded before the request was admitted.
func (q *pooledQuery) begin(by *answerer) bool {
	v := q.v
	q.by = by
	q.commands = v.ranges.Commands()
	q.snapshot = v.undo.Take()
	ok := true
	if q.r.Exact {
		q.tx = v.newQuery()
		ok = q.viewLog()
		q.term = q.tx.log.Term
	} else {
		q.tx = unloggedReads.Get().(*queryTx)
		q.tx.v = v
	}
	if !ok || by != v.answerer.Load() || !v.servesStill() {
		q.end()
		return false
	}
	q.time = q.tx.readTime()
	q.tx.source = fromSnapshot
	q.tx.pooled = q
	q.tx.stopped = &q.stop
	return true
}

// viewLog lays the committed entries on top of the snapshot. Entries that were applied after the snapshot was taken, and
// before the view, would be in neither. So it takes both again if that may have happened.
func (q *pooledQuery) viewLog() bool {
	for {
		*q.tx.log = overlay.View{Stale: q.r.Call.Stale()}
		ok := q.v.Log().BeginRead(q.tx.log, q.r.Arrived)
		outdated, _ := q.snapshot.Outdated() // the first read reports an error
		if !ok || !outdated {
			return ok
		}
		q.snapshot.Release()
		q.snapshot = q.v.undo.Take()
	}
}

// end releases what begin has taken, if anything.
func (q *pooledQuery) end() {
	if q.tx != nil {
		q.snapshot.Release()
		q.endTx()
	}
}

func (q *pooledQuery) endTx() {
	if q.tx.log != nil {
		q.tx.endQuery()
	} else if !q.tx.abandoned() {
		*q.tx = queryTx{}
		unloggedReads.Put(q.tx)
	}
	q.tx = nil
}

// Run implements querypool.Query.
func (q *pooledQuery) Run() (handled bool) {
	v, r := q.v, q.r
	ready := q.tx != nil
	if by := v.answerer.Load(); !ready && v.readable(r) {
		ready = q.begin(by)
	}
	if v.ranges.Contended(r, &v.Service.Info) && v.sole() && !r.Exact {
		r.BetweenCommands = true
		ready = false
	}
	hasState := v.Service.Hooks || v.Service.Stateful
	if ready && hasState {
		ready = q.by.queries.Enter()
	}
	if !ready {
		q.end()
		v.enqueue(r)
		return false
	}
	reply, answers, err := q.callHandler()
	if hasState {
		q.by.queries.Leave()
	}
	if !answers {
		q.endTx()
		return true
	}
	q.answer(reply, err)
	q.end()
	return true
}

// Tie implements querypool.Query.
func (q *pooledQuery) Tie() querypool.Tie {
	switch {
	case q.followed:
		return querypool.Followed
	case q.v.Service.Hooks:
		return querypool.Bound
	}
	return querypool.Detachable
}

// Detach implements querypool.Query. It must not use q.r or q.tx, which are recycled as soon as the query ends.
func (q *pooledQuery) Detach() bool {
	if !q.phase.InHandler() {
		return false
	}
	decided := q.term == 0 || q.approval.Obtain(func() {
		r := &wire.Request{Op: wire.OpRead, Exact: true, Deadline: q.v.trackedDeadline(time.Now()), Replier: &q.approval}
		q.v.Log().EndRead(r, &overlay.View{Term: q.term, Expired: clock.Time(q.time.Stamps())}, wire.OK, nil)
	})
	return decided && q.phase.InHandler() // else it may have missed the approval
}

// callHandler runs the user's code, and reports whether it is left to Run to answer.
func (q *pooledQuery) callHandler() (reply []byte, answers bool, err error) {
	if begun := q.phase.EnterHandler(); !begun {
		return nil, true, q.stop.Err()
	}
	reply, err = q.v.answerIn(q.tx, q.r)
	if q.resumeWorker != nil {
		q.resumeWorker()
	}
	return reply, q.phase.LeaveHandler(), err
}

func (q *pooledQuery) answer(reply []byte, err error) {
	v, r := q.v, q.r
	if q.followed { // its deadline limits each wait, and not the handler
		v.renewDeadline(r)
	}
	if q.tx.mustRunBetweenCommands() && !q.cheap() {
		v.ranges.NoteContended(querysync.KindOf(r, &v.Service.Info))
	}
	switch {
	case q.tx.mustRunBetweenCommands() && v.table.queries.Suspended():
		v.env.FailErr(r, errSuspended)
	case q.tx.mustRunBetweenCommands():
		r.BetweenCommands = true
		v.enqueue(r)
	case q.stop.Err() != nil:
		v.env.FailErr(r, q.stop.Err())
	case !r.Exact:
		v.env.Reply(r, reply, err)
	case q.approval.Granted():
		code, reply := v.result(reply, err)
		r.Reply(code, v.env.Epoch(), reply)
	default:
		code, reply := v.result(reply, err)
		v.Log().EndRead(r, q.tx.log, code, reply)
	}
}

var (
	errOverdue   = wire.Errorf(wire.Deadline, "the deadline passed while the query ran")
	errSuspended = wire.Errorf(wire.Busy, "the ring is about to be resized, and the query is to run again after that")
)

// Interrupt implements querypool.Query. The handler's further reads fail, so its snapshot is no longer needed. A followed
// query runs on: its subscribers still wait.
func (q *pooledQuery) Interrupt() {
	if q.followed {
		return
	}
	q.stop.Set(errOverdue)
	if answers := q.phase.Interrupt(); answers {
		q.snapshot.Release()
		q.v.env.FailErr(q.r, errOverdue)
	}
}

// Refuse implements querypool.Query.
func (q *pooledQuery) Refuse(why querypool.Reason) {
	q.end()
	switch v := q.v; {
	case why == querypool.Suspended:
		v.env.FailErr(q.r, errSuspended)
	case why == querypool.Closed, v.env.Ctx.Err() != nil:
		v.refuseStopped(q.r)
	case Late(q.r):
		v.env.Fail(q.r, wire.Deadline, "the deadline passed before the query was begun")
	default:
		v.env.Fail(q.r, wire.Overload, "the query was not begun, because it would not end in time behind the others: send fewer, or allow more time")
	}
}
