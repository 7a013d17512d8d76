package routing

import (
	"net"
	"slices"
	"sync"
	"time"

	"github.com/ringcore/ringcore/dataplane/internal/cluster"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/fastpath"
	"github.com/ringcore/ringcore/internal/leaders"
	"github.com/ringcore/ringcore/metadata/ring"
)

// maxBatchReply is the size from which a leader leaves the other queries of a batch unanswered.
const maxBatchReply = 256 << 10

// readBatch is the queries of a window that go to one leader in one request. The leader answers
// those that need no waiting.
type readBatch struct {
	w       *window
	node    ring.NodeID
	queries []batchedCall
	few     [12]batchedCall // backs queries
}

// read begins the queries from one index up to another.
func (w *window) read(t *route, from, to int) {
	batches := make([]*readBatch, 0, 8)
	for i := from; i < to; i++ {
		c := &w.calls[i]
		p := t.ring.Locate(c.Bucket, c.Key)
		if work := w.startSpan(i); work.Span != nil {
			w.run(i, work)
		} else if w.refused.Load() {
			w.runAlone(i)
		} else if node := t.remoteLeader(p, c); node != "" {
			batches = w.addQuery(batches, node, batchedCall{uint16(i), uint16(p)})
		} else if w.r.Off.Has(fastpath.ReadNow) {
			w.runAlone(i)
		} else if a := t.read(p, w.queryKey(c), c.Body, true); a.ended {
			w.answer(i, a, w.age(), "")
		} else {
			w.runAlone(i)
		}
	}
	for _, b := range batches {
		b.send(t)
	}
}

// queryKey copies a key that the reply might refer to, since the caller may reuse its memory.
func (*window) queryKey(c *wire.Call) []byte {
	if c.Flags&wire.CallBatchable != 0 {
		return c.Key
	}
	return slices.Clone(c.Key)
}

// remoteLeader returns the node to which query c of partition p can go in a batch, or "".
func (t *route) remoteLeader(p ring.Partition, c *wire.Call) ring.NodeID {
	if !t.batchable(c) || t.r.Off.Has(fastpath.ReadBatches) {
		return ""
	}
	slots := t.ring.Replicas(p, t.info.N)
	switch {
	case len(slots) > 0 && cluster.SlotIndex(slots, t.r.Self) < 0:
		preferred := leaders.Of(t.r.Local).Slots(p, slots)
		if len(slots) > 1 && t.r.Avoided(slots[preferred[0]].Node) {
			return slots[preferred[1]].Node
		}
		return slots[preferred[0]].Node // it normally leads
	case t.call.Stale() || t.r.Follows == nil:
		return ""
	}
	return t.r.Follows(t.service, p)
}

func (w *window) addQuery(batches []*readBatch, node ring.NodeID, q batchedCall) []*readBatch {
	for _, b := range batches {
		if b.node == node {
			b.queries = append(b.queries, q)
			return batches
		}
	}
	b := &readBatch{w: w, node: node}
	b.queries = append(b.few[:0], q)
	return append(batches, b)
}

func (b *readBatch) send(t *route) {
	w := b.w
	if !w.r.Up(b.node) || w.r.Avoided(b.node) {
		b.answered(wire.Frame{}, net.ErrClosed)
		return
	}
	h := wire.Header{Kind: wire.KindRequest, Op: wire.OpQuery, Service: w.service, Epoch: uint64(t.ring.Epoch)}
	until := w.began.Add(w.deadline.Sub(w.began) / 2) // leaves time to ask others
	w.r.Peers.Send(b.node, h, b.encode(t.call), until, b.answered)
}

// encode returns the request's body. A single query goes as itself, so that it may wait at the leader.
func (b *readBatch) encode(head wire.Call) []byte {
	first := &b.w.calls[b.queries[0].index]
	if len(b.queries) == 1 {
		head.Key = first.Key
		head.Body = first.Body
		head.Flags = 0
		return wire.AppendCall(make([]byte, 0, head.Size()), &head)
	}
	head.Key = nil
	head.Body = nil
	head.Flags = wire.CallBatch
	body := wire.AppendCall(make([]byte, 0, head.Size()+len(b.queries)*(4+len(first.Key)+len(first.Body))), &head)
	for _, q := range b.queries {
		c := &b.w.calls[q.index]
		body = (&wire.BatchedCall{Partition: q.partition, Key: c.Key, Body: c.Body}).Append(body)
	}
	return body
}

