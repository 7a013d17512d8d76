package inbox

import (
	"slices"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// queueKept is the capacity that an empty queue keeps.
const queueKept = 64

// Message is a request, or something to do in the worker between requests.
type Message[V any] struct {
	Request *wire.Request
	Do      func(V)
	seq     uint64 // see Inbox.arrivals
	kind    messageKind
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
type messageQueue[V any] struct {
	list []Message[V]
	next int // of list, what is taken next
}

func (q *messageQueue[V]) len() int { return len(q.list) - q.next }

func (q *messageQueue[V]) first() *Message[V] { return &q.list[q.next] }

func (q *messageQueue[V]) hasRequest() bool {
	return slices.ContainsFunc(q.list[q.next:], func(m Message[V]) bool { return m.Request != nil })
}

func (q *messageQueue[V]) push(m Message[V]) {
	if len(q.list) == cap(q.list) && q.next > len(q.list)/2 {
		q.list = append(q.list[:0], q.list[q.next:]...)
		clear(q.list[len(q.list):cap(q.list)])
		q.next = 0
	}
	q.list = append(q.list, m)
}

// pop removes the next message. The queue must not be empty.
func (q *messageQueue[V]) pop() Message[V] {
	m := q.list[q.next]
	q.list[q.next] = Message[V]{}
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
