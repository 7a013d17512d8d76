package client

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/fastpath"
	"github.com/ringcore/ringcore/internal/kv/kvcall"
)

// Bounds of a batch.
const (
	batchInFlight   = 256      // keys under way at once: enough to keep every node busy, and few enough to leave room for others
	batchBytes      = 4 << 20  // request bytes in flight from which no further key is sent
	batchKeepBody   = 64 << 10 // a longer buffer is not kept
	batchTimeout    = time.Minute
	batchFirstItems = 16
)

// batch pipelines many requests of one caller without a goroutine each. The caller's goroutine
// sends the first tries, in one write per node, and handles replies as they arrive. A request
// that cannot be sent at once, or whose first try fails, continues as a single request on its
// own goroutine. It still counts as in flight.
//
// The caller's goroutine owns everything except the items that continue on their own.
type batch struct {
	batchJob

	items   []*item // all that there are, at most batchInFlight
	idle    []*item // items not in use
	links   []*link // the links that have something to write
	scratch []byte
	answers chan answer // replies to first tries; see call.done
	carried chan *item  // items finished on their own goroutines; buffered for all
	workers sync.WaitGroup
	bytes   int // under way
}

// batchJob is what one caller asks of a batch. The rest of the batch is reused.
type batchJob struct {
	client  *Client
	ctx     context.Context
	timeout time.Duration // of each request, from when it is sent

	// ask fills in it.request for request number it.i. An error fails that request.
	ask func(it *item) error
	// end receives the result of a request, and may keep reply.
	end func(it *item, reply []byte, err error)
}

// item is a request of a batch.
type item struct {
	i       int // the request's number in the batch
	request request
	body    []byte // reused buffer for request.call.Body
	size    int    // bytes of key and body

	// The first try; link is nil when it has been answered.
	route route
	try   try
	left  time.Duration
	link  *link
	call  call

	reply []byte // owned by the item's goroutine until it sends to carried
	err   error
}

func newBatch() *batch {
	return &batch{answers: make(chan answer, 2*batchInFlight), carried: make(chan *item, batchInFlight)}
}

// batch runs n requests and returns when all have ended. The whole takes as long as ctx allows,
// a minute if it has no deadline; ask and end are called serially, ask in request order and end
// in completion order.
func (c *Client) batch(ctx context.Context, n int, timeout time.Duration, ask func(*item) error, end func(*item, []byte, error)) {
	ctx, cancel := kvcall.Bound(ctx, 0, batchTimeout)
	defer cancel()
	ctx, span := c.startSpan(ctx, "batch", "")
	defer func() { endSpan(span, ctx.Err()) }() // each request has its own outcome, in the span of its node
	b := c.batches.Get().(*batch)
	b.batchJob = batchJob{client: c, ctx: ctx, timeout: timeout, ask: ask, end: end}
	b.run(n)
	b.workers.Wait()
	b.batchJob = batchJob{} // the pool must not keep the caller's memory alive
	c.batches.Put(b)
}

func (b *batch) run(n int) {
	over := b.ctx.Done()
	for next := 0; next < n || len(b.idle) < len(b.items); {
		for next < n && b.room() {
			if b.ctx.Err() != nil || b.client.ctx.Err() != nil {
				b.skip(next, n)
				next = n
				break
			}
			b.begin(next)
			next++
		}
		b.flush()
		if len(b.idle) == len(b.items) {
			continue // none has been sent
		}
		select {
		case a := <-b.answers:
			b.take(&a)
		case it := <-b.carried:
			b.finish(it, it.reply, it.err)
		case <-over:
			over = nil
			b.abandonAll()
		}
		b.takeArrived()
	}
}

// takeArrived handles the results that have already arrived.
func (b *batch) takeArrived() {
	for {
		select {
		case a := <-b.answers:
			b.take(&a)
		case it := <-b.carried:
			b.finish(it, it.reply, it.err)
		default:
			return
		}
	}
}

// room reports whether another request may be begun.
func (b *batch) room() bool {
	if len(b.idle) == 0 && len(b.items) < batchInFlight {
		more := make([]item, min(max(len(b.items), batchFirstItems), batchInFlight-len(b.items)))
		for i := range more {
			b.items = append(b.items, &more[i])
			b.idle = append(b.idle, &more[i])
		}
	}
	return len(b.idle) == len(b.items) || len(b.idle) > 0 && b.bytes < batchBytes
}

