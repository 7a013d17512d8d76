package slot

import (
	"cmp"
	"errors"
	"sync"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/admission"
	"github.com/ringcore/ringcore/internal/fastpath"
	"github.com/ringcore/ringcore/internal/services/contain"
	"github.com/ringcore/ringcore/internal/services/keyview"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/readset"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// unloggedReads recycles the txns of queries that are not exact.
var unloggedReads = sync.Pool{New: func() any { return new(queryTx) }}

// query answers a read of a Quick service on the calling goroutine. With false, the read must go to the worker after all.
func (v *Vnode) query(r *wire.Request) (code wire.Code, reply []byte, ok bool) {
	if v.Service.Hooks {
		by := v.answerer.Load()
		if !by.queries.Enter() {
			return 0, nil, false
		}
		defer by.queries.Leave()
	}
	if r.Exact {
		code, reply, ok = v.QueryLeased(r, true)
		return code, reply, ok && v.servesStill()
	}
	tx := unloggedReads.Get().(*queryTx)
	tx.v = v
	tx.source = fromMemory
	defer func() {
		*tx = queryTx{}
		unloggedReads.Put(tx)
	}()
	reply, err := v.answerIn(tx, r)
	r.BetweenCommands = tx.mustRunBetweenCommands()
	if r.BetweenCommands || tx.needsDisk() {
		return 0, nil, false
	}
	if err != nil {
		e := env.AsError(err)
		code = e.Code
		reply = []byte(e.Message)
	}
	return code, reply, v.servesStill()
}

// answerInTurn answers a query that is not exact on the worker. One that has come here because of a range reads the latest
// records, as a command does, and its reply waits until those are durable.
func (v Turn) answerInTurn(r *wire.Request) {
	tx := v.newQueryTx(fromDurable)
	if r.BetweenCommands {
		tx.source = fromLatest
	}
	answer := v.answerBetweenCommands
	if v.Service.Quick {
		answer = v.answerIn
	}
	reply, err := answer(tx, r) // the gate cannot change meanwhile
	switch {
	case tx.source == fromLatest:
		v.Store.Append(nil, func(failed error) { v.env.Reply(r, reply, cmp.Or(Unwritten(failed), err)) })
	case tx.mustRunBetweenCommands():
		r.BetweenCommands = true
		v.answerInTurn(r)
	default:
		v.env.Reply(r, reply, err)
	}
}

// skipsWorker reports whether r is a read that need not pass through the inbox.
func (v *Vnode) skipsWorker(r *wire.Request) bool {
	return r.Op == wire.OpRead && !r.BetweenCommands && !v.env.Config.Off.Has(fastpath.InlineReads) && v.readable(r)
}

// readable reports whether r, an OpRead, can be answered beside the worker.
func (v *Vnode) readable(r *wire.Request) bool {
	if !v.opened() || v.doubted() || Late(r) || v.outdated() && v.needsCurrent(r) {
		return false
	}
	return v.decide(r).Runs() && (!r.Exact || v.Log() != nil)
}

// servesStill reports whether the slot still serves reads. If not, what was read beside the worker may be out of date.
func (v *Vnode) servesStill() bool { return v.Gate().Decide(admission.ReadResult).Runs() }

func (v *Vnode) answerIn(tx *queryTx, r *wire.Request) ([]byte, error) {
	if v.sole() && v.env.LogFailed() { // a fallback may be taking the writes
		return nil, wire.Errorf(wire.ShuttingDown, "the node is stopping: its commit log has failed")
	}
	c := &r.Call
	if from, ok := keyview.ParseQuery(c.Body); ok && v.Service.Plain && r.Flags&wire.FlagRecords == 0 {
		tx.user(c.Bucket, c.Key)
		return tx.viewKey(from)
	}
	user := v.User()
	if tx.source == fromSnapshot {
		user = tx.pooled.by.user
	}
	if _, ok := user.(vnodes.Querier); !ok {
		return nil, wire.Errorf(wire.BadRequest, "service %s answers no queries", v.Service.Name)
	}
	tx.user(c.Bucket, c.Key)
	tx.trace = r.Trace
	if r.Flags&wire.FlagRecords != 0 {
		return v.read(tx, user, c.Body)
	}
	if x, ok := r.Replier.(*TrackedRead); ok {
		return v.runTracked(tx, user, c.Body, x)
	}
	return v.runQuery(tx, user, c.Body)
}

// runQuery calls the user's Query.
func (v *Vnode) runQuery(tx *queryTx, user vnodes.Vnode, q []byte) (reply []byte, err error) {
	call := contain.Call{Kind: contain.Query, Body: q}
	if tx.source == fromSnapshot {
		call.Ctx = tx.pooled.by.ctx
	}
	if v.Service.Quick {
		reply, err = tx.trust(q, user, callQuery)
	} else {
		reply, err = tx.contain(&call, user, callQuery)
	}
	if tx.err() != nil {
		return nil, tx.err()
	}
	return reply, err
}

// runTracked is runQuery, and tells x what the query has read.
func (v *Vnode) runTracked(tx *queryTx, user vnodes.Vnode, q []byte, x *TrackedRead) ([]byte, error) {
	reads := new(readset.Set)
	tx.handle.Call().Host = tracked{&tx.visible, reads}
	reply, err := v.runQuery(tx, user, q)
	if !tx.abandoned() {
		x.Reads = *reads
	}
	return reply, err
}

// read runs a query and returns the records that it read, for read repair. The query's own
// result is ignored unless it panics or hangs.
func (v *Vnode) read(tx *queryTx, user vnodes.Vnode, q []byte) ([]byte, error) {
	tx.seen = new([]storage.Write)
	_, err := v.runQuery(tx, user, q)
	switch {
	case tx.err() != nil:
		return nil, tx.err()
	case errors.Is(err, service.ErrPanicked), tx.handler.failure != nil:
		return nil, err
	}
	return storage.AppendWrites(nil, *tx.seen), nil
}
