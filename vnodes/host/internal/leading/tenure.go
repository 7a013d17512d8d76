package leading

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/internal/bridge"
)

const (
	// returnTime is how long others wait for a call whose context has ended. The vnode's worker is among them, and would
	// count as stuck after a second.
	returnTime = 500 * time.Millisecond
	// leastTenure spaces the beginnings of calls, since every command that is rolled back ends one.
	leastTenure = 100 * time.Millisecond
	// A call that has run for recoveryTime ends a series of failures.
	recoveryTime = time.Minute

	failureWarningLasts = 30 * time.Second // beyond the pause before the next call
	delayWarningLasts   = 10 * time.Minute
)

var restartPauses = system.Backoff{First: 100 * time.Millisecond, Limit: 30 * time.Second}

// tenure is one call of WhileLeading. Its goroutine commits a token, starts the call on another goroutine, and watches it.
//
//	claiming ─▶ bound ─▶ released ─▶ finished
//	    └───────────────────▲
//
// It is bound to one value of the user's vnode. It is released when the call has returned, or has had returnTime for that,
// and from then on keeps nobody waiting. It is finished when the call has returned or is abandoned.
type tenure struct {
	*env.Env
	duty *duty
	v    *slot.Vnode

	ctx       context.Context
	cancel    context.CancelFunc // a call that may be running is cancelled only by interrupt
	resigning chan struct{}      // closed by resign, or when ctx has ended
	signal    func()             // closes resigning
	returned  chan struct{}      // closed when the call has returned, or will not begin

	pausedAt time.Time // when a pause has asked it to resign, if one was the first to ask; only the part's goroutine uses it

	asked           atomic.Bool                         // resign was called before ctx ended
	interruption    atomic.Pointer[bridge.Interruption] // nil unless interrupt has ended ctx
	bound, released atomic.Bool

	// These are set before returned is closed.
	err         error // of the call
	interrupted bool  // ctx has ended before the call returned
}

func newTenure(d *duty) *tenure {
	t := &tenure{Env: d.part.env, duty: d, v: d.v, resigning: make(chan struct{}), returned: make(chan struct{})}
	t.ctx, t.cancel = context.WithCancel(t.Ctx)
	t.signal = sync.OnceFunc(func() { close(t.resigning) })
	return t
}

// resign asks the call to save what it holds, and to return.
func (t *tenure) resign() {
	if t.ctx.Err() == nil {
		t.asked.Store(true)
	}
	t.signal()
}

// interrupt ends the context. The duty's mutex is held.
func (t *tenure) interrupt(loss slot.Loss) {
	if t.ctx.Err() == nil {
		t.interruption.Store(&bridge.Interruption{Cause: string(loss.Cause), Text: loss.String()})
	}
	t.cancel()
}

func (t *tenure) run() {
	stop := context.AfterFunc(t.Tries.Ctx, func() { t.duty.interrupt(slot.Loss{Cause: slot.NodeClosed}) })
	defer stop()
	var watcher sync.WaitGroup
	watcher.Go(t.limitResignation)
	pause := t.serve()
	watcher.Wait()
	t.duty.finish(pause)
}

// limitResignation ends the context if the call outlasts its grace. It closes resigning in any case, so that a call which
// waits only for that returns.
func (t *tenure) limitResignation() {
	defer t.signal()
	select {
	case <-t.ctx.Done():
		return
	case <-t.resigning:
	}
	grace := t.Tries.Grace()
	late := system.Sleep(t.ctx, grace)
	if late {
		t.endGrace(grace, "a change of leader (--task-grace)")
	}
}

// endGrace interrupts a call that has kept something waiting for its whole grace.
func (t *tenure) endGrace(grace time.Duration, what string) {
	missed := t.duty.missGrace(t)
	if missed && grace > 0 {
		t.warn("resigned_late", delayWarningLasts,
			"has kept %s waiting for %s, and was interrupted: have it return when Resigning is closed", what, grace)
	}
}

// serve makes the call, and returns the pause before the next.
func (t *tenure) serve() (pause time.Duration) {
	worker, token, err := t.claim()
	if err != nil {
		t.cancel()
		close(t.returned)
		t.release()
		t.Log.Debug("WhileLeading waits", "service", t.v.Service.Name, "partition", t.v.ID.Partition, "err", err)
		t.duty.claims.First = 20 * time.Millisecond
		t.duty.claims.Limit = time.Second
		return t.duty.claims.Next()
	}
	t.duty.claims = system.Backoff{}
	began := time.Now()
	go t.call(worker, token)
	select {
	case <-t.returned:
	case <-t.ctx.Done():
		t.awaitReturn()
	}
	defer t.release() // last: whoever has waited for the call then learns of its failure
	t.cancel()
	switch {
	case !isClosed(t.returned):
		return 0
	case t.interrupted:
		t.noteInterruption()
		return leastTenure - time.Since(began)
	case !t.asked.Load():
		return t.noteEarlyReturn(time.Since(began))
	case isFailure(t.err):
		t.noteFailedSave(t.err)
	case t.err != nil: // as from a context of its own, which it has cancelled at Resigning
		t.warnOfSave(t.err)
	}
	return 0
}

