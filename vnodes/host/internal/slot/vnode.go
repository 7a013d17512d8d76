package slot

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/internal/waiting"
	"github.com/ringcore/ringcore/internal/waiting/classify"
	"github.com/ringcore/ringcore/vnodes/host/internal/deliveries"
	"github.com/ringcore/ringcore/vnodes/host/internal/diskqueue"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/held"
	"github.com/ringcore/ringcore/vnodes/host/internal/inbox"
	"github.com/ringcore/ringcore/vnodes/host/internal/querysync"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/host/internal/slotstore"
	"github.com/ringcore/ringcore/vnodes/host/internal/undo"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// Vnode is one running vnode: a worker that runs commands, appends to the store and
// swaps the gate. Prompt requests run on the caller's goroutine instead; see prompt.go.
// The fields that say "worker only" belong to whoever has the [Turn].
//
// The package's comment shows where a request can wait. Each of those parts keeps its own order and bounds, and knows
// nothing of the vnode. The Vnode moves requests between them and answers them.
type Vnode struct {
	// Fields that every request reads come first, to share cache lines.
	Service *service.Service
	env     *env.Env
	table   *Table
	Store   *slotstore.Store
	gate    atomic.Pointer[Gate]
	joined  atomic.Pointer[Log] // nil until the slot uses its log
	instance
	meter   meter
	doubts  atomic.Uint32 // incremented when hints for the slot may exist; see Doubt
	applied atomic.Uint32 // doubts as of the current gate
	inbox   inbox.Inbox[Turn]
	ID      service.VnodeID

	scratch  []byte           // for the record that a merge looks at; worker only
	incoming [1]storage.Write // room for the usual effect of one write

	observers observers
	undo      undo.Log
	ranges    querysync.Ranges

	actorWrites atomic.Int32 // commands that have used Tx.Actor and are not durable yet

	links      linkState
	held       held.Requests
	waiting    diskqueue.Queues
	rates      diskqueue.Rates
	deliveries deliveries.Line
	pace       pace

	overload    atomic.Pointer[overload] // nil if it has never been overloaded
	slowMethods slowMethods

	lastLead    atomic.Pointer[LeadResult] // see LastLead
	retriesLead atomic.Bool                // retryLead runs

	done chan struct{} // closed when the worker has ended
}

// message is what the inbox hands to the worker.
type message = inbox.Message[Turn]

// open is the first thing that the worker does.
func (v Turn) open() {
	if v.ID.Fallback == "" && v.table.Logs.Unfinished(v.Service, v.ID.Partition) {
		v.JoinLog()
	}
	_ = v.openUser() // the gate tells requests of a failure
}

// runMessage runs what the inbox has handed to the worker.
func (v Turn) runMessage(m message) {
	if m.Do != nil {
		m.Do(v)
		return
	}
	v.handle(m.Request)
}

// end is the last thing that the worker does.
func (v Turn) end() {
	if l := v.Log(); l != nil {
		l.Stop(v)
	}
	for _, r := range v.held.Stop() {
		v.env.Fail(r, wire.ShuttingDown, "the node is stopping")
	}
	v.waiting.Stop(v.refuseStopped)
	v.observers.stopped()
	if duty := v.Duty(); duty != nil {
		duty.Outdated(v.lossAtEnd())
	}
	v.closeUser()
}

// Gate returns the gate, which nobody changes.
func (v *Vnode) Gate() *Gate { return v.gate.Load() }

// Busy reports whether the worker has been with one message for long while others wait.
func (v *Vnode) Busy() bool { return v.inbox.Progress.Busy() }

// Stuck is Busy, unless that message is Lead, a deferred command or a slow one: the next leader would begin it again.
func (v *Vnode) Stuck() bool { return v.inbox.Progress.Stuck() }

// Stopped is closed when the worker has ended.
func (v *Vnode) Stopped() <-chan struct{} { return v.done }

// Load returns the length of the inbox, the count of requests, and their smoothed latency.
func (v *Vnode) Load() (queue int, requests uint64, latency time.Duration) {
	return v.inbox.Len(), v.meter.requests.Load(), time.Duration(v.meter.smoothed.Load())
}

// opened reports whether a read needs to wait for nothing: no file, no hook.
func (v *Vnode) opened() bool { return v.begun.Load() && v.Store.Opened() }

// Check reports whether the vnode's records can be read.
func (v *Vnode) Check() error {
	_, err := v.Store.Inner()
	return err
}

// Dispatch runs r on the calling goroutine if it need not wait, and hands it to the worker otherwise.
func (v *Vnode) Dispatch(r *wire.Request) {
	v.meter.admit(r)
	v.dispatch(r)
}

