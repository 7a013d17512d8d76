package slot

import (
	"context"
	"math"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// Vnode is one running vnode: a worker that runs commands, appends to the store and
// swaps the gate. Prompt requests run on the caller's goroutine instead; see prompt.go.
// "Worker only" means that the caller holds turn.
type Vnode struct {
	// Fields that every request reads come first, to share cache lines.
	Service *service.Service
	env     *env.Env
	table   *Table
	Store   *Store
	gate    atomic.Pointer[Gate]
	joined  atomic.Pointer[Log] // nil until the slot uses its log
	instance
	meter    meter
	stuck    atomic.Bool     // it has been with one message for long while others wait
	doubts   atomic.Uint32   // incremented when hints for the slot may exist; see Doubt
	applied  atomic.Uint32   // doubts as of the current gate
	queued   atomic.Int32    // messages that were sent and are not run yet
	turns    atomic.Uint32   // calls of noteProgress
	turn     system.LongLock // held to run one message
	borrowed bool            // turn is held by another goroutine than the worker; under turn
	ended    bool            // the worker has ended; under turn
	ID       service.VnodeID

	scratch  []byte           // for the record that a merge looks at; worker only
	incoming [1]storage.Write // room for the usual effect of one write

	observers observers

	actorWrites atomic.Int32 // commands that have used Tx.Actor and are not durable yet

	pace      pace
	slowUntil atomic.Pointer[time.Time] // see InSlowCommand

	done chan struct{} // closed when the worker has ended

	inbox *inbox

	held heldRequests
	disk diskQueues
}

// open is the first thing that the worker does.
func (v *Vnode) open() {
	v.turn.Lock()
	defer v.turn.Unlock()
	if v.ID.Fallback == "" && v.table.Logs.Unfinished(v.Service, v.ID.Partition) {
		v.JoinLog()
	}
	_ = v.openUser() // the gate tells requests of a failure
}

// runInbox runs messages until the inbox is empty, and closed or its goroutine dismissed.
func (v *Vnode) runInbox() (closed bool) {
	for {
		msg, ok, closed := v.inbox.take()
		if !ok {
			return closed
		}
		v.turn.Lock()
		v.noteProgress()
		if msg.do != nil {
			msg.do(v)
		} else {
			v.handle(msg.req)
		}
		v.queued.Add(-1)
		v.turn.Unlock()
	}
}

// end is the last thing that the worker does.
func (v *Vnode) end() {
	v.turn.Lock()
	v.ended = true
	if l := v.Log(); l != nil {
		l.Stop()
	}
	v.answerHeld()
	v.answerWaitingWrites()
	v.observers.stopped()
	v.closeUser()
	v.turn.Unlock()
}

// Gate returns the gate, which nobody changes.
func (v *Vnode) Gate() *Gate { return v.gate.Load() }

// Busy reports whether the worker has been with one message for long while others wait.
func (v *Vnode) Busy() bool { return v.stuck.Load() }

// Stuck is Busy, unless that message is Lead, a deferred command or a slow one: the next leader would begin it again.
// It reads the flags in the opposite order to that in which endOwn clears them.
func (v *Vnode) Stuck() bool { return !v.inOwn.Load() && v.stuck.Load() && !v.InSlowCommand() }

// endOwn notes that Lead or a deferred command has ended. That counts as progress: if the vnode were Stuck now, its
// leader could hand over before it has proposed the outcome. Worker only.
func (v *Vnode) endOwn() {
	v.noteProgress()
	v.inOwn.Store(false)
}

// Stopped is closed when the worker has ended.
func (v *Vnode) Stopped() <-chan struct{} { return v.done }

// Load returns the length of the inbox, the count of requests, and their smoothed latency.
func (v *Vnode) Load() (queue int, requests uint64, latency time.Duration) {
	return v.inbox.len(), v.meter.requests.Load(), time.Duration(v.meter.smoothed.Load())
}

// opened reports whether a read needs to wait for nothing: no file, no hook.
func (v *Vnode) opened() bool { return v.begun.Load() && v.Store.Opened() }

// Check reports whether the vnode's records can be read.
func (v *Vnode) Check() error {
	_, err := v.Store.get()
	return err
}

// noteProgress tells the watcher that the worker has moved on. Worker only.
func (v *Vnode) noteProgress() {
	v.turns.Add(1)
	if v.stuck.Load() {
		v.stuck.Store(false)
	}
}

// add puts msg in the inbox and counts it.
func (v *Vnode) add(msg message, most int) (ok, stopped bool) {
	v.queued.Add(1) // first, so that no prompt request overtakes it
	ok, stopped = v.inbox.add(msg, most)
	if !ok {
		v.queued.Add(-1)
	}
	return ok, stopped
}

// Dispatch runs r on the calling goroutine if it need not wait, and hands it to the worker otherwise.
func (v *Vnode) Dispatch(r *wire.Request) {
	v.meter.admit(r)
	v.dispatch(r)
}

// dispatch is Dispatch without the meter.
func (v *Vnode) dispatch(r *wire.Request) {
	switch {
	case r.Op != wire.OpRead || !v.readable(r):
		ran := v.runNow(r)
		if !ran {
			v.enqueue(r)
		}
	case v.Service.Quick:
		v.readBeside(r)
	default: // the caller must not wait for a query that hangs
		started := v.env.Tasks.Go(func() { v.readBeside(r) })
		if !started {
			v.enqueue(r)
		}
	}
}

// readBeside answers a readable read beside the worker, or hands it to the worker after all.
func (v *Vnode) readBeside(r *wire.Request) {
	if code, reply, ok := v.query(r); ok {
		r.Reply(code, v.env.Epoch(), reply)
		return
	}
	v.enqueue(r)
}

// ReadNow answers r, an OpRead, if it need not wait; else it reports false, and nothing has happened.
func (v *Vnode) ReadNow(r *wire.Request) (code wire.Code, reply []byte, ok bool) {
	if !v.Service.Quick && !r.FromConnection || !v.readable(r) {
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
	most := inboxSize
	full := "the vnode's queue is full"
	if v.stuck.Load() {
		most = 0
		full = "the vnode has been busy with one request for too long"
	}
	ok, stopped := v.add(message{req: r}, most)
	if ok {
		return
	}
	if stopped {
		v.refuseStopped(r)
		return
	}
	v.env.Fail(r, wire.Overload, full)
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
func (v *Vnode) Do(fn func(*Vnode)) bool {
	ran := make(chan struct{})
	posted := v.Post(func(v *Vnode) {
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
func (v *Vnode) Post(fn func(*Vnode)) bool {
	ok, _ := v.add(message{do: fn}, math.MaxInt)
	return ok
}

// Idle waits until the worker has run what is queued now, unless it is overloaded or ctx ends.
func (v *Vnode) Idle(ctx context.Context) error { return v.Await(ctx, func(*Vnode) {}) }

// Await is Idle, and has the worker run fn then.
func (v *Vnode) Await(ctx context.Context, fn func(*Vnode)) error {
	if v.stuck.Load() || v.inbox.len() >= inboxSize {
		return wire.Errorf(wire.Overload, "the vnode's queue is full")
	}
	ran := make(chan struct{})
	posted := v.Post(func(v *Vnode) {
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
	v.inbox.close()
	<-v.done
}
