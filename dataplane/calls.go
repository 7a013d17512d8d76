package dataplane

import (
	"context"
	"fmt"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
)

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
	return fmt.Errorf("%w: %w", wire.Errorf(wire.Deadline, "the caller stopped waiting before anybody was asked"), why)
}