// dispatch is Dispatch without the meter.
func (v *Vnode) dispatch(r *wire.Request) {
	switch {
	case !v.skipsWorker(r):
		v.classify(r)
		ran := v.runNow(r)
		if !ran {
			v.enqueue(r)
		}
	case v.Service.Quick:
		v.readBeside(r)
	default:
		v.classify(r)
		v.newPooledQuery(r).submit()
	}
}

// classify gives a ticket to a command or a query that has not come through the router.
func (v *Vnode) classify(r *wire.Request) {
	isCall := r.Op == wire.OpCommand || r.Op == wire.OpRead
	if !isCall || r.Ticket().Class != waiting.Upkeep {
		return
	}
	r.SetTicket(new(v.ticketOf(r, time.Now())))
}

func (v *Vnode) ticketOf(r *wire.Request, now time.Time) waiting.Ticket {
	t := classify.Request{Op: r.Op, Service: r.Service, Info: &v.Service.Info, Partition: r.Partition, Call: &r.Call}.Ticket()
	if forCalls(r) {
		t.Class = waiting.Deferred
	}
	t.SetDeadline(r.Deadline, now, v.env.Wait(waiting.CommitTime, roundtrip.Reply))
	return t
}

// readBeside answers a readable read beside the worker, or hands it to the worker after all.
func (v *Vnode) readBeside(r *wire.Request) {
	if code, reply, ok := v.query(r); ok {
		r.Reply(code, v.env.Epoch(), reply)
		return
	}
	v.classify(r)
	v.enqueue(r)
}

// ReadNow answers r, an OpRead, if it need not wait; else it reports false, and nothing has happened.
func (v *Vnode) ReadNow(r *wire.Request) (code wire.Code, reply []byte, ok bool) {
	if !v.Service.Quick || !v.skipsWorker(r) {
		return 0, nil, false
	}
	v.env.Pacer.Note()
	if v.meter.due() {
		defer func(began time.Time) { v.meter.timed(time.Since(began)) }(time.Now())
	}
	return v.query(r)
}

// enqueue hands a request to the worker, or refuses it at once.
func (v *Vnode) enqueue(r *wire.Request) {
	if v.sitsOutOf(r) {
		v.env.Fail(r, wire.Overload, "the partition runs slow calls, so its messages wait for a backup")
		return
	}
	if v.Busy() {
		v.inbox.Progress.NoteRequest()
		if s := v.busyState(); !s.waits(r) && v.Busy() { // the handler may just have returned
			v.refuseBusy(r, s)
			return
		}
	}
	switch v.offer(r) {
	case inbox.Entered:
	case inbox.Full:
		v.env.Fail(r, wire.Overload, "the vnode's queue is full")
	case inbox.Closed:
		v.refuseStopped(r)
	}
}

func (v *Vnode) offer(r *wire.Request) inbox.Entry {
	if r.Ticket().QueuesFairly() {
		return v.inbox.OfferCall(r)
	}
	return v.inbox.Offer(message{Request: r})
}

// refuseStopped answers a request that the worker will not run, because it ends.
func (v *Vnode) refuseStopped(r *wire.Request) {
	if v.env.Ctx.Err() != nil {
		v.env.Fail(r, wire.ShuttingDown, "the node is stopping")
		return
	}
	v.env.Fail(r, wire.Moved, "the vnode has stopped here")
}

// Do runs fn in the worker and waits for it; false if the vnode has stopped.
func (v *Vnode) Do(fn func(Turn)) bool {
	ran := make(chan struct{})
	posted := v.Post(func(v Turn) {
		fn(v)
		close(ran)
	})
	if !posted {
		return false
	}
	<-ran
	return true
}

// Post is Do without waiting for fn.
func (v *Vnode) Post(fn func(Turn)) bool { return v.inbox.Offer(message{Do: fn}) == inbox.Entered }

// Idle waits until the worker has run what is queued now, unless it is overloaded or ctx ends. Like Do, it does not wait
// for a backlog of callers' requests.
func (v *Vnode) Idle(ctx context.Context) error { return v.Await(ctx, func(Turn) {}) }

// Await is Idle, and has the worker run fn then.
func (v *Vnode) Await(ctx context.Context, fn func(Turn)) error {
	if v.inbox.Overloaded() {
		return wire.Errorf(wire.Overload, "the vnode's queue is full")
	}
	ran := make(chan struct{})
	posted := v.Post(func(v Turn) {
		fn(v)
		close(ran)
	})
	if !posted {
		return &wire.Error{Code: wire.Moved, Epoch: v.env.Epoch()}
	}
	select {
	case <-ran:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Stop ends the worker after what is queued, and waits for it. It may be called twice.
func (v *Vnode) Stop() {
	v.inbox.Close()
	<-v.done
}