// begin sends request i, or starts a goroutine for it.
func (b *batch) begin(i int) {
	it := b.idle[len(b.idle)-1]
	b.idle = b.idle[:len(b.idle)-1]
	it.i = i
	it.size = 0
	it.route = route{}
	if err := b.ask(it); err != nil {
		b.finish(it, nil, err)
		return
	}
	now := time.Now()
	it.request.deadline = b.client.deadline(b.ctx, now, b.timeout)
	b.client.view.Load().identify(&it.request)
	it.size = len(it.request.call.Key) + len(it.request.call.Body)
	b.bytes += it.size
	if b.client.off.Has(fastpath.ClientBatches) || !b.send(it, now) {
		b.carry(it, nil)
	}
}

// send makes the first try if that is possible without waiting; flush must follow.
func (b *batch) send(it *item, now time.Time) bool {
	c := b.client
	r := &it.request
	v := c.view.Load()
	partition := v.ring.Locate(r.call.Bucket, r.call.Key)
	p := c.first(v, partition, r)
	if p == nil {
		return false
	}
	l := p.line(c.long(r)).link.Load()
	if l == nil || l.mayWait(r) {
		return false
	}
	select {
	case l.slots <- struct{}{}:
	default:
		return false
	}
	it.try = try{v, partition, p, now}
	it.left = c.attemptTimeout(v, r, now)
	h := c.header(b.ctx, v, l, partition, r, it.left)
	b.scratch = wire.AppendCall(b.scratch[:0], &r.call)
	it.call = call{done: b.answers, item: it, body: b.scratch, last: r.deadline.Sub(c.born)}
	it.call.schedule(now.Sub(c.born), it.left, c.hedged(v, r))
	err := l.send(&h, &it.call)
	if it.call.body == nil {
		b.scratch = nil // the link shares it
	}
	it.call.body = nil
	if err != nil {
		<-l.slots
		return false
	}
	it.link = l
	if !slices.Contains(b.links, l) {
		b.links = append(b.links, l)
	}
	return true
}

// flush writes what was sent.
func (b *batch) flush() {
	for i, l := range b.links {
		l.out.Flush()
		b.links[i] = nil
	}
	b.links = b.links[:0]
	if cap(b.scratch) > batchKeepBody {
		b.scratch = nil
	}
}

// take handles the reply to a first try.
func (b *batch) take(a *answer) {
	it := a.item
	if errors.Is(a.err, errSlow) {
		it.link.hedge(b.ctx, it.call.id, it.request, &it.route, it.try)
		return
	}
	<-it.link.slots
	it.link = nil
	b.client.note(b.ctx, it.try.peer, a, it.left)
	b.client.noteReplySize(&it.request, a)
	if a.err == nil && a.code == wire.OK {
		b.finish(it, a.body, nil)
		return
	}
	b.carry(it, a)
}

// carry finishes the item on its own goroutine. a is the result of its first try, or nil.
func (b *batch) carry(it *item, a *answer) {
	var first answer
	if a != nil {
		first = *a
	}
	c := b.client
	ctx := b.ctx
	tried := a != nil
	b.workers.Go(func() {
		r := &it.request
		to := &it.route
		done := false
		var err error
		if tried {
			done, err = c.judge(ctx, r, to, &it.try, &first)
		}
		it.reply = first.body
		it.err = err
		if !done {
			it.reply, it.err = c.carry(ctx, r, to, time.Now())
		}
		b.carried <- it
	})
}

// finish ends it, and makes room for another one.
func (b *batch) finish(it *item, reply []byte, err error) {
	b.end(it, reply, err)
	b.bytes -= it.size
	it.request = request{}
	it.try = try{}
	it.reply = nil
	it.err = nil
	it.body = it.body[:0]
	if cap(it.body) > batchKeepBody {
		it.body = nil
	}
	b.idle = append(b.idle, it)
}

// abandonAll fails all first tries, because ctx has ended.
func (b *batch) abandonAll() {
	for _, it := range b.items {
		if it.link != nil {
			it.link.abandon(b.ctx, it.call.id)
		}
	}
}

// skip ends requests that were not begun, and will not be.
func (b *batch) skip(from, to int) {
	r := request{op: wire.OpQuery}
	err := b.client.finalError(b.ctx, &r, &route{last: errUnsent})
	for i := from; i < to; i++ {
		b.end(&item{i: i}, nil, err)
	}
}
