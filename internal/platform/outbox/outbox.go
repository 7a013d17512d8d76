package outbox

import (
	"bytes"
	"cmp"
	"errors"
	"math"
	"net"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ringcore/ringcore/dataplane/socket"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/fastpath"
	"github.com/ringcore/ringcore/internal/memory"
)

// Why a frame was not queued.
var (
	ErrFull   = errors.New("the connection's write queue is full")
	ErrClosed = errors.New("the connection is closed")
)

const (
	maxLinger   = 64 << 10  // queued bytes from which frames no longer linger
	maxChunks   = 256 << 10 // queued bytes at which Wait blocks
	shortBody   = 4 << 10   // the longest body that Force never refuses
	forceFactor = 4         // times the limit: queued bytes at which Force refuses longer ones
)

// Config configures an Outbox. Only Cork is required.
type Config struct {
	Cork   *socket.Cork
	Caps   []string // from the other side's hello
	Off    fastpath.Off
	Limit  int            // queued bytes at which the queue is full; one frame may exceed it. No limit if 0
	Budget *memory.Budget // is charged by Force
	// Progress is set when a blocked write continues, which shows that the remote kernel is receiving. On a slow
	// link that may be the only sign of life during a long frame.
	Progress *atomic.Bool
	// Overdue is called, with no lock held, when frames have waited for the cork's timer. It must not block.
	Overdue func()
}

// Outbox is the write queue of one connection. Any goroutine may queue frames. A body must not be changed
// afterwards, unless the method says otherwise; see [wire.Queue].
type Outbox struct {
	cfg    Config
	conn   net.Conn
	socket socket.TryWriter // conn, if it supports non-blocking writes; else nil
	writes atomic.Uint64    // incremented under mu
	full   atomic.Bool      // written under mu

	mu        sync.Mutex  // held to queue a frame, never while writing
	more      sync.Cond   // Run is due to write, or the outbox is closed
	room      sync.Cond   // the queue was taken, or closed
	queue     *wire.Queue // takes new frames
	batch     *wire.Queue // the previous queue, until it is written
	queueHeld int         // bytes charged to the budget for queue
	batchHeld int         // bytes charged to the budget for batch
	writing   bool        // a goroutine is writing batch
	next      nextWriter
	closed    bool
}

// nextWriter says who has undertaken to write the queue.
type nextWriter uint8

const (
	nobody nextWriter = iota // the next frame that does not linger arranges a write
	byCork                   // the cork calls Flush when it is released
	byRun                    // Run has been woken
)

// New returns the Outbox of c. Its owner must call Run, and Close.
func New(c net.Conn, cfg Config) *Outbox {
	cfg.Limit = cmp.Or(cfg.Limit, math.MaxInt/forceFactor)
	q := wire.Queue{Batches: slices.Contains(cfg.Caps, wire.CapBatch) && !cfg.Off.Has(fastpath.FrameBatches), Copies: cfg.Off.Has(fastpath.SharedBodies)}
	o := &Outbox{cfg: cfg, conn: c, queue: new(q), batch: new(q)}
	o.more.L = &o.mu
	o.room.L = &o.mu
	if !cfg.Off.Has(fastpath.InlineWrites) {
		o.socket, _ = c.(socket.TryWriter)
	}
	return o
}

// Full reports whether the other side is too slow to read.
func (o *Outbox) Full() bool { return o.full.Load() }

// Writes counts the writes that have begun. If it has not changed since before a frame was queued, no byte of that
// frame has left.
func (o *Outbox) Writes() uint64 { return o.writes.Load() }

// Push queues a frame for a caller who does its own writes: it must call Flush if flush is set. It may reuse body
// unless shared is set.
func (o *Outbox) Push(h *wire.Header, body []byte, linger bool) (flush, shared bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.push(h, body, linger)
}

// push is the one place where the queue grows. mu is held.
func (o *Outbox) push(h *wire.Header, body []byte, linger bool) (flush, shared bool) {
	before := o.queue.Len()
	shared = o.queue.Share(h, body)
	if o.queue.Len() >= o.cfg.Limit {
		o.full.Store(true)
	}
	switch {
	case o.next != nobody: // that write takes this frame too
	case !linger || o.queue.Len() > maxLinger:
		deferred := o.cfg.Cork.Defer(o)
		if deferred {
			o.next = byCork
		}
		flush = !deferred
	case before == 0:
		o.cfg.Cork.Linger(o)
	}
	return flush, shared
}

// post queues a frame, and leaves the write to the cork or to Run. mu is held.
func (o *Outbox) post(h *wire.Header, body []byte, linger bool) error {
	if o.closed {
		return ErrClosed
	}
	if flush, _ := o.push(h, body, linger); flush {
		o.wakeWriter()
	}
	return nil
}

// Offer queues a frame unless the queue is full. It never blocks.
func (o *Outbox) Offer(h *wire.Header, body []byte, linger bool) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.queue.Len() >= o.cfg.Limit {
		return ErrFull
	}
	return o.post(h, body, linger)
}

// Force queues a frame even if the queue is full; the caller bounds how often. It refuses only a long body, when
// the queue is full several times over or the budget has no room. It never blocks.
func (o *Outbox) Force(h *wire.Header, body []byte) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	size := wire.HeaderSize + len(body)
	long := len(body) > shortBody
	switch {
	case long && o.queue.Len() >= forceFactor*o.cfg.Limit:
		return ErrFull
	case o.closed, o.queue.Len()+len(body) <= memory.Allowance:
	case o.cfg.Budget.Take(size):
		o.queueHeld += size
	case long:
		return ErrFull
	default:
		o.full.Store(true) // no more requests are read until the queue is taken
	}
	return o.post(h, body, false)
}

// Wait queues a chunk of a long reply, blocking until the queue is short. A slow reader thus applies back-pressure
// to the producer. body is copied.
func (o *Outbox) Wait(h *wire.Header, body []byte) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	for o.queue.Len() >= min(o.cfg.Limit, maxChunks) && !o.closed {
		o.room.Wait()
	}
	return o.post(h, bytes.Clone(body), false)
}

// WaitRoom returns when the queue is not full, or is closed.
func (o *Outbox) WaitRoom() {
	o.mu.Lock()
	defer o.mu.Unlock()
	for o.full.Load() && !o.closed {
		o.room.Wait()
	}
}

// Close ends Run and discards what is queued. It may be called again.
func (o *Outbox) Close() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.closed = true
	o.queue = new(wire.Queue)
	o.cfg.Budget.Give(o.queueHeld)
	o.queueHeld = 0
	if !o.writing { // else endWrite does it
		o.releaseBatch()
	}
	o.more.Broadcast()
	o.room.Broadcast()
}