func (b *readBatch) answered(f wire.Frame, err error) {
	took := b.w.age()
	rest := f.Body
	ok := err == nil && f.Code == wire.OK
	for _, q := range b.queries {
		a := wire.BatchedReply{Body: f.Body}
		if ok && len(b.queries) > 1 {
			rest, ok = a.Cut(rest)
		}
		if ok && a.Code == wire.OK {
			b.w.answer(int(q.index), result{wire.OK, f.Epoch, a.Body, true}, took, b.node)
		} else {
			b.w.runAlone(int(q.index))
		}
	}
}

// serveReadBatch answers another node's readBatch.
func (r *Router) serveReadBatch(service uint32, batch *wire.Call, to wire.Replier) {
	var t route
	if !t.find(r, wire.OpQuery, service, batch, time.Now()) {
		to.Reply(wire.Unavailable, r.Epoch(), message("this node takes no batches at the moment"))
		return
	}
	replies := make([]wire.BatchedReply, 0, 16)
	size := 0
	for rest := batch.Body; len(rest) > 0 && size < maxBatchReply; {
		var c wire.BatchedCall
		var ok bool
		if rest, ok = c.Cut(rest); !ok || int(c.Partition) >= t.ring.Q() {
			r.refuse(to, wire.ErrBody)
			return
		}
		a := t.read(ring.Partition(c.Partition), c.Key, c.Body, false)
		if !a.ended {
			a.code = wire.Unavailable
		}
		replies = append(replies, wire.BatchedReply{Code: a.code, Body: a.body})
		size += 5 + len(a.body)
	}
	body := make([]byte, 0, size)
	for i := range replies {
		body = replies[i].Append(body)
	}
	to.Reply(wire.OK, uint64(t.ring.Epoch), body)
}

// A batch of commands is sent at once when it reaches one of these limits.
const (
	writeBatchCalls = 64 // a leader keeps only short replies for retries
	writeBatchBytes = 24 << 10
	deadlineSpread  = 100 * time.Millisecond // between its calls, of which the earliest counts
)

// writeBatcher is group commit for exact commands. While a batch for a partition is under way, the
// commands of all windows collect in the next. A batch is one operation and one log entry.
type writeBatcher struct {
	mu     sync.Mutex // held for a few instructions
	queues map[writeQueueID]*writeQueue
	due    []*writeBatch // a goroutine is about to send them
}

type writeQueueID struct {
	bucket          string
	service         uint32
	partition       ring.Partition
	partitions      int
	quorum, primary wire.Quorum
}

// writeQueue exists while it has batches.
type writeQueue struct {
	id       writeQueueID
	underWay int         // batches that are due or sent
	open     *writeBatch // takes commands until it is sent; may be nil
}

type writeBatch struct {
	op       operation
	queue    *writeQueue
	commands []batchedCommand
	due      bool
}

type batchedCommand struct {
	w     *window
	index int
}

// add puts calls of w into batches.
func (x *writeBatcher) add(t *route, w *window, calls []batchedCall) {
	x.mu.Lock()
	idle := len(x.due) == 0
	for _, c := range calls {
		x.enqueue(writeQueueID{t.call.Bucket, t.service, ring.Partition(c.partition), t.ring.Q(), t.call.Quorum, t.call.Primary}, w, int(c.index))
	}
	start := idle && len(x.due) > 0
	x.mu.Unlock()
	if start {
		x.startSender(w.r)
	}
}

// enqueue adds call i of w to a queue. mu is held.
func (x *writeBatcher) enqueue(id writeQueueID, w *window, i int) {
	q := x.queues[id]
	if q == nil {
		q = &writeQueue{id: id}
		x.queues[id] = q
	}
	if q.open == nil || !q.open.takes(w) {
		x.schedule(q)
		q.open = newWriteBatch(q, w)
	}
	b := q.open
	c := &w.calls[i]
	b.op.call.Body = (&wire.BatchedCall{Partition: uint16(id.partition), Key: c.Key, Body: c.Body}).Append(b.op.call.Body)
	b.commands = append(b.commands, batchedCommand{w, i})
	if w.deadline.Before(b.op.deadline) {
		b.op.deadline = w.deadline
	}
	if q.underWay == 0 {
		x.schedule(q)
	}
}

