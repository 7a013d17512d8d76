package fairqueue

import (
	"math"
	"sync"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/waiting"
)

// Never is the limit of a call that may wait for ever.
const Never = time.Duration(math.MaxInt64)

// linesKept is for how many lines an empty queue keeps memory.
const linesKept = 64

// Call is a request in a Queue.
type Call struct {
	Request *wire.Request
	Seq     uint64        // rises in the order of arrival
	Limit   time.Duration // by when it must have run, on the clock of the arguments named now
}

func (c *Call) ticket() *waiting.Ticket { return c.Request.Ticket() }

// lineID identifies the call's line. A key's queries do not wait for its commands.
func (c *Call) lineID() uint64 { return uint64(c.ticket().Key)<<8 | uint64(c.Request.Op) }

type waiter struct {
	Call
	line, caller *flow
	prev, next   *waiter
	alone        bool // no call waited or ran when it came
	resumed      bool // see Resume
}

var (
	waiters = sync.Pool{New: func() any { return new(waiter) }}
	flows   = sync.Pool{New: func() any { return new(flow) }}
)

// Queue is the calls that wait for one worker. The zero value is empty.
type Queue struct {
	short short // has all calls, or none

	root           flow
	lines, callers map[uint64]*flow
	calls          int // in lines

	running *flow         // the line of the call between Begin and End, which keeps its place meanwhile
	began   time.Duration // that call

	newLines      costs         // of the calls of lines whose own costs were not known
	longest       time.Duration // see Longest
	sheddingUntil time.Duration // see Shedding
}

// Len is how many calls wait.
func (q *Queue) Len() int { return q.calls + q.short.len() }

// Has reports whether some line begins with a request of that kind.
func (q *Queue) Has(op wire.Op) bool {
	q.sort()
	for _, line := range q.lines {
		if line.first != nil && line.first.Request.Op == op {
			return true
		}
	}
	return false
}

// Longest is about the time of the longest recent call.
func (q *Queue) Longest() time.Duration { return q.longest }

// NextSeq is the Seq of the call that runs next. The queue must not be empty.
func (q *Queue) NextSeq() uint64 {
	if q.short.len() > 0 {
		return q.short.first().Seq
	}
	return q.root.children[0].seq
}

// Begin removes that call. If it runs, End must follow. Otherwise it no longer has the time, and is to be refused.
func (q *Queue) Begin(now time.Duration) (r *wire.Request, runs bool) {
	if q.short.len() > 0 {
		c := q.short.first()
		if c.alone || now+q.longest <= c.Limit {
			q.began = now
			return q.short.begin(), true
		}
		q.sort()
	}
	w := q.root.nextLine().first
	if !q.canFinish(w, now, 0) {
		return q.refuse(w, now), false
	}
	q.running = w.line
	q.began = now
	return q.remove(w), true
}

// End notes that the running call has ended, and returns how long it took.
func (q *Queue) End(now time.Duration) time.Duration {
	took := now - q.began
	q.longest = max(took, q.longest-q.longest/16)
	if !q.isShort(q.short.len()) {
		q.sort()
	}
	line := q.running
	q.running = nil
	if line == nil {
		q.short.end()
		return took
	}
	if !line.costs.known() {
		q.newLines.add(took)
	}
	line.costs.add(took)
	line.charge(took)
	q.placeLine(line)
	return took
}

// PutBack adds a call that was admitted before, at the front of its line.
func (q *Queue) PutBack(c Call) {
	q.sort()
	w := q.newWaiter(c)
	q.insert(w, nil, w.line.first)
}

// Resume adds a call that has left its line to wait for something else. It goes behind the calls that were resumed before
// it, and ahead of those that have not left the line yet.
func (q *Queue) Resume(c Call) {
	q.sort()
	w := q.newWaiter(c)
	w.resumed = true
	var next *waiter
	prev := w.line.last
	for prev != nil && !prev.resumed {
		next, prev = prev, prev.prev
	}
	q.insert(w, prev, next)
}

