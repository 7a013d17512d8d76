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
	cancel    context.CancelFunc
	resign    func() // closes resigning
	resigning chan struct{}
	returned  chan struct{} // closed when the call has returned, or will not begin

	bound, released atomic.Bool

	err error // of the call; set before returned is closed
}

func newTenure(d *duty) *tenure {
	t := &tenure{Env: d.part.env, duty: d, v: d.v, resigning: make(chan struct{}), returned: make(chan struct{})}
	t.ctx, t.cancel = context.WithCancel(t.Ctx)
	t.resign = sync.OnceFunc(func() { close(t.resigning) })
	return t
}

func (t *tenure) run() {
	stop := context.AfterFunc(t.Tries.Ctx, t.cancel)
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
	defer t.resign()
	select {
	case <-t.ctx.Done():
		return
	case <-t.resigning:
	}
	grace := t.Tries.Grace()
	late := system.Sleep(t.ctx, grace)
	if late && grace > 0 && t.bound.Load() {
		t.warn("resigned_late", delayWarningLasts,
			"has kept a change of leader waiting for %s (--task-grace), and was interrupted: have it return when Resigning is closed", grace)
	}
	t.cancel()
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
	}
	if t.ctx.Err() != nil {
		t.awaitReturn()
		return leastTenure - time.Since(began)
	}
	resigned := isClosed(t.resigning)
	t.cancel()
	t.release()
	if !resigned {
		return t.noteEarlyReturn(time.Since(began))
	}
	if t.err != nil {
		t.warn("resigned_with_error", delayWarningLasts, "has failed while it resigned, so what it held in memory may be lost: %v", t.err)
	}
	return 0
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
	return worker, token, t.ctx.Err()
}

var errExited = errors.New("it has called runtime.Goexit")

// call runs the user's code.
func (t *tenure) call(worker vnodes.LeadingWorker, token uint64) {
	defer close(t.returned)
	p := t.v.ID.Partition
	lead := bridge.NewLeadership(bridge.Tenure{
		Ctx: t.ctx, Caller: t.duty.part.callerOf(t.v), Ring: t.Rings.Ring(),
		Partition: p, Key: t.duty.part.keys()[p], Token: token, Resigning: t.resigning,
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
	defer t.release()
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