func newWriteBatch(q *writeQueue, w *window) *writeBatch {
	b := &writeBatch{queue: q, commands: make([]batchedCommand, 0, 8)}
	b.op = operation{r: w.r, op: wire.OpCommand, service: w.service, partitions: int32(q.id.partitions), deadline: w.deadline, to: b, call: wire.Call{
		Bucket: q.id.bucket, Quorum: q.id.quorum, Primary: q.id.primary, Flags: wire.CallBatch, Body: make([]byte, 0, 256),
	}}
	return b
}

func (b *writeBatch) takes(w *window) bool {
	return len(b.commands) < writeBatchCalls && len(b.op.call.Body) < writeBatchBytes &&
		w.deadline.Sub(b.commands[0].w.deadline).Abs() < deadlineSpread
}

// schedule makes q's open batch due. mu is held.
func (x *writeBatcher) schedule(q *writeQueue) {
	if b := q.open; b != nil && !b.due {
		b.due = true
		x.due = append(x.due, b)
		q.underWay++
	}
}

// startSender sends the due batches; whoever makes the first one due calls it. The sender has its own goroutine
// because a reply may come from the writer of the commit log.
func (x *writeBatcher) startSender(r *Router) {
	if !r.goroutines.Go(func() { x.send(r) }) {
		for _, b := range x.takeDue() {
			b.Reply(wire.ShuttingDown, 0, message("the node shuts down"))
		}
	}
}

func (x *writeBatcher) takeDue() (due []*writeBatch) {
	x.mu.Lock()
	defer x.mu.Unlock()
	due = x.due
	x.due = nil
	for _, b := range due {
		if b.queue.open == b {
			b.queue.open = nil
		}
	}
	return due
}

func (x *writeBatcher) send(r *Router) {
	r.Cork.Hold()
	defer r.Cork.Release()
	for _, b := range x.takeDue() {
		var first wire.BatchedCall
		first.Cut(b.op.call.Body)
		b.op.call.Key = first.Key // locates the partition
		r.do(&b.op)
	}
}

// Reply ends the batch, and lets the next one go.
func (b *writeBatch) Reply(code wire.Code, epoch uint64, body []byte) {
	x := &b.op.r.writes
	q := b.queue
	x.mu.Lock()
	idle := len(x.due) == 0
	x.schedule(q)
	q.underWay--
	if q.underWay == 0 {
		delete(x.queues, q.id)
	}
	start := idle && len(x.due) > 0
	x.mu.Unlock()
	if start {
		x.startSender(b.op.r)
	}

	switch {
	case code == wire.BadRequest && b.op.ran: // this node has left the cluster since the first try
		code = wire.Maybe
	case code != wire.Refused && code != wire.BadRequest:
	case b.op.r.goroutines.Go(b.split):
		return
	default:
		code, body = wire.ShuttingDown, message("the node shuts down")
	}
	b.answer(result{code, epoch, body, true})
}

// split runs the commands of a batch that has written nothing one by one, so that a locked key or an
// invalid command affects no other.
func (b *writeBatch) split() {
	for _, c := range b.commands {
		c.w.runAlone(c.index)
	}
}

// answer gives each command its part of the batch's result.
func (b *writeBatch) answer(all result) {
	now := time.Now()
	rest := all.body
	for _, c := range b.commands {
		a := wire.BatchedReply{Code: all.code, Body: all.body}
		ok := true
		if all.code == wire.OK {
			rest, ok = a.Cut(rest)
		}
		if !ok {
			a = wire.BatchedReply{Code: wire.Maybe, Body: message("the leader's reply is malformed")}
		}
		c.w.answer(c.index, result{a.Code, all.epoch, a.Body, true}, max(now.Sub(c.w.began), 1), b.op.waitedFor)
	}
}
