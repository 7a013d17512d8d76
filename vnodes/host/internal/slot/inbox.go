package slot

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/vnodes/host/internal/fairqueue"
)

// inboxSize is how many calls may wait for one vnode, and how many other messages before requests are refused.
const inboxSize = fairqueue.Size

// inbox has a vnode's messages run one at a time, and decides which requests may wait for that. It does not know what a
// message does.
//
// A message runs in the turn, which is a lock. Usually the worker's goroutine takes it, in run. Waking that goroutine
// costs more than a short command does, so a caller may borrow the turn instead, but only while no message is
// outstanding: otherwise it would overtake one.
//
// Adding never blocks, because the caller may be the reader of a connection that all partitions share. So a request that
// would wait too long is refused. The vnode's own work is not, since nobody would send it again.
//
// Callers' commands and queries wait in calls, where keys take turns; see inbox_calls.go. All other messages wait in queue,
// in their order, and no later call overtakes them. They do overtake earlier calls, whenever calls have run for shortTurn:
// commits, replicas and timers must not wait for a busy key's backlog.
type inbox struct {
	progress progress
	pending  atomic.Int32 // see outstanding
	born     time.Time
	refuse   func(*wire.Request) // answers a call that has entered, and will not run

	turn     system.LongLock
	borrowed bool // the turn is held by another goroutine than the worker; under turn
	ended    bool // the last turn has begun; under turn
	slow     bool // see RunsSlowCalls; under turn

	mu        sync.Mutex // guards the rest; held for a few instructions
	more      sync.Cond  // something has come, or it was closed
	queue     messageQueue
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

// entry says whether an inbox has taken a message, or why not.
type entry uint8

const (
	entered entry = iota
	inboxFull
	inboxClosed
)

// init prepares an inbox, whose first goroutine the caller starts. attend starts the later ones. Each calls run.
func (b *inbox) init(attend func(), refuse func(*wire.Request)) {
	b.born = time.Now()
	b.refuse = refuse
	b.expiresAt = fairqueue.Never
	b.attended = true
	b.attend = attend
	b.more.L = &b.mu
}

// offer adds m unless admit refuses it.
func (b *inbox) offer(m message) entry {
	b.pending.Add(1) // first, so that no borrower overtakes it
	b.mu.Lock()
	defer b.mu.Unlock()
	if refusal := b.admit(m); refusal != entered {
		b.pending.Add(-1)
		return refusal
	}
	b.arrivals++
	m.seq = b.arrivals
	b.queue.push(m)
	b.notify()
	return entered
}

// admit refuses what may not wait, whatever its key and deadline. mu is held.
func (b *inbox) admit(m message) entry {
	switch {
	case b.closed:
		return inboxClosed
	case m.do != nil:
		return entered
	case b.queue.len() >= inboxSize:
		return inboxFull
	}
	return entered
}

// overloaded reports whether all requests are refused for the load at present.
func (b *inbox) overloaded() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.progress.busy() || b.queue.len() >= inboxSize
}

// outstanding counts the messages that wait, and the one that the worker runs. Unlike len it takes no lock.
func (b *inbox) outstanding() int32 { return b.pending.Load() }

// run has each message handled in a turn, until the inbox is empty, and closed or its goroutine dismissed.
func (b *inbox) run(handle func(message)) (closed bool) {
	for {
		m, ok, closed := b.take()
		if !ok {
			return closed
		}
		if m.kind == refusedCall {
			b.refuseAll(m.req)
			continue
		}
		b.turn.Lock()
		b.progress.note()
		b.slow = m.kind == slowCall
		handle(m)
		if m.kind != otherMessage {
			b.endCall()
		}
		b.pending.Add(-1)
		b.turn.Unlock()
	}
}

// borrowTurn runs fn on the calling goroutine if the worker is idle, and reports whether it did.
func (b *inbox) borrowTurn(fn func()) bool {
	if !b.turn.TryLock() {
		return false
	}
	defer b.turn.Unlock()
	if b.outstanding() != 0 || b.ended {
		return false
	}
	b.progress.note()
	b.borrowed = true
	fn()
	b.borrowed = false
	return true
}

// firstTurn runs fn in a turn. The worker calls it before it takes any message.
func (b *inbox) firstTurn(fn func()) {
	b.turn.Lock()
	defer b.turn.Unlock()
	fn()
}

// lastTurn runs fn in a turn, after which none can be borrowed.
func (b *inbox) lastTurn(fn func()) {
	b.turn.Lock()
	defer b.turn.Unlock()
	b.ended = true
	fn()
}

// notify wakes the inbox's goroutine, or starts one. mu is held.
func (b *inbox) notify() {
	b.dismissed = false
	if b.attended {
		b.more.Signal()
		return
	}
	b.attended = true
	b.attend()
}

// dismiss has the inbox's goroutine end when it finds no message, unless one comes first.
func (b *inbox) dismiss() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.dismissed = true
	b.more.Signal()
}

// take waits for the next message; false when the inbox is empty, and closed or its goroutine dismissed.
func (b *inbox) take() (m message, ok, closed bool) {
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

// next removes the message whose turn it is. mu is held, and something waits.
func (b *inbox) next() message {
	if b.calls.Len() == 0 {
		return b.queue.pop()
	}
	if b.queue.len() > 0 && b.queue.first().seq <= max(b.overdue, b.calls.NextSeq()) {
		return b.queue.pop()
	}
	r, runs := b.calls.Begin(b.now())
	switch {
	case !runs:
		return message{req: r, kind: refusedCall}
	case b.calls.Longest() > shortTurn:
		return message{req: r, kind: slowCall}
	}
	return message{req: r, kind: quickCall}
}

// waiting is len while mu is held.
func (b *inbox) waiting() int { return b.queue.len() + b.calls.Len() }

// len is how many messages wait.
func (b *inbox) len() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.waiting()
}

// close lets nothing more come. It may be called twice.
func (b *inbox) close() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.closed = true
	b.notify()
}