// isFailure reports whether a call's error says more than that a context has ended.
func isFailure(err error) bool {
	_, ofLeadership := errors.AsType[*bridge.Interruption](err)
	return err != nil && (ofLeadership || !errors.Is(err, context.Canceled))
}

// noteInterruption warns of a call that was interrupted, if it has shown that it had something to save: it was resigning, or it
// has failed afterwards. A call that only polls does neither when its leader fails over.
func (t *tenure) noteInterruption() {
	why := t.interruption.Load()
	failed := isFailure(t.err)
	switch {
	case failed && t.asked.Load():
		t.noteFailedSave(t.err)
	case why == nil, why.Cause == string(slot.NodeClosed), why.Cause == string(slot.ResignedLate):
		// Nobody will read the status of a closed node, and endGrace has warned.
	case failed:
		t.warnOfSave(t.err)
	case t.asked.Load():
		t.warnOfSave(why)
	}
}

// noteFailedSave takes the error of a call that was asked to resign.
func (t *tenure) noteFailedSave(err error) {
	t.warnOfSave(err)
	if tell := t.Config.SaveFailed; tell != nil {
		tell(fmt.Errorf("WhileLeading of partition %d of service %s has failed while it resigned: %w", t.v.ID.Partition, t.v.Service.Name, err))
	}
}

func (t *tenure) warnOfSave(err error) {
	t.warn("resigned_with_error", delayWarningLasts, "has failed while it resigned, so what it held in memory may be lost: %v", err)
}

var errNotReady = errors.New("the vnode is being replaced")

// claim commits a command, which only a leader can do, and only after its Lead. The command deletes a record of the
// partition. The tombstone's stamp is later than that of the last claim, so its time is the token.
func (t *tenure) claim() (vnodes.LeadingWorker, uint64, error) {
	var worker vnodes.LeadingWorker
	var token uint64
	err := t.v.RunOwn(t.ctx, false, func(store calls.Store, _ calls.Leader) error {
		t.bound.Store(true) // first, so that the vnode cannot go stale unnoticed
		var ok bool
		worker, ok = t.v.User().(vnodes.LeadingWorker)
		if !ok || !t.v.Led() {
			return errNotReady
		}
		key := []byte(hidden.LeaderKey)
		store.Tx.Delete(key)
		written, _ := store.Tx.Record(key)
		token = written.Stamp.Time
		return store.Tx.Err()
	})
	if err != nil {
		return nil, 0, err // the command may still be running
	}
	begins := t.duty.beginCall(t)
	if !begins {
		return nil, 0, t.ctx.Err()
	}
	return worker, token, nil
}

var errExited = errors.New("it has called runtime.Goexit")

// call runs the user's code.
func (t *tenure) call(worker vnodes.LeadingWorker, token uint64) {
	defer close(t.returned)
	defer func() { t.interrupted = t.duty.endCall(t, t.err) }()
	p := t.v.ID.Partition
	lead := bridge.NewLeadership(bridge.Tenure{
		Ctx: t.ctx, Caller: t.duty.part.callerOf(t), Ring: t.Rings.Ring(),
		Partition: p, Key: t.duty.part.keys()[p], Token: token, Resigning: t.resigning, Interruption: &t.interruption,
	})
	t.err = errExited
	_, t.err = t.Guard(t.v.Service, p, func() ([]byte, error) {
		return nil, worker.WhileLeading(t.ctx, (*vnodes.Leadership)(lead))
	}, "method", "WhileLeading")
}

func (t *tenure) release() {
	if !t.released.Swap(true) {
		t.Tries.EndLeading()
	}
}

// awaitReturn waits for a call whose context has ended, for as long as the node waits for any such handler.
func (t *tenure) awaitReturn() {
	for began := time.Now(); time.Since(began) < t.Handlers.Grace(); t.release() {
		select {
		case <-t.returned:
			return
		case <-time.After(returnTime):
		}
	}
	t.warn("still_leading", delayWarningLasts,
		"has not returned %s after its context ended, and may run beside its successor: have it return when its context ends", t.Handlers.Grace())
}

// noteEarlyReturn warns of a call that has ended by itself, and returns the pause before the next.
func (t *tenure) noteEarlyReturn(ran time.Duration) time.Duration {
	d := t.duty
	if ran >= recoveryTime {
		d.failures = 0
	}
	pause := restartPauses.Delay(d.failures)
	d.failures++
	why := "it must run until its context ends, or Resigning is closed"
	if t.err != nil {
		why = t.err.Error()
	}
	t.warn("while_leading_failed", pause+failureWarningLasts, "has ended early, and starts again in %s: %s", pause, why)
	return pause
}

func (t *tenure) warn(kind string, lasts time.Duration, format string, args ...any) {
	where := fmt.Sprintf("WhileLeading of partition %d on %s ", t.v.ID.Partition, t.Config.Name)
	t.Warnings.Raise(t.v.Service.Name, nil, vnodes.Warning{Kind: kind, Subject: t.Config.Name, Text: where + fmt.Sprintf(format, args...), Lasts: lasts})
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
