// Package inbox has the messages of a vnode run one at a time, and finds a worker that does not move on. It knows nothing
// of what a message does, and starts no goroutine: its owner does, when it is asked to.
package inbox

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/vnodes/host/internal/fairqueue"
)

// Size is how many calls may wait for one vnode, and how many other messages before requests are refused.
const Size = fairqueue.Size

// Inbox has a vnode's messages run one at a time, and decides which requests may wait for that. V is what its owner
// passes to the function of a message.
//
// A message runs in the turn, which is a lock. Usually the worker's goroutine takes it, in Run. Waking that goroutine
// costs more than a short command does, so a caller may borrow the turn instead, but only while no message is
// outstanding: otherwise it would overtake one.
//
// Adding never blocks, because the caller may be the reader of a connection that all partitions share. So a request that
// would wait too long is refused. The vnode's own work is not, since nobody would send it again.
//
// Callers' commands and queries wait in calls, a queue that is fair among callers and keys; see calls.go. All other messages wait in queue,
// in their order, and no later call overtakes them. They do overtake earlier calls, whenever calls have run for a short turn:
// commits, replicas and timers must not wait for a busy key's backlog.
type Inbox[V any] struct {
	Progress Progress
	pending  atomic.Int32 // see Outstanding
	born     time.Time
	refuse   func(*wire.Request) // answers a call that has entered, and will not run

	turn     system.LongLock
	borrowed bool // the turn is held by another goroutine than the worker; under turn
	ended    bool // the last turn has begun; under turn
	slow     bool // see RunsSlowCalls; under turn

	mu        sync.Mutex // guards the rest; held for a few instructions
	more      sync.Cond  // something has come, or it was closed
	queue     messageQueue[V]
	closed    bool
	attended  bool   // a goroutine takes the messages
	dismissed bool   // it is to end if none has come
	attend    func() // starts one

	calls     fairqueue.Queue
	arrivals  uint64        // numbers the messages and calls
	overdue   uint64        // the messages up to this number go ahead of all calls
	callTime  time.Duration // for how long calls have run since overdue was set
	expiry    *time.Timer   // calls expire; nil before the first call
	expiresAt time.Duration
}

// Entry says whether an inbox has taken a message, or why not.
type Entry uint8

// The entries.
const (
	Entered Entry = iota
	Full
	Closed
)

// Init prepares an inbox, whose first goroutine the caller starts. attend starts the later ones. Each calls Run.
func (b *Inbox[V]) Init(attend func(), refuse func(*wire.Request)) {
	b.born = time.Now()
	b.refuse = refuse
	b.expiresAt = fairqueue.Never
	b.attended = true
	b.attend = attend
	b.more.L = &b.mu
}

// Offer adds m unless admit refuses it.
func (b *Inbox[V]) Offer(m Message[V]) Entry {
	b.pending.Add(1) // first, so that no borrower overtakes it
	b.mu.Lock()
	defer b.mu.Unlock()
	if refusal := b.admit(m); refusal != Entered {
		b.pending.Add(-1)
		return refusal
	}
	b.arrivals++
	m.seq = b.arrivals
	b.queue.push(m)
	b.notify()
	return Entered
}

// admit refuses what may not wait, whatever its key and deadline. mu is held.
func (b *Inbox[V]) admit(m Message[V]) Entry {
	switch {
	case b.closed:
		return Closed
	case m.Do != nil:
		return Entered
	case b.queue.len() >= Size:
		return Full
	}
	return Entered
}

// Overloaded reports whether all requests are refused for the load at present.
func (b *Inbox[V]) Overloaded() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.Progress.Busy() || b.queue.len() >= Size
}

// Outstanding counts the messages that wait, and the one that the worker runs. Unlike Len it takes no lock.
func (b *Inbox[V]) Outstanding() int32 { return b.pending.Load() }

// Run has each message handled in a turn, until the inbox is empty, and closed or its goroutine dismissed.
func (b *Inbox[V]) Run(handle func(Message[V])) (closed bool) {
	for {
		m, ok, closed := b.take()
		if !ok {
			return closed
		}
		if m.kind == refusedCall {
			b.refuseAll(m.Request)
			continue
		}
		b.turn.Lock()
		b.Progress.Note()
		b.slow = m.kind == slowCall
		handle(m)
		if m.kind != otherMessage {
			b.endCall()
		}
		b.pending.Add(-1)
		b.turn.Unlock()
	}
}

// BorrowTurn runs fn(v) on the calling goroutine if the worker is idle, and reports whether it did.
func (b *Inbox[V]) BorrowTurn(v V, fn func(V)) bool {
	if !b.turn.TryLock() {
		return false
	}
	defer b.turn.Unlock()
	if b.Outstanding() != 0 || b.ended {
		return false
	}
	b.Progress.Note()
	b.borrowed = true
	fn(v)
	b.borrowed = false
	return true
}

// FirstTurn runs fn in a turn. The worker calls it before it takes any message.
func (b *Inbox[V]) FirstTurn(fn func()) {
	b.turn.Lock()
	defer b.turn.Unlock()
	fn()
}

// LastTurn runs fn in a turn, after which none can be borrowed.
func (b *Inbox[V]) LastTurn(fn func()) {
	b.turn.Lock()
	defer b.turn.Unlock()
	b.ended = true
	fn()
}

// notify wakes the inbox's goroutine, or starts one. mu is held.
func (b *Inbox[V]) notify() {
	b.dismissed = false
	if b.attended {
		b.more.Signal()
		return
	}
	b.attended = true
	b.attend()
}

// dismiss has the inbox's goroutine end when it finds no message, unless one comes first.
func (b *Inbox[V]) dismiss() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.dismissed = true
	b.more.Signal()
}

// take waits for the next message; false when the inbox is empty, and closed or its goroutine dismissed.
func (b *Inbox[V]) take() (m Message[V], ok, closed bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for b.waiting() == 0 {
		if b.closed {
			b.stopExpiry()
			return m, false, true
		}
		if b.dismissed {
			b.attended = false
			return m, false, false
		}
		b.more.Wait()
	}
	return b.next(), true, false
}

// next removes the message that runs next. mu is held, and something waits.
func (b *Inbox[V]) next() Message[V] {
	if b.calls.Len() == 0 {
		return b.queue.pop()
	}
	if b.queue.len() > 0 && b.queue.first().seq <= max(b.overdue, b.calls.NextSeq()) {
		return b.queue.pop()
	}
	r, runs := b.calls.Begin(b.Now())
	switch {
	case !runs:
		return Message[V]{Request: r, kind: refusedCall}
	case b.calls.Longest() > fairqueue.ShortTurn:
		return Message[V]{Request: r, kind: slowCall}
	}
	return Message[V]{Request: r, kind: quickCall}
}

// waiting is Len while mu is held.
func (b *Inbox[V]) waiting() int { return b.queue.len() + b.calls.Len() }

// Borrowed reports whether the caller, which holds the turn, is another goroutine than the worker.
func (b *Inbox[V]) Borrowed() bool { return b.borrowed }

// RunsSlowCalls reports whether the worker is in a call, and the recent ones have been slow. The caller holds the turn.
func (b *Inbox[V]) RunsSlowCalls() bool { return b.slow && !b.borrowed }

// Len is how many messages wait.
func (b *Inbox[V]) Len() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.waiting()
}

// Close lets nothing more come. It may be called twice.
func (b *Inbox[V]) Close() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.closed = true
	b.notify()
}
