package client

import (
	"github.com/ringcore/ringcore/dataplane/wire"
)

// Most of the cost of a small request is its system call, so requests are gathered:
//
//   - a caller writes its own request, together with what others have queued;
//   - a reader holds the client's cork until the callers that it has woken have run, and then
//     writes their next requests;
//   - a request lingers until its node's next answer if a few are in flight to it already.
const (
	gatherFrom  = 4 // requests in flight to a node, from which the next one lingers
	gatherBytes = 64 << 10
	flushMost   = 512 << 10 // more bytes are left to the writer: a reader of short answers may be flushing
	gatherMost  = 128       // answers delivered under one hold of the cork
)

// uncork ends a delivery of answers, and writes what was queued or has lingered for them.
func (l *link) uncork() {
	l.woken.Wait()
	l.client.cork.Release()
	l.Flush()
}

// Flush writes as much as the kernel accepts without blocking. The writer goroutine does the
// rest, or everything if the connection has no non-blocking write.
func (l *link) Flush() {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.err != nil || l.queue.Len() == 0:
	case l.socket == nil || l.writing || l.rest != nil || l.queue.Len() > flushMost:
		l.dueLocked()
	default:
		batch := l.takeLocked()
		l.mu.Unlock()
		l.try(batch)
		l.mu.Lock()
		l.wroteLocked(batch)
	}
}

// takeLocked takes the queue, to write it; wroteLocked must follow. l.mu is held.
func (l *link) takeLocked() *wire.Queue {
	batch := l.queue
	l.queue, l.spare = l.spare, nil
	l.writing, l.kept, l.due = true, false, false
	return batch
}

// wroteLocked ends a write, and leaves any remainder of batch to the writer. l.mu is held.
func (l *link) wroteLocked(batch *wire.Queue) {
	l.writing = false
	switch {
	case l.err != nil:
	case batch.Len() > 0:
		l.rest, l.kept, l.due = batch, true, true
	default:
		batch.Reset(linkKeepBuffer)
		l.spare = batch
	}
	if l.due {
		l.more.Signal()
	}
}

// try writes as much of batch as it can without blocking. An error is left for the writer to find.
func (l *link) try(batch *wire.Queue) {
	if l.socket != nil {
		batch.Skip(l.socket.TryWrite(batch.Pieces()))
	}
}

// dueLocked wakes the writer goroutine. l.mu is held.
func (l *link) dueLocked() {
	l.due, l.kept = true, true
	l.more.Signal()
}

// Wake implements socket.Output.
func (l *link) Wake() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.queue.Len() > 0 {
		l.recent, l.overdue = 0, l.last // the calls in flight are slow: others do not wait for them
		l.dueLocked()
	}
}
