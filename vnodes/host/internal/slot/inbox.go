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
}

func newInbox() *inbox {
	b := new(inbox)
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
	b.more.Signal()
	return true, false
}

// take waits for the next message; false when the inbox is closed and empty. Worker only.
func (b *inbox) take() (m message, ok bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for b.next == len(b.list) {
		if b.closed {
			return m, false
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
	return m, true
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
	b.more.Signal()
}
