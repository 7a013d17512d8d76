package routing

import (
	"sync"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
)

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
		x.enqueue(writeQueueID{t.call.Bucket, t.service, ring.Partition(c.partition), t.call.Quorum, t.call.Primary}, w, int(c.index))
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
	b, c := q.open, &w.calls[i]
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
	b.op = operation{r: w.r, op: wire.OpCommand, service: w.service, deadline: w.deadline, to: b, call: wire.Call{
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
		b.due, x.due = true, append(x.due, b)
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
	due, x.due = x.due, nil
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
	x, q := &b.op.r.writes, b.queue
	x.mu.Lock()
	idle := len(x.due) == 0
	x.schedule(q)
	if q.underWay--; q.underWay == 0 {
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
	now, rest := time.Now(), all.body
	for _, c := range b.commands {
		a, ok := wire.BatchedReply{Code: all.code, Body: all.body}, true
		if all.code == wire.OK {
			rest, ok = a.Cut(rest)
		}
		if !ok {
			a = wire.BatchedReply{Code: wire.Maybe, Body: message("the leader's reply is malformed")}
		}
		c.w.answer(c.index, result{a.Code, all.epoch, a.Body, true}, max(now.Sub(c.w.began), 1))
	}
}
