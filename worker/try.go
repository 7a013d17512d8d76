package worker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/question"
	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/internal/services/tries"
	"github.com/ringcore/ringcore/internal/services/txstate"
	"github.com/ringcore/ringcore/internal/services/work"
	"github.com/ringcore/ringcore/internal/tracing"
)

// The causes of an interruption.
var (
	errLeaseOver = fmt.Errorf("no node has answered the worker in time, so the try may be given to another: %w", context.Canceled)
	errCanceled  = fmt.Errorf("the nodes have cancelled the try: %w", context.Canceled)
)

// try is one attempt of a task on this worker. One goroutine runs its function, another delivers its outcome, and a
// third reports meanwhile.
type try struct {
	*work.Try
	w       *worker
	p       *poller
	service string
	at      cursor
	ctx     context.Context // of the function, without its Timeout
	cancel  context.CancelCauseFunc

	pulse tries.Pulse
	beats atomic.Uint64 // counts calls of Beat, and ends of commands

	lastFailure atomic.Pointer[error] // of a report; nil once a later one is answered

	commanding chan struct{} // holds a value during a command
	number     uint64        // of the last command
}

var (
	_ taskcall.Try      = (*try)(nil)
	_ taskcall.OnWorker = (*try)(nil)
)

// start runs a try in a slot. polled is when its poll was sent.
func (p *poller) start(assigned *work.Try, polled time.Time) {
	t := &try{Try: assigned, w: p.w, p: p, service: p.service, commanding: make(chan struct{}, 1)}
	t.at.Store(p.at.Load())
	t.ctx, t.cancel = context.WithCancelCause(p.w.functions)
	ctx, release := t.functionContext()
	outcome := make(chan *work.Report, 1)
	hangs := make(chan struct{})
	returned := p.slots.take(ctx, t.Task, func() {
		t.Logger().Error("function hangs: it has not returned after its context ended, and loses its slot", "after", returnTime)
		close(hangs)
	})
	p.open.Add(1)
	go t.call(ctx, func(last *work.Report) { // nobody can wait for a function that hangs
		last.Next = t.offersSlot(ctx, last)
		returned()
		release()
		t.cancel(context.Canceled)
		outcome <- last
	})
	p.w.tries.Go(func() {
		defer p.open.Add(-1)
		t.supervise(polled.Add(work.Duration(t.LeaseMS)), outcome, hangs)
	})
}

// functionContext returns the context that the function gets.
func (t *try) functionContext() (context.Context, context.CancelFunc) {
	ctx := taskcall.WithTry(t.traced(t.ctx), t)
	if t.TimeoutMS > 0 {
		return context.WithTimeout(ctx, work.Duration(t.TimeoutMS))
	}
	return ctx, func() {}
}

// supervise reports until the outcome is delivered, or until a function that hangs is no longer worth waiting for.
//
// The reports go on beside the outcome, which may be large and slow, or may not get past a proxy. Their verdict done does not
// drop a success: it also answers a try that was given up during an outage, whose success may still count.
func (t *try) supervise(leaseEnd time.Time, outcome <-chan *work.Report, hangs <-chan struct{}) {
	var reporter sync.WaitGroup
	defer reporter.Wait()
	counts, end := context.WithCancel(t.w.process)
	defer end()
	reporter.Go(func() {
		t.keepAlive(counts, leaseEnd)
		end()
	})
	var last *work.Report
	select {
	case last = <-outcome:
	case <-hangs:
		select {
		case last = <-outcome:
		case <-counts.Done():
			return
		case <-t.w.failed:
			return
		}
	}
	if counts.Err() == nil || last.Error == nil {
		t.pulse.BeginWait() // a function that has returned misses no heartbeat
		if !t.share(last) {
			last.Next = false
			t.deliver(last)
		}
	}
}

// call runs the function, and passes its last report to ended, however it ends.
func (t *try) call(ctx context.Context, ended func(*work.Report)) {
	t.pulse.Begin()
	if heartbeat := work.Duration(t.HeartbeatMS); heartbeat > 0 {
		t.pulse.Watch(heartbeat, func(note string) { t.cancel(&taskcall.SilenceError{Heartbeat: heartbeat, Note: note}) })
		defer t.pulse.StopWatching()
	}
	var result taskcall.Value
	err := errors.New("the task has called runtime.Goexit")
	defer func() {
		if value := recover(); value != nil {
			err = fmt.Errorf("the task has panicked: %v", value)
			t.Logger().Error("task panicked", "panic", value, "stack", string(debug.Stack()))
		}
		ended(t.reportOf(result, err, context.Cause(ctx)))
	}()
	args := t.ArgsBase64
	if args == nil {
		args = t.Args
	}
	result, err = t.w.tasks.Run(ctx, t.describe(), t.service, t.Task, args)
}

func (t *try) describe() taskcall.Run {
	run := taskcall.Run{Bucket: t.Bucket, Key: t.Key, ID: t.ID, Attempt: t.Attempt, Interrupted: t.Interrupted}
	if t.BucketBase64 != nil {
		run.Bucket = string(t.BucketBase64)
	}
	if t.KeyBase64 != nil {
		run.Key = string(t.KeyBase64)
	}
	return run
}

// reportOf returns the last report. stopped is why the function's context has ended; nil if it has not.
func (t *try) reportOf(result taskcall.Value, err, stopped error) *work.Report {
	r := &work.Report{Handle: t.Handle}
	silence, silent := errors.AsType[*taskcall.SilenceError](stopped)
	switch {
	case err == nil && result.Binary:
		r.ResultBase64 = append([]byte{}, result.Bytes...) // not nil, or it would be left out
	case err == nil:
		r.Result = result.Bytes
	case stopped == nil, silent && (errors.Is(err, txstate.ErrPermanent) || question.IsRefusal(err)):
		r.Error = work.FailureOf(err)
	case silent:
		r.Error = work.FailureOf(silence.Blame(err))
		r.Error.Expired = true
	case errors.Is(stopped, context.DeadlineExceeded):
		r.Error = work.FailureOf(taskcall.TimedOut(work.Duration(t.TimeoutMS), err))
		r.Error.Expired = true
	default:
		r.Error = work.FailureOf(err)
		r.Error.Interrupted = true
	}
	return r
}

// Beat implements taskcall.Try.
func (t *try) Beat(note string) {
	t.pulse.Beat(note)
	t.beats.Add(1)
}

// Logger implements taskcall.Try.
func (t *try) Logger() *slog.Logger {
	return t.w.log.With("service", t.service, "key", t.Key, "method", t.Task)
}

// Postpone implements taskcall.Try. It does nothing, because the node waits before it hands the try over.
func (t *try) Postpone(time.Duration) {}

// traced puts the span that the node has begun for the try into ctx.
func (t *try) traced(ctx context.Context) context.Context {
	trace := wire.ParseTrace(t.Traceparent)
	if trace != nil {
		trace.State = t.Tracestate
	}
	return tracing.Within(ctx, t.w.cfg.Tracer, tracing.Work{Trace: trace})
}
