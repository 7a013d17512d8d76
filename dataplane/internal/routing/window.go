package routing

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/internal/meter"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/fastpath"
	"github.com/ringcore/ringcore/internal/memory"
	"github.com/ringcore/ringcore/internal/services/slowcall"
	"github.com/ringcore/ringcore/internal/tracing"
	"github.com/ringcore/ringcore/metadata/ring"
)

// corkedCalls is the most calls that begin before their output is flushed.
const corkedCalls = 128

// maxBatchable is the size of key and body up to which a call joins a batch.
const maxBatchable = 4 << 10

// window is calls of one caller that run at once. Each is read from the local replica, joins a
// batch, or has its own operation. One that a batch leaves unanswered gets an operation then.
type window struct {
	r          *Router
	op         wire.Op
	service    uint32
	name       string         // of the service
	began, end time.Time      // of the caller's wait
	deadline   time.Time      // of the calls, a little before end
	restored   ring.Partition // of a call with CallRestore, which has no key
	budget     *memory.Budget // of the operations; may be nil
	parent     *wire.Trace
	tenure     context.Context // of a pinned command; else nil
	account    *memory.Account // is charged for the replies to queries; may be nil
	refused    atomic.Bool     // a reply found no memory: further queries are not begun

	mu      sync.Mutex  // held for a few instructions
	calls   []wire.Call // the caller's memory; nil once it has stopped waiting
	answers []result
	left    int
	done    chan struct{} // closed by the last result; nil until the caller waits
}

func (r *Router) newWindow(ctx context.Context, op wire.Op, service string, calls []wire.Call) *window {
	w := &window{
		r: r, op: op, service: wire.ServiceID(service), name: service, began: time.Now(), end: r.Deadline(ctx), parent: r.traceOf(ctx),
		calls: calls, answers: make([]result, len(calls)), left: len(calls),
	}
	w.deadline = w.r.early(w.end)
	if op == wire.OpQuery {
		w.account = memory.AccountOf(ctx)
		w.budget = w.account.Budget()
	}
	return w
}

// startAll begins the calls, in runs that have the same route.
func (w *window) startAll() {
	for from, to := 0, 0; from < len(w.calls); from = to {
		for to < min(len(w.calls), from+corkedCalls) && sameRoute(&w.calls[from], &w.calls[to]) {
			to++
		}
		w.start(from, to)
	}
}

// result returns the outcome of call i, after wait.
func (w *window) result(ctx context.Context, i int) ([]byte, error) {
	if a := &w.answers[i]; a.ended {
		return a.reply()
	}
	code := wire.Deadline
	if w.op == wire.OpCommand {
		code = wire.Maybe
	}
	stopped := wire.Errorf(code, "the caller stopped waiting")
	why := cmp.Or(ctx.Err(), context.DeadlineExceeded)
	if w.op == wire.OpQuery && errors.Is(why, context.DeadlineExceeded) && w.r.mayBeSlow(w.service) {
		stopped.Message += "; " + slowcall.QueryAdvice
	}
	return nil, fmt.Errorf("%w: %w", stopped, why)
}

func sameRoute(a, b *wire.Call) bool {
	return a.Bucket == b.Bucket && a.Quorum == b.Quorum && a.Primary == b.Primary
}

// start begins the calls from one index up to another, which have the same route.
func (w *window) start(from, to int) {
	several := len(w.calls) > 1
	if several { // a single call shares the next write
		w.r.Cork.Hold()
		defer w.r.Cork.Release()
	}
	var t route
	found := (several || w.op == wire.OpQuery) && w.began.Before(w.deadline) && t.find(w.r, w.op, w.service, &w.calls[from], w.began)
	if found && w.op == wire.OpQuery {
		w.read(&t, from, to)
		return
	}
	batched := make([]batchedCall, 0, corkedCalls)
	for i := from; i < to; i++ {
		if work := w.startSpan(i); work.Span != nil {
			w.run(i, work)
		} else if c := &w.calls[i]; found && t.batchable(c) && !w.r.Off.Has(fastpath.WriteBatches) {
			batched = append(batched, batchedCall{uint16(i), uint16(t.ring.Locate(c.Bucket, c.Key))})
		} else if work.Trace != nil {
			w.run(i, work)
		} else {
			w.runAlone(i)
		}
	}
	w.r.writes.add(&t, w, batched)
}

// batchedCall is a call of a window, and its partition.
type batchedCall struct{ index, partition uint16 }

func (t *route) batchable(c *wire.Call) bool {
	return t.exact && c.Flags&wire.CallBatchable != 0 && len(c.Key)+len(c.Body) <= maxBatchable
}

// startSpan offers call i to the tracer.
func (w *window) startSpan(i int) tracing.Work {
	if w.refused.Load() {
		return tracing.Work{}
	}
	return w.r.startSpan(w.parent, wire.SpanInside, w.op, w.service, &w.calls[i], "")
}

// runAlone starts an operation for call i, which is not traced.
func (w *window) runAlone(i int) {
	if w.refused.Load() {
		w.answer(i, noMemory(), 0, "")
		return
	}
	w.run(i, tracing.Work{})
}

// run starts an operation for call i. A call with a span is run before the caller waits.
func (w *window) run(i int, work tracing.Work) {
	w.mu.Lock()
	if w.calls == nil {
		w.mu.Unlock()
		return
	}
	call := w.calls[i]
	call.Key = bytes.Clone(call.Key) // the operation may outlive the caller's wait
	w.mu.Unlock()
	call.Flags &^= wire.CallBatchable
	o := &operation{
		r: w.r, op: w.op, service: w.service, call: call, deadline: w.deadline, budget: w.budget, part: w.restored, work: work,
		to: wire.ReplyFunc(func(code wire.Code, epoch uint64, body []byte) { w.answer(i, result{code, epoch, body, true}, 0, "") }),
	}
	if w.tenure != nil {
		o.pin(w.tenure)
	}
	w.r.do(o)
}

func noMemory() result {
	return result{code: wire.Overload, body: []byte(memory.Refusal().Message), ended: true}
}

// age is the latency of a call that ends now. It is never 0.
func (w *window) age() time.Duration { return max(time.Since(w.began), 1) }

// answer ends call i. took is its latency for the meter, or 0 if its operation has counted it.
func (w *window) answer(i int, a result, took time.Duration, waitedFor ring.NodeID) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.calls == nil {
		return
	}
	if took > 0 {
		w.r.Meter.Record(w.service, w.name, w.op, &w.calls[i], a.code, a.body, took, meter.Wait{For: waitedFor})
	}
	if w.account.Grow(len(a.body)) != nil {
		a = noMemory()
	}
	if a.code == wire.Overload && w.account != nil && memory.Refused(&wire.Error{Code: a.code, Message: string(a.body)}) {
		w.refused.Store(true)
	}
	w.answers[i] = a
	w.left--
	if w.left == 0 && w.done != nil {
		close(w.done)
	}
}

// wait returns when all results are in, at w.end, or when ctx ends. The answers do not change after that.
func (w *window) wait(ctx context.Context) {
	w.mu.Lock()
	if w.left > 0 {
		w.done = make(chan struct{})
		w.mu.Unlock()
		late := time.NewTimer(time.Until(w.end))
		select {
		case <-w.done:
		case <-late.C:
		case <-ctx.Done():
		}
		late.Stop()
		w.mu.Lock()
	}
	w.calls = nil
	w.mu.Unlock()
}
