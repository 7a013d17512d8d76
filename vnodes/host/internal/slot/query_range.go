package slot

import (
	"context"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/host/internal/querysync"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// beginRange precedes each range that a query of the only replica reads. It fails unless the query is between commands.
// querysync.Ranges says why, and what follows.
func (t *queryTx) beginRange() error {
	if t.source == fromSnapshot && !t.ranged {
		t.pooled.stopWorker()
	}
	t.ranged = true
	if t.mustRunBetweenCommands() {
		return storage.ErrWouldBlock
	}
	return nil
}

// mustRunBetweenCommands reports whether beginRange has failed.
func (t *queryTx) mustRunBetweenCommands() bool {
	if t.abandoned() || !t.ranged {
		return false
	}
	hasStoppedWorker := t.source == fromSnapshot && t.pooled.resumeWorker != nil
	return t.source != fromLatest && !hasStoppedWorker
}

// cheap reports whether q has done so little that it may as well run again.
func (q *pooledQuery) cheap() bool {
	return q.v.env.ReadTime().Time.Sub(q.time.Time) < querysync.CheapRun
}

// stopWorker sets q.resumeWorker, unless a command has overlapped q, or q is cheap and would have to wait.
func (q *pooledQuery) stopWorker() {
	v := q.v
	if q.cheap() && v.inbox.Outstanding() > 0 {
		return
	}
	ctx, cancel := context.WithTimeout(q.by.ctx, slowLimit) // the worker may be waiting for q, to close the user's vnode
	defer cancel()
	worker := querysync.Worker{Ended: v.done, Post: func(wait func()) { v.Post(func(v Turn) { v.occupy(wait) }) }}
	q.resumeWorker = v.ranges.StopWorker(ctx, worker, func() bool {
		return v.ranges.Commands() == q.commands && q.snapshot.Current() && v.answerer.Load() == q.by && q.stop.Err() == nil
	})
}

// occupy spends the worker's turn on a query that may be slow. Calls wait for that as for a slow command.
func (v Turn) occupy(query func()) {
	v.ranges.Occupy(func() {
		v.beginHandler()
		query()
		v.pace.noteCall(v.endHandler())
		v.inbox.Progress.Note()
	})
}

// answerBetweenCommands is answerIn on the worker, for a service that is not Quick.
func (v Turn) answerBetweenCommands(tx *queryTx, r *wire.Request) (reply []byte, err error) {
	if v.table.queries.Suspended() {
		return nil, errSuspended
	}
	if t := r.Ticket(); !t.Deadline.IsZero() && !isTracked(r) {
		tx.stopped = new(querysync.Stop)
		defer time.AfterFunc(time.Until(t.Overdue()), func() { tx.stopped.Set(errOverdue) }).Stop()
	}
	v.occupy(func() { reply, err = v.answerIn(tx, r) })
	v.ranges.Review(r, &v.Service.Info, !tx.abandoned() && tx.ranged, v.HasCommands)
	return reply, err
}
