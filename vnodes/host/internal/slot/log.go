package slot

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/clock"
	"github.com/ringcore/ringcore/vnodes/host/internal/diskqueue"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/overlay"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// Logs is the replicated logs of a node's slots.
type Logs interface {
	// Begin starts the log of v.
	Begin(v Turn) Log
	// Unfinished reports whether a log that has not begun has entries to apply, or lost state to recover.
	Unfinished(svc *service.Service, p ring.Partition) bool
	// Reset durably empties the log of a slot without a vnode. With lost, the replica may have forgotten entries.
	Reset(svc *service.Service, p ring.Partition, lost bool) error
}

// Log is the replicated log of one slot. The vnode hands it the requests that concern it, and runs commands and
// queries for it: see RunLogged, QueryLogged and SubmitQuery.
type Log interface {
	Configure(Turn, *Gate)                // follows a new gate
	Handle(Turn, *wire.Request)           // answers another replica
	Serve(Turn, *wire.Request)            // answers an exact request
	HoldUntilApplied(Turn, *wire.Request) // keeps a request until the records have all writes of the log
	UserReplaced(Turn)                    // notes that a new value of the user's type serves from here on
	Stop(Turn)

	// Replication is for pacing commands.
	Replication() diskqueue.Replication
	// Ready reports whether this replica leads, and can run commands.
	Ready() bool
	// HeardWithin reports whether another replica leads, is up, and has sent something within the time d.
	HeardWithin(d time.Duration) bool
	// Receivers returns the other voters that a command which needs so many of them would depend on; nil unless this
	// replica is ready to run it.
	Receivers(needed int) []ring.NodeID
	// Unfinished reports whether the log has writes that the records lack.
	Unfinished() bool
	// Writes reports whether one of those is under key.
	Writes(key []byte) bool
	// Unseen returns those of writes that would change what the user's vnode reads. A leader's vnode reads the log before the
	// records, so it has seen those that the log has with the same or a later stamp.
	Unseen(writes []storage.Write) []storage.Write
	// BeginRead fills in the view of a query that has arrived at some time; false if it needs a leader, and this
	// replica is not ready to serve as one.
	BeginRead(view *overlay.View, arrived time.Time) bool
	// EndRead answers a query that has run in such a view, as soon as its reply is known to hold. It does not block.
	EndRead(r *wire.Request, view *overlay.View, code wire.Code, reply []byte)
	// Leading fills in the view of the next command, and returns a context that ends with this replica's term; nil
	// if it does not lead.
	Leading(view *overlay.View) context.Context
	// StillAt reports whether this replica leads, and its records have no entry after index.
	StillAt(index uint64) bool
}

// Log returns the slot's log, nil if it has not begun.
func (v *Vnode) Log() Log {
	if l := v.joined.Load(); l != nil {
		return *l
	}
	return nil
}

// JoinLog returns the slot's log, which begins at its first use.
func (v Turn) JoinLog() Log {
	if v.Log() == nil {
		v.joined.Store(new(v.table.Logs.Begin(v)))
	}
	return v.Log()
}

// Prepare makes the user's vnode ready to serve r for the log's leader. With elected this is the first request of a
// term, and behind says that the records lack some of the log. If it reports false, r has been answered or queued.
func (v Turn) Prepare(r *wire.Request, elected, behind bool) bool {
	if elected && (v.served || behind) { // others may have led since, or the log has yet to tell it of its writes
		v.MarkStale(Loss{Cause: LeaderChanged})
	}
	if v.unled.Load() && v.answerer.Load().queries.InUse() { // Lead would wait for its queries with R=1
		v.MarkStale(Loss{Cause: LeaderChanged})
	}
	if !v.refreshFor(r) {
		return false
	}
	v.served = true
	return true
}

// Result is the result of a command that has run on top of the log.
type Result struct {
	Code    wire.Code
	Reply   []byte
	Writes  []storage.Write // none if it has failed
	NoRoom  bool            // a full disk has failed it
	Partial bool            // the request goes on in another command, so a retry must not get this reply
	Latest  uint64          // the time of its latest stamp
	Expired uint64          // as in View

	run  running
	view overlay.View
}

