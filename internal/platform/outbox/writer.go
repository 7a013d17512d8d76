package outbox

import (
	"runtime"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// WriteTimeout is how long one write may block. After that the other side has stopped reading.
const WriteTimeout = 30 * time.Second

const (
	maxFlush     = 512 << 10            // queued bytes that Flush writes itself
	keepBuffer   = 1 << 20              // a larger write buffer is freed after use
	writePiece   = 128 << 10            // bytes per blocking write
	writeBlocked = 5 * time.Millisecond // a slower write was blocked until the other side read
)

// Flush writes as much as the kernel accepts without blocking. It leaves the rest, or all of a long queue, to Run,
// because its caller has other connections to flush.
func (o *Outbox) Flush() {
	if batch := o.takeForFlush(); batch != nil {
		batch.Skip(o.socket.TryWrite(batch.Pieces())) // an error is left for Run to find
		o.endWrite()
	}
}

func (o *Outbox) takeForFlush() *wire.Queue {
	o.mu.Lock()
	defer o.mu.Unlock()
	switch {
	case o.closed, o.queue.Len() == 0:
		if o.next == byCork {
			o.next = nobody
		}
	case o.socket == nil, o.writing, o.batch.Len() > 0, o.queue.Len() > maxFlush:
		o.wakeWriter()
	default:
		return o.beginWrite()
	}
	return nil
}

// Wake leaves the queue to Run. The cork's timer calls it.
func (o *Outbox) Wake() {
	o.mu.Lock()
	queued := o.queue.Len() > 0
	if queued {
		o.wakeWriter()
	}
	o.mu.Unlock()
	if queued && o.cfg.Overdue != nil {
		o.cfg.Overdue()
	}
}

// wakeWriter has Run do the next write. mu is held.
func (o *Outbox) wakeWriter() {
	o.next = byRun
	o.more.Signal()
}

// Run writes until Close, which is no error, or until a write fails, which closes the Outbox.
func (o *Outbox) Run() error {
	defer o.Close()
	for o.awaitDue() {
		batch := o.takeForRun()
		if batch == nil {
			continue
		}
		err := o.write(batch)
		o.endWrite()
		if err != nil {
			return err
		}
	}
	return nil
}

// awaitDue blocks until Run is due to write; false after Close.
func (o *Outbox) awaitDue() bool {
	o.mu.Lock()
	slept := false
	for !o.closed && (o.next != byRun || o.writing) {
		o.more.Wait()
		slept = true
	}
	open := !o.closed
	o.mu.Unlock()
	if slept {
		runtime.Gosched() // other senders that are ready share the write
	}
	return open
}

func (o *Outbox) takeForRun() *wire.Queue {
	o.mu.Lock()
	defer o.mu.Unlock()
	switch {
	case o.closed, o.next != byRun, o.writing: // a Flush came first
	case o.batch.Len() > 0: // the rest of an earlier write
		o.writing = true
		if o.queue.Len() == 0 {
			o.next = nobody
		}
		return o.batch
	case o.queue.Len() == 0:
		o.next = nobody
	default:
		return o.beginWrite()
	}
	return nil
}

// beginWrite swaps the queue for the empty batch, and returns it; endWrite must follow. mu is held.
func (o *Outbox) beginWrite() *wire.Queue {
	o.queue, o.batch = o.batch, o.queue
	o.batchHeld = o.queueHeld
	o.queueHeld = 0
	o.writing = true
	o.next = nobody
	o.writes.Add(1)
	o.full.Store(false)
	o.room.Broadcast()
	return o.batch
}

// endWrite leaves any remainder of the batch to Run.
func (o *Outbox) endWrite() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.writing = false
	if o.closed || o.batch.Len() == 0 {
		o.releaseBatch()
	}
	if o.next == byRun || o.batch.Len() > 0 {
		o.wakeWriter()
	}
}

// releaseBatch empties the batch and returns its memory to the budget. mu is held.
func (o *Outbox) releaseBatch() {
	o.batch.Reset(keepBuffer)
	o.cfg.Budget.Give(o.batchHeld)
	o.batchHeld = 0
}

// write writes all of batch. What would block is written in pieces, to notice progress.
func (o *Outbox) write(batch *wire.Queue) error {
	if o.socket != nil {
		batch.Skip(o.socket.TryWrite(batch.Pieces()))
		if batch.Len() == 0 {
			return nil
		}
	}
	for batch.Len() > 0 {
		piece := batch.Pieces()[0]
		piece = piece[:min(len(piece), writePiece)]
		begun := time.Now()
		if err := o.conn.SetWriteDeadline(begun.Add(WriteTimeout)); err != nil {
			return err
		}
		if _, err := o.conn.Write(piece); err != nil {
			return err
		}
		batch.Skip(len(piece))
		if o.cfg.Progress != nil && batch.Len() > 0 && time.Since(begun) > writeBlocked {
			o.cfg.Progress.Store(true)
		}
	}
	return o.conn.SetWriteDeadline(time.Time{}) // it would also apply to TryWrite
}
