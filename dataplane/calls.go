package dataplane

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/memory"
)

// Commands runs several commands of a service concurrently, in no order, and reports each result
// in order, with Command's errors. Their frames to a peer share one write, and they cost neither
// goroutines nor timers of their own. The calls' bodies must never change.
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

// together runs calls at once. Those that have no answer when ctx ends get an error of code late.
func (r *Router) together(ctx context.Context, op wire.Op, service string, calls []wire.Call, late wire.Code, each func(i int, reply []byte, err error)) {
	end, ok := ctx.Deadline()
	if !ok {
		end = time.Now().Add(r.timeout)
	}
	id, deadline, parent, keys := wire.ServiceID(service), early(end), r.traceOf(ctx), cloneKeys(calls)
	c := &pendingCalls{left: len(calls), answers: make([]result, len(calls))}
	if op == wire.OpQuery {
		c.account = memory.AccountOf(ctx)
	}
	several := len(calls) > 1 // a single call does not hold the cork: it shares the next write
	began := time.Now()
	for i := range calls {
		if several && i%batchFrames == 0 {
			r.cork.Hold()
		}
		call := calls[i]
		call.Key, keys = keys[:len(call.Key):len(call.Key)], keys[len(call.Key):]
		if c.refused.Load() {
			c.answered(i, noMemory())
		} else if a, ended, ok := r.readNow(op, id, &call, 0, began, deadline, true); ok {
			c.answered(i, a)
			began = ended
		} else {
			r.do(&operation{
				r: r, op: op, service: id, call: call, deadline: deadline, budget: c.account.Budget(),
				to: wire.ReplyFunc(func(code wire.Code, epoch uint64, body []byte) { c.answered(i, result{code, epoch, body, true}) }),
			}, parent)
			began = time.Now()
		}
		if several && (i%batchFrames == batchFrames-1 || i == len(calls)-1) {
			r.cork.Release()
		}
	}
	answers, why := c.wait(ctx, end), ctx.Err()
	if why == nil {
		why = context.DeadlineExceeded
	}
	for i, a := range answers {
		if !a.there {
			each(i, nil, stoppedWaiting(late, why))
			continue
		}
		reply, err := a.reply()
		each(i, reply, err)
	}
}

// cloneKeys copies the calls' keys into one buffer. An operation may outlive its caller, which may then
// reuse its memory.
func cloneKeys(calls []wire.Call) []byte {
	size := 0
	for i := range calls {
		size += len(calls[i].Key)
	}
	keys := make([]byte, 0, size)
	for i := range calls {
		keys = append(keys, calls[i].Key...)
	}
	return keys
}

// notStarted is the error for a call whose context ended before it was sent.
func notStarted(why error) error {
	return fmt.Errorf("%w: %w", wire.Errorf(wire.Deadline, "the caller stopped waiting before anybody was asked"), why)
}

// pendingCalls collects the results of concurrent calls.
type pendingCalls struct {
	account *memory.Account // is charged for the replies to queries; may be nil
	refused atomic.Bool     // a reply found no memory: further queries are not begun

	mu      sync.Mutex // held for a few instructions
	left    int
	answers []result
	over    bool          // the caller has stopped waiting
	done    chan struct{} // closed by the last result; nil until the caller waits
}

func noMemory() result {
	return result{code: wire.Overload, body: []byte(memory.Refusal().Message), there: true}
}

func (c *pendingCalls) answered(i int, a result) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.over {
		return
	}
	if c.account.Grow(len(a.body)) != nil {
		a = noMemory()
	}
	if a.code == wire.Overload && c.account != nil && string(a.body) == memory.Refusal().Message {
		c.refused.Store(true)
	}
	c.answers[i] = a
	if c.left--; c.left == 0 && c.done != nil {
		close(c.done)
	}
}

// wait returns when all results are in, at end, or when ctx ends.
func (c *pendingCalls) wait(ctx context.Context, end time.Time) []result {
	c.mu.Lock()
	if c.left == 0 {
		defer c.mu.Unlock()
		return c.answers
	}
	c.done = make(chan struct{})
	c.mu.Unlock()
	if d := time.Until(end); d > 0 {
		late := time.NewTimer(d)
		defer late.Stop()
		select {
		case <-c.done:
		case <-late.C:
		case <-ctx.Done():
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.over = true
	return c.answers
}