var results = sync.Pool{New: func() any { return new(Result) }}

// RunLogged runs a command in view, and stores nothing. The result is valid until its Release.
func (v Turn) RunLogged(r *wire.Request, view *overlay.View) *Result {
	c := results.Get().(*Result)
	x := &c.run
	x.v = v
	x.r = r
	x.tx.v = v.vnode
	x.tx.command = x
	x.tx.log = &c.view
	c.view = *view
	c.view.Time = max(view.Mark.Time, clock.Time(v.env.StampTime()), v.tooOld(newWrite))
	err := x.execute()
	c.Code, c.Reply = v.result(x.reply, err)
	if err == nil {
		c.Writes = x.tx.writes
		v.chargeDisk(r, c.Writes)
	}
	c.NoRoom = err != nil && x.tx.room == roomRefused
	c.Partial = x.split
	c.Latest = c.view.Time
	c.Expired = c.view.Expired
	return c
}

// Release recycles c.
func (c *Result) Release() {
	tx := &c.run.tx
	if tx.abandoned() {
		return
	}
	clear(tx.writes)
	*c = Result{run: running{tx: commandTx{writes: tx.writes[:0], replaced: tx.replaced[:0]}}}
	results.Put(c)
}

// queries recycles the txns of exact queries, which would be most of a read's garbage.
var queries = sync.Pool{New: func() any {
	tx := new(queryTx)
	tx.log = new(overlay.View)
	return tx
}}

// newQuery returns the txn of an exact query, with an empty view. endQuery must follow.
func (v *Vnode) newQuery() *queryTx {
	tx := queries.Get().(*queryTx)
	tx.v = v
	return tx
}

func (t *queryTx) endQuery() {
	if t.abandoned() {
		return
	}
	view := t.log
	*view = overlay.View{}
	*t = queryTx{}
	t.log = view
	queries.Put(t)
}

// QueryLogged runs a Quick service's query in view. expired is as in View.
func (v Turn) QueryLogged(r *wire.Request, view *overlay.View) (code wire.Code, reply []byte, expired uint64) {
	tx := v.newQuery()
	defer tx.endQuery()
	*tx.log = *view
	code, reply = v.result(v.answerIn(tx, r))
	return code, reply, tx.log.Expired
}

// QueryLeased answers such a query on any goroutine, if this replica holds the lease or a stale answer will do;
// else it reports false. With noWait it also does so rather than wait for the disk.
func (v *Vnode) QueryLeased(r *wire.Request, noWait bool) (code wire.Code, reply []byte, ok bool) {
	tx := v.newQuery()
	defer tx.endQuery()
	l := v.Log()
	view := tx.log
	view.Stale = r.Call.Stale()
	begun := l.BeginRead(view, r.Arrived)
	needsMajority := !view.Stale && !view.Leased
	if !begun || needsMajority {
		return 0, nil, false
	}
	if noWait {
		tx.source = fromMemory
	}
	reply, err := v.answerIn(tx, r)
	if tx.needsDisk() {
		return 0, nil, false
	}
	code, reply = v.result(reply, err)
	if view.Stale {
		return code, reply, !view.Unsure || !r.Hasty
	}
	// Several reads are of one moment unless later entries were applied meanwhile.
	return code, reply, view.Expired == 0 && (view.Reads <= 1 || l.StillAt(view.Mark.Index))
}

// result turns what the user's vnode has returned for an exact request into a reply.
func (v *Vnode) result(reply []byte, err error) (wire.Code, []byte) {
	if err == nil {
		return wire.OK, reply
	}
	if c := v.Gate().Voting; errors.Is(err, storage.ErrCorrupt) && c != nil && c.Voters() > 1 {
		return wire.NotReadable, []byte(err.Error()) // another replica will take over
	}
	e := env.AsError(err)
	return e.Code, []byte(e.Message)
}

// LogProgress says how far a slot has applied its log.
type LogProgress struct {
	Last      uint64 // the index of the log's last entry
	Unapplied uint64 // of the first whose writes the records lack; math.MaxUint64 if there is none
	Time      uint64 // of the last entry that is applied
	Partial   bool   // the slot is copying its leader's records, which come in the order of their keys
}
