package slot

import (
	"sync"

	"github.com/ringcore/ringcore/dataplane/wire"
)

const (
	inboxSize = 1024 // messages that wait for one vnode; beyond that requests are answered OVERLOAD
	inboxKept = 64   // capacity kept by an empty inbox
)

// message is a request, or something to do in the worker between requests.
type message struct {
	req *wire.Request
	do  func(*Vnode)
}

// inbox is a worker's FIFO queue. Adding never blocks. Unlike a channel it grows on demand,
// because most of a node's vnodes are idle.
type inbox struct {
	mu     sync.Mutex // held for a few instructions
	more   sync.Cond  // something has come, or it was closed
	list   []message
	next   int // of list, what is taken next
	closed bool

	attended  bool   // a goroutine takes the messages
	dismissed bool   // it is to end if none has come
	attend    func() // starts one
}

// newInbox returns an inbox whose first goroutine the caller starts.
func newInbox(attend func()) *inbox {
	b := &inbox{attended: true, attend: attend}
	b.more.L = &b.mu
	return b
}

// add adds m, unless there are most messages already; false also if the inbox is closed.
func (b *inbox) add(m message, most int) (ok, closed bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.closed || len(b.list)-b.next >= most {
		return false, b.closed
	}
	if len(b.list) == cap(b.list) && b.next > len(b.list)/2 {
		b.list = append(b.list[:0], b.list[b.next:]...)
		clear(b.list[len(b.list):cap(b.list)])
		b.next = 0
	}
	b.list = append(b.list, m)
	b.notify()
	return true, false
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
	for b.next == len(b.list) {
		if b.closed {
			return m, false, true
		}
		if b.dismissed {
			b.attended = false
			return m, false, false
		}
		b.more.Wait()
	}
	m = b.list[b.next]
	b.list[b.next] = message{}
	b.next++
	if b.next == len(b.list) {
		b.list = b.list[:0]
		b.next = 0
		if cap(b.list) > inboxKept {
			b.list = nil
		}
	}
	return m, true, false
}

// len is how many messages wait.
func (b *inbox) len() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.list) - b.next
}

// close lets nothing more come. It may be called twice.
func (b *inbox) close() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.closed = true
	b.notify()
}
