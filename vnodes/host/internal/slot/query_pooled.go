package slot

import (
	"context"
	"hash/maphash"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/clustertime"
	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/undo"
)

// pooledQuery is a query of a service that is not Quick. Its handler may take any time, so it runs in the table's
// querypool.Pool: never on a connection's reader, and never on the worker. It reads a snapshot, so commands go on
// meanwhile, and do not make it run again.
//
// Usually it takes the snapshot when its turn comes. If the vnode must first be opened, replaced or elected, the request
// goes to the worker, which then takes the snapshot too: the next command might undo what it has prepared.
type pooledQuery struct {
	v *Vnode
	r *wire.Request

	// Set by begin.
	tx       *txn
	by       *answerer
	snapshot *undo.Snapshot
	time     clustertime.Reading // of the snapshot
}

// answerer is a value of the user's type, as queries have it. A query stays with the one that it has begun with, whose
// fields match its snapshot.
type answerer struct {
	queryLock // locked during Lead, and for good when the value is closed or replaced

	user vnodes.Vnode
	ctx  context.Context // ends when something begins to wait for the queries that run
}

// RunsQueries reports whether some pooled query runs.
func (t *Table) RunsQueries() bool { return t.queries.Running() }

// SubmitQuery has an admitted read of a service that is not Quick answered beside the worker. Worker only.
func (v *Vnode) SubmitQuery(r *wire.Request) {
	q := &pooledQuery{v: v, r: r}
	begun := q.begin(v.answerer.Load())
	if !begun {
		v.enqueue(r) // the log has changed since it admitted r
		return
	}
	q.submit()
}

func (q *pooledQuery) submit() { q.v.table.queries.Submit(flowOf(q.r), q.r.Deadline, q) }

// flowOf is the same for the queries of one method by one end user, and else for those of one method and key.
func flowOf(r *wire.Request) uint64 {
	method, _, _ := header.Method(r.Call.Body)
	source := [2]uint64{maphash.String(overlaySeed, r.Call.Bucket), HashKey(r.Call.Key)}
	if h, _ := header.Parse(r.Call.Body, header.EndUser); len(h.User) > 0 {
		source = [2]uint64{0, HashKey(h.User)}
	}
	return maphash.Comparable(overlaySeed, [4]uint64{uint64(r.Service), HashKey(method), source[0], source[1]})
}

// begin fixes the state that q reads; false if the worker must decide. by was loaded before the request was admitted.
func (q *pooledQuery) begin(by *answerer) bool {
	v := q.v
	q.by = by
	q.snapshot = v.undo.Take()
	ok := true
	if q.r.Exact {
		q.tx = v.newQuery()
		ok = q.viewLog()
	} else {
		q.tx = &txn{v: v}
	}
	if !ok || by != v.answerer.Load() || !v.servesStill() {
		q.end()
		return false
	}
	q.time = q.tx.readTime()
	q.tx.query = q
	return true
}

// viewLog lays the committed entries on top of the snapshot. Entries that were applied after the snapshot was taken, and
// before the view, would be in neither. So it takes both again if that may have happened.
func (q *pooledQuery) viewLog() bool {
	for {
		*q.tx.log = View{Stale: q.r.Call.Stale()}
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
	if q.tx == nil {
		return
	}
	q.snapshot.Release()
	if q.tx.log != nil {
		q.tx.endQuery()
	}
	q.tx = nil
}

// Run implements querypool.Query.
func (q *pooledQuery) Run() {
	defer q.end()
	v, r := q.v, q.r
	ready := q.tx != nil
	if by := v.answerer.Load(); !ready && v.readable(r) {
		ready = q.begin(by)
	}
	hasState := v.Service.Hooks || v.Service.Stateful
	if ready && hasState {
		ready = q.by.enter()
	}
	if !ready {
		v.enqueue(r)
		return
	}
	reply, err := v.answerIn(q.tx, r)
	if hasState {
		q.by.leave()
	}
	if !r.Exact {
		v.env.Reply(r, reply, err)
		return
	}
	if _, followed := r.Replier.(*TrackedRead); followed { // its deadline limits each wait, and not the handler
		r.Deadline = v.trackedDeadline()
	}
	code, reply := v.result(reply, err)
	v.Log().EndRead(r, q.tx.log, code, reply)
}

// Refuse implements querypool.Query.
func (q *pooledQuery) Refuse() {
	q.end()
	switch v := q.v; {
	case v.env.Ctx.Err() != nil:
		v.refuseStopped(q.r)
	case Late(q.r):
		v.env.Fail(q.r, wire.Deadline, "the deadline passed before the query was begun")
	default:
		v.env.Fail(q.r, wire.Overload, "the query was not begun, because it would not end in time behind the others: send fewer, or allow more time")
	}
}
