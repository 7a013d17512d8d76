package fairqueue

import (
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// ShortTurn is a wait for the worker that nobody minds. It is about the time of a commit, which follows anyway.
const ShortTurn = 5 * time.Millisecond

// short is the calls of a queue that will be empty within a ShortTurn, in the order of their arrival. Keeping lines, their
// order and their costs takes about as long as a trivial command does, and would decide nothing for these calls. As soon
// as the queue is no longer short, sort puts them where they would have been.
type short struct {
	calls   []shortCall
	next    int  // of calls, the first that waits
	running Call // between begin and end; else it has no Request
}

type shortCall struct {
	Call
	alone bool // see waiter
}

func (s *short) len() int { return len(s.calls) - s.next }

func (s *short) runs() bool { return s.running.Request != nil }

func (s *short) first() *shortCall { return &s.calls[s.next] }

func (s *short) add(c Call) {
	alone := s.len() == 0 && !s.runs()
	if len(s.calls) == cap(s.calls) && s.next > len(s.calls)/2 {
		s.calls = append(s.calls[:0], s.calls[s.next:]...)
		clear(s.calls[len(s.calls):cap(s.calls)])
		s.next = 0
	}
	s.calls = append(s.calls, shortCall{c, alone})
}

func (s *short) pop() shortCall {
	c := *s.first()
	*s.first() = shortCall{}
	s.next++
	if s.len() == 0 {
		s.calls = s.calls[:0]
		s.next = 0
		if cap(s.calls) > linesKept {
			s.calls = nil
		}
	}
	return c
}

func (s *short) begin() *wire.Request {
	s.running = s.pop().Call
	return s.running.Request
}

func (s *short) end() { s.running = Call{} }

// isShort reports whether so many calls like the recent ones are done within a ShortTurn.
func (q *Queue) isShort(calls int) bool {
	return calls <= Size && time.Duration(calls)*q.longest <= ShortTurn
}

// staysShort reports whether the queue is short, even with one more call.
func (q *Queue) staysShort(now time.Duration) bool {
	overrun := q.short.runs() && now-q.began > ShortTurn
	return len(q.lines) == 0 && !overrun && q.isShort(q.short.len()+1)
}

// sort moves the calls of a short queue into lines. The queue stays so until it is empty.
func (q *Queue) sort() {
	if q.short.runs() {
		w := q.newWaiter(q.short.running)
		q.insert(w, nil, nil)
		q.running = w.line
		q.remove(w)
		q.short.end()
	}
	for q.short.len() > 0 {
		c := q.short.pop()
		w := q.newWaiter(c.Call)
		w.alone = c.alone
		q.insert(w, w.line.last, nil)
	}
}