// Drop removes the calls for which drop reports true.
func (q *Queue) Drop(drop func(*Call) bool) {
	q.drop(func(w *waiter) bool { return drop(&w.Call) })
}

func (q *Queue) drop(drop func(*waiter) bool) {
	q.sort()
	for _, line := range q.lines {
		for w := line.first; w != nil; {
			next := w.next
			if drop(w) {
				q.remove(w)
			}
			w = next
		}
	}
}

func (q *Queue) newWaiter(c Call) *waiter {
	w := waiters.Get().(*waiter)
	w.Call = c
	w.alone = len(q.lines) == 0
	w.line = findOrAdd(&q.lines, c.lineID())
	w.caller = findOrAdd(&q.callers, uint64(c.ticket().Caller))
	return w
}

// insert puts w between two neighbours in its line, which are nil at its ends.
func (q *Queue) insert(w, prev, next *waiter) {
	w.line.link(prev, w)
	w.line.link(w, next)
	q.count(w, 1)
	if prev == nil || w.line.calls <= lookAhead {
		q.placeLine(w.line)
	}
}

// remove recycles w, and returns its request.
func (q *Queue) remove(w *waiter) *wire.Request {
	w.line.link(w.prev, w.next)
	q.count(w, -1)
	q.placeCaller(w.caller)
	q.placeLine(w.line)
	r := w.Request
	*w = waiter{}
	waiters.Put(w)
	return r
}

func (q *Queue) count(w *waiter, change int) {
	q.calls += change
	w.line.calls += change
	w.caller.calls += change
}

// link makes next follow prev in the line f.
func (f *flow) link(prev, next *waiter) {
	if prev == nil {
		f.first = next
	} else {
		prev.next = next
	}
	if next == nil {
		f.last = prev
	} else {
		next.prev = prev
	}
}

// placeLine puts a line at its position below a caller, or forgets the line if it is empty.
func (q *Queue) placeLine(line *flow) {
	if line == q.running {
		return
	}
	parent := q.parentFor(line)
	if old := line.parent; old != nil && old != parent {
		line.leave()
		q.placeCaller(old)
	}
	if parent == nil {
		forget(q.lines, line)
		q.shrink()
		return
	}
	line.seq = line.first.Seq
	line.join(parent)
	q.placeCaller(parent)
}

const lookAhead = 4

// parentFor returns the caller that a line is charged to; nil if it is empty. Of the callers of its first few calls, that is the one
// with least waiting. Otherwise a caller who floods many keys would hold up everybody who calls one of them.
func (q *Queue) parentFor(line *flow) (parent *flow) {
	for w, i := line.first, 0; w != nil && i < lookAhead; w, i = w.next, i+1 {
		if parent == nil || w.caller.calls < parent.calls {
			parent = w.caller
		}
	}
	return parent
}

// placeCaller is placeLine for a caller.
func (q *Queue) placeCaller(caller *flow) {
	if len(caller.children) > 0 {
		caller.seq = caller.children[0].seq
		caller.join(&q.root)
		return
	}
	caller.leave()
	if caller.calls == 0 {
		forget(q.callers, caller)
	}
}

// shrink frees the memory of a past burst, because most of a node's vnodes are idle.
func (q *Queue) shrink() {
	if len(q.lines) == 0 && cap(q.root.children) > linesKept {
		q.root.children = nil
		q.lines = nil
		q.callers = nil
	}
}

func findOrAdd(all *map[uint64]*flow, id uint64) *flow {
	if f := (*all)[id]; f != nil {
		return f
	}
	if *all == nil {
		*all = make(map[uint64]*flow)
	}
	f := flows.Get().(*flow)
	f.id = id
	(*all)[id] = f
	return f
}

func forget(all map[uint64]*flow, f *flow) {
	delete(all, f.id)
	*f = flow{children: f.children}
	flows.Put(f)
}
