package routing

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/services/pinned"
	"github.com/ringcore/ringcore/metadata/ring"
)

// Do runs an OpCommand or OpQuery of a service at the node that is to coordinate
// it, with flags as in a request's header. A zero deadline means the default one.
// done is called exactly once, from any goroutine, possibly before Do returns; it
// must not block. epoch is that of this node's ring; body is the reply if code is
// OK, else a message for people. call must not change until then.
func (r *Router) Do(op wire.Op, service uint32, call wire.Call, flags wire.Flags, deadline time.Time, done func(code wire.Code, epoch uint64, body []byte)) {
	work := r.startSpan(nil, wire.SpanInside, op, service, &call, "")
	r.do(&operation{r: r, op: op, service: service, call: call, flags: flags, deadline: deadline, to: wire.ReplyFunc(done), work: work})
}

// Command runs a command and waits for its reply; ctx's deadline is the command's.
// Its error wraps a *wire.Error, and that of ctx if it ends first: then the command may have run. The call's
// body must never change.
func (r *Router) Command(ctx context.Context, service string, call wire.Call) ([]byte, error) {
	return r.single(ctx, wire.OpCommand, service, call, 0)
}

// Query runs a query and waits for its reply, as Command does.
func (r *Router) Query(ctx context.Context, service string, call wire.Call) ([]byte, error) {
	return r.single(ctx, wire.OpQuery, service, call, 0)
}

// single runs a call in a window of its own, unless the local replica answers at once. p matters only to a restore.
func (r *Router) single(ctx context.Context, op wire.Op, service string, call wire.Call, p ring.Partition) ([]byte, error) {
	if err := ctx.Err(); err != nil {
		return nil, notStarted(err)
	}
	id := wire.ServiceID(service)
	work := r.startSpan(r.traceOf(ctx), wire.SpanInside, op, id, &call, "")
	if work.Span == nil && op == wire.OpQuery {
		call.Key = bytes.Clone(call.Key) // the reply may refer to it
		if a, _ := r.readNow(op, id, &call, 0, time.Now(), time.Time{}, 0, true); a.ended {
			return a.reply()
		}
	}
	w := r.newWindow(ctx, op, service, []wire.Call{call})
	w.restored = p
	if mark, ok := ctx.(pinned.Context); ok {
		w.tenure = mark.Tenure
	}
	w.account = nil // the caller accounts for a single reply
	w.run(0, work)
	w.wait(ctx)
	return w.result(ctx, 0)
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
	r.inWindows(ctx, wire.OpCommand, service, calls, each)
}

// Queries is Commands for queries, with Query's errors.
func (r *Router) Queries(ctx context.Context, service string, calls []wire.Call, each func(i int, reply []byte, err error)) {
	r.inWindows(ctx, wire.OpQuery, service, calls, each)
}

// Limits of one batch of calls. A window fits into the queue of a single vnode.
const (
	windowCalls  = 256
	windowBytes  = 4 << 20     // of keys and bodies; the last call may exceed it
	batchTimeout = time.Minute // no window starts later, unless the caller has set a deadline
)

// inWindows runs calls a window at a time, so that a long batch does not overload the cluster.
func (r *Router) inWindows(ctx context.Context, op wire.Op, service string, calls []wire.Call, each func(i int, reply []byte, err error)) {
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
		w := r.newWindow(ctx, op, service, firstWindow(calls[from:]))
		w.startAll()
		w.wait(ctx)
		for i := range w.answers {
			reply, err := w.result(ctx, i)
			each(from+i, reply, err)
		}
		from += len(w.answers)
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
	call := wire.Call{Bucket: bucket, Quorum: wire.QuorumMajority, Primary: 1, Flags: wire.CallRestore | wire.CallBlind | wire.CallStrict, Body: records}
	return r.bulk(ctx, service, call, p)
}

// RestoreMissing is Restore for the records whose keys do not exist.
func (r *Router) RestoreMissing(ctx context.Context, service, bucket string, p ring.Partition, records []byte) error {
	return r.bulk(ctx, service, wire.RestoreMissingCall(bucket, records), p)
}

// Import has the replicas of partition p merge records of an archive, as wire.ImportCall says. Its errors are as Restore's.
func (r *Router) Import(ctx context.Context, service string, p ring.Partition, records []byte) error {
	return r.bulk(ctx, service, wire.ImportCall(records), p)
}

// bulk runs a command that yields to callers. It waits out overload, for up to batchTimeout.
func (r *Router) bulk(ctx context.Context, service string, call wire.Call, p ring.Partition) error {
	began := time.Now()
	for {
		_, err := r.single(ctx, wire.OpCommand, service, call, p)
		coded, ok := errors.AsType[*wire.Error](err)
		if !ok || coded.Code != wire.Overload || time.Since(began) > batchTimeout {
			return err
		}
		if !system.Sleep(ctx, 50*time.Millisecond) {
			return err
		}
	}
}
