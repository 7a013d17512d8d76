package worker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/services/question"
	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/internal/services/tries"
	"github.com/ringcore/ringcore/internal/services/txstate"
	"github.com/ringcore/ringcore/internal/services/work"
	"github.com/ringcore/ringcore/internal/tracing"
)

const (
	// reportTimeout is for a report on a try that runs. Several of them fit into a lease, so each can go to another node.
	reportTimeout  = 3 * time.Second
	outcomeTimeout = 6 * time.Second
	retryPause     = 250 * time.Millisecond
	shortestPause  = 50 * time.Millisecond
	// outcomePatience is how long an outcome is offered to nodes that do not answer.
	outcomePatience = 10 * time.Minute
)

// The causes of an interruption.
var (
	errLeaseOver = fmt.Errorf("no node has answered the worker in time, so the try may be given to another: %w", context.Canceled)
	errCanceled  = fmt.Errorf("the nodes have cancelled the try: %w", context.Canceled)
)

// try is one attempt of a task on this worker. One goroutine runs its function, and another reports on it.
type try struct {
	*work.Try
	w       *worker
	service string
	at      cursor
	ctx     context.Context // of the function, without its Timeout
	cancel  context.CancelCauseFunc

	pulse tries.Pulse
	beats atomic.Uint64 // counts calls of Beat, and ends of commands

	commanding chan struct{} // holds a value during a command
	number     uint64        // of the last command
}

var _ taskcall.Try = (*try)(nil)

// start runs a try, and then releases its slot. polled is when its poll was sent.
func (p *poller) start(assigned *work.Try, polled time.Time) {
	t := &try{Try: assigned, w: p.w, service: p.service, commanding: make(chan struct{}, 1)}
	t.at.Store(p.at.Load())
	t.ctx, t.cancel = context.WithCancelCause(p.w.functions)
	running, returned := context.WithCancel(p.w.process)
	outcome := make(chan *work.Report, 1)
	p.w.running.Add(1)
	go t.call(func(r *work.Report) {
		t.cancel(context.Canceled)
		p.w.running.Add(-1)
		p.release()
		outcome <- r
		returned()
	})
	p.w.tries.Go(func() {
		counts := t.keepAlive(running, polled.Add(work.Duration(t.LeaseMS)))
		if last := <-outcome; counts {
			t.deliver(last)
		}
	})
}

// call runs the function, and passes its last report to ended, however it ends.
func (t *try) call(ended func(*work.Report)) {
	ctx := taskcall.WithTry(t.traced(t.ctx), t)
	if t.TimeoutMS > 0 {
		var release context.CancelFunc
		ctx, release = context.WithTimeout(ctx, work.Duration(t.TimeoutMS))
		defer release()
	}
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

// keepAlive reports until ctx ends, and cancels the function when the nodes say so or its lease ends. It returns false as
// soon as the try no longer counts.
func (t *try) keepAlive(ctx context.Context, leaseEnd time.Time) (counts bool) {
	lease := time.AfterFunc(time.Until(leaseEnd), func() {
		t.Logger().Warn("try cancelled: no node has answered for it")
		t.cancel(errLeaseOver)
	})
	defer lease.Stop()
	var beatsHeard uint64
	for pause := t.pauseWithin(leaseEnd); system.Sleep(ctx, pause); {
		report := work.Report{Handle: t.Handle}
		beats := t.beats.Load()
		if beats != beatsHeard || t.HeartbeatMS > 0 && t.pulse.Waiting() {
			report.Beat = new(t.pulse.Progress().Note)
		}
		var ruling work.Ruling
		sent := time.Now()
		if err := t.w.client.post(ctx, &t.at, reportTimeout, t.service, "report", &report, &ruling); err != nil {
			pause = retryPause
			continue
		}
		beatsHeard = beats
		switch ruling.Verdict {
		case work.Run:
			leaseEnd = sent.Add(work.Duration(ruling.LeaseMS))
			lease.Reset(time.Until(leaseEnd))
		case work.Cancel:
			lease.Stop()
			t.cancel(errCanceled)
		case work.Done:
			t.cancel(errCanceled)
			return false
		}
		pause = t.pauseWithin(leaseEnd)
	}
	return true
}

// pauseWithin returns the time until the next report.
func (t *try) pauseWithin(leaseEnd time.Time) time.Duration {
	if t.ctx.Err() != nil {
		return work.ReportEvery
	}
	pause := min(work.ReportEvery, time.Until(leaseEnd)/8)
	if t.HeartbeatMS > 0 {
		pause = min(pause, work.Duration(t.HeartbeatMS)/3)
	}
	return max(pause, shortestPause)
}

// deliver repeats the last report until the outcome is stored.
func (t *try) deliver(last *work.Report) {
	for began := time.Now(); ; {
		var ruling work.Ruling
		err := t.w.client.post(t.w.process, &t.at, outcomeTimeout, t.service, "report", last, &ruling)
		switch {
		case err == nil && ruling.Verdict == work.Done:
			return
		case isRejected(err) && last.Error == nil: // the work is done, and must not be repeated
			why := fmt.Sprintf("the task has run on a worker, but its result was refused: %v", err)
			last = &work.Report{Handle: t.Handle, Error: &work.Failure{Message: why, Permanent: true}}
		case isRejected(err), time.Since(began) > outcomePatience:
			t.Logger().Error("the outcome of a try is lost, so the try fails", "err", err)
			return
		}
		if !system.Sleep(t.w.process, min(retryPause+time.Since(began)/10, work.ReportEvery)) {
			return
		}
	}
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
