package slot

import (
	"slices"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// queueKept is the capacity that an empty queue keeps.
const queueKept = 64

// message is a request, or something to do in the worker between requests.
type message struct {
	req  *wire.Request
	do   func(*Vnode)
	seq  uint64 // see inbox.arrivals
	kind messageKind
}

// messageKind says what the worker has taken from its inbox.
type messageKind uint8

const (
	otherMessage messageKind = iota
	quickCall
	slowCall    // recent calls have been slow
	refusedCall // it has no time left to run
)

// messageQueue is first in, first out. Unlike a channel it grows on demand, because most of
// a node's vnodes are idle. It is not safe for concurrent use.
type messageQueue struct {
	list []message
	next int // of list, what is taken next
}

func (q *messageQueue) len() int { return len(q.list) - q.next }

func (q *messageQueue) first() *message { return &q.list[q.next] }

func (q *messageQueue) hasRequest() bool {
	return slices.ContainsFunc(q.list[q.next:], func(m message) bool { return m.req != nil })
}

func (q *messageQueue) push(m message) {
	if len(q.list) == cap(q.list) && q.next > len(q.list)/2 {
		q.list = append(q.list[:0], q.list[q.next:]...)
		clear(q.list[len(q.list):cap(q.list)])
		q.next = 0
	}
	q.list = append(q.list, m)
}

// pop removes the next message. The queue must not be empty.
func (q *messageQueue) pop() message {
	m := q.list[q.next]
	q.list[q.next] = message{}
	q.next++
	if q.next == len(q.list) {
		q.list = q.list[:0]
		q.next = 0
		if cap(q.list) > queueKept {
			q.list = nil
		}
	}
	return m
}
