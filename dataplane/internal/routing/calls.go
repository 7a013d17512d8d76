package routing

import (
	"bytes"
	"context"
	"fmt"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/memory"
	"github.com/ringcore/ringcore/metadata/ring"
)

// Do runs an OpCommand or OpQuery of a service at the node that is to coordinate
// it, with flags as in a request's header. A zero deadline means the default one.
// done is called exactly once, from any goroutine, possibly before Do returns; it
// must not block. epoch is that of this node's ring; body is the reply if code is
// OK, else a message for people. call must not change until then.
func (r *Router) Do(op wire.Op, service uint32, call wire.Call, flags wire.Flags, deadline time.Time, done func(code wire.Code, epoch uint64, body []byte)) {
	span := r.startSpan(nil, wire.SpanInside, op, service, &call, "")
	r.do(&operation{r: r, op: op, service: service, call: call, flags: flags, deadline: deadline, to: wire.ReplyFunc(done), span: span})
}

// Command runs a command and waits for its reply; ctx's deadline is the command's.
// Its error wraps a *wire.Error, and that of ctx if it ends first: then the command may have run. The call's
// body must never change.
func (r *Router) Command(ctx context.Context, service string, call wire.Call) ([]byte, error) {
	return r.wait(ctx, &operation{op: wire.OpCommand, service: wire.ServiceID(service), call: call}, wire.Maybe)
}

// Query runs a query and waits for its reply, as Command does.
func (r *Router) Query(ctx context.Context, service string, call wire.Call) ([]byte, error) {
	return r.wait(ctx, &operation{op: wire.OpQuery, service: wire.ServiceID(service), call: call}, wire.Deadline)
}

// wait runs o and waits for its reply, or until ctx ends: then the error's code is late.
func (r *Router) wait(ctx context.Context, o *operation, late wire.Code) ([]byte, error) {
	if err := ctx.Err(); err != nil {
		return nil, notStarted(err)
	}
	o.call.Key = bytes.Clone(o.call.Key) // o, or a reply, may outlive its caller's use of it
	if o.span = r.startSpan(r.traceOf(ctx), wire.SpanInside, o.op, o.service, &o.call, ""); o.span == nil {
		if a := r.readNow(o.op, o.service, &o.call, 0, time.Now(), time.Time{}, true); a.ended {
			return a.reply()
		}
	}
	end, bounded := ctx.Deadline()
	if !bounded {
		var cancel context.CancelFunc
		end = time.Now().Add(r.Timeout)
		ctx, cancel = context.WithDeadline(ctx, end)
		defer cancel()
	}
	answer := make(chan result, 1)
	o.r, o.deadline, o.budget = r, early(end), memory.AccountOf(ctx).Budget()
	o.to = wire.ReplyFunc(func(code wire.Code, epoch uint64, body []byte) { answer <- result{code, epoch, body, true} })
	r.do(o)
	select {
	case a := <-answer:
		return a.reply()
	case <-ctx.Done():
	}
	select {
	case a := <-answer: // prefer a result that arrived at the same time
		return a.reply()
	default:
	}
	return nil, stoppedWaiting(late, ctx.Err())
}

// stoppedWaiting is the error of a caller whose context has ended; it wraps why.
func stoppedWaiting(code wire.Code, why error) error {
	return fmt.Errorf("%w: %w", wire.Errorf(code, "the caller stopped waiting"), why)
}

// result is how an operation ended.
type result struct {
	code  wire.Code
	epoch uint64
	body  []byte
	ended bool // false in the zero value
}

func (a *result) reply() ([]byte, error) {
	if a.code != wire.OK {
		return nil, &wire.Error{Code: a.code, Message: string(a.body), Epoch: a.epoch}
	}
	return a.body, nil
}

// Commands runs several commands of a service concurrently, in no order, and reports each result
// in order, with Command's errors. Their frames to a peer share one write, and they cost neither
// goroutines nor timers of their own. Exact ones with wire.CallBatchable share requests too.
// The calls' bodies must never change.
func (r *Router) Commands(ctx context.Context, service string, calls []wire.Call, each func(i int, reply []byte, err error)) {
	r.inWindows(ctx, wire.OpCommand, service, calls, wire.Maybe, each)
}

// Queries is Commands for queries, with Query's errors.
func (r *Router) Queries(ctx context.Context, service string, calls []wire.Call, each func(i int, reply []byte, err error)) {
	r.inWindows(ctx, wire.OpQuery, service, calls, wire.Deadline, each)
}

// Limits of one batch of calls. A window fits into the queue of a single vnode.
const (
	windowCalls  = 256
	windowBytes  = 4 << 20     // of keys and bodies; the last call may exceed it
	batchTimeout = time.Minute // no window starts later, unless the caller has set a deadline
)

// inWindows runs calls a window at a time, so that a long batch does not overload the cluster.
func (r *Router) inWindows(ctx context.Context, op wire.Op, service string, calls []wire.Call, late wire.Code, each func(i int, reply []byte, err error)) {
	_, bounded := ctx.Deadline()
	began := time.Now()
	for from := 0; from < len(calls); {
		err := ctx.Err()
		if err == nil && !bounded && from > 0 && time.Since(began) > batchTimeout {
			err = context.DeadlineExceeded
		}
		if err != nil {
			for err = notStarted(err); from < len(calls); from++ {
				each(from, nil, err)
			}
			return
		}
		window := firstWindow(calls[from:])
		r.together(ctx, op, service, window, late, func(i int, reply []byte, err error) { each(from+i, reply, err) })
		from += len(window)
	}
}

func firstWindow(calls []wire.Call) []wire.Call {
	n := 0
	for size := 0; n < min(len(calls), windowCalls) && size < windowBytes; n++ {
		size += len(calls[n].Key) + len(calls[n].Body)
	}
	return calls[:n]
}

// notStarted is the error for a call whose context ended before it was sent.
func notStarted(why error) error {
	return fmt.Errorf("%w: %w", wire.Errorf(wire.Deadline, "the caller stopped waiting before the request was sent"), why)
}

// Restore has the vnode of partition p store records of a backup, encoded as an effect's
// are, as new writes, and returns when a majority of its replicas has them durably.
// Its error is a *wire.Error; it may be called again after any. The records are written in the mode of bucket.
func (r *Router) Restore(ctx context.Context, service, bucket string, p ring.Partition, records []byte) error {
	_, err := r.wait(ctx, &operation{
		op: wire.OpCommand, service: wire.ServiceID(service), part: p,
		call: wire.Call{Bucket: bucket, Quorum: wire.QuorumMajority, Primary: 1, Flags: wire.CallRestore | wire.CallBlind | wire.CallStrict, Body: records},
	}, wire.Deadline)
	return err
}
