// Package diskqueue paces the writes of one vnode while a disk is behind with its flushes. [Rates] says how fast they may
// go, and [Queues] keeps them meanwhile, before they run. [Sizes] predicts what a command will write. Only the vnode's
// worker uses these. Package internal/waiting has the rules that this queue shares with the others.
package diskqueue

import (
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/pressure"
	"github.com/ringcore/ringcore/internal/waiting"
)

const (
	// queueSize is how many writes of a class may wait, as many as for the worker.
	queueSize = 1024
	// diskPatience is the longest wait. A queue takes no more when its first request has waited for half of that.
	diskPatience = time.Second
	// With crowd requests waiting at the node, that time is crowdPatience. They would use up the requests that a
	// connection may have under way, and reads would be refused.
	crowd         = 512
	crowdPatience = 50 * time.Millisecond
)

// Class says in which queue a request waits.
type Class uint8

// The classes.
const (
	Callers   Class = iota
	Finishing       // deferred calls, and the ends of transactions: work that was accepted earlier
	Bulk            // imports and restores
	Replicas        // effects: their coordinator has paced them, so they wait only for memory
	Classes
)

// ClassOf returns that of a command or an effect.
func ClassOf(r *wire.Request) Class {
	switch r.Ticket().Class {
	case waiting.Upkeep:
		return Replicas
	case waiting.Bulk:
		return Bulk
	case waiting.Deferred, waiting.Ending:
		return Finishing
	}
	return Callers
}

// Queues is the writes of a vnode that wait for the disk. It bounds how many wait and for how long; Rates says
// when they may go. Each class has its own queue, so that a slow import does not hold up callers, nor they the end of a
// transaction. Within a class no write overtakes another. Worker only.
type Queues struct {
	Valve *pressure.Valve // counts the waiting writes of the whole node
	Wake  func()          // has the worker release writes and then call WakeAgain; it may run on the timer's goroutine

	queues   [Classes][]Write
	total    int           // in all queues
	dequeued *wire.Request // it has waited, and is being handled again
	timer    *time.Timer   // calls Wake
	swept    time.Time     // by DropOverdue
	due      bool          // the timer is set, or the worker has been woken
}

// Write is a request in a queue.
type Write struct {
	Request *wire.Request
	Until   time.Time // when its wait ends
	since   time.Time
}

// Empty reports whether no write waits.
func (q *Queues) Empty() bool { return q.total == 0 }

// Has reports whether a write of that class waits.
func (q *Queues) Has(class Class) bool { return len(q.queues[class]) > 0 }

// Add queues r; false if it is refused without a wait.
func (q *Queues) Add(class Class, r *wire.Request, now time.Time) bool {
	w := Write{Request: r, since: now, Until: now.Add(patienceOf(r, now))}
	if q.fullFor(class, w) {
		return false
	}
	if r.Ticket().MustRun() {
		endBy(q.queues[class], w.Until) // it must not overtake them
	}
	q.queues[class] = append(q.queues[class], w)
	q.count(1)
	q.Valve.Delayed.Add(1)
	q.wakeAfter(0)
	return true
}

func (q *Queues) fullFor(class Class, w Write) bool {
	queue := q.queues[class]
	switch {
	case len(queue) >= queueSize:
		return true
	case len(queue) == 0, class != Callers, w.Request.Ticket().MustRun():
		return false
	case q.Valve.Waiting.Load() >= crowd:
		return w.since.Sub(queue[0].since) > crowdPatience
	}
	return w.since.Sub(queue[0].since) > patienceOf(w.Request, w.since)/2
}

// endBy shortens the waits of all writes in a queue, so that they end at t or earlier.
func endBy(queue []Write, t time.Time) {
	for i := range queue {
		if queue[i].Until.After(t) {
			queue[i].Until = t
		}
	}
}

// patienceOf is how long r may wait. Nobody can tell how long its commit will take on a disk that is behind.
func patienceOf(r *wire.Request, now time.Time) time.Duration {
	if r.Ticket().Deadline.IsZero() {
		return diskPatience
	}
	return min(diskPatience, r.Ticket().BeginBy(r.Ticket().Guess(now)).Sub(now))
}

// AddAhead calls fn, and puts the writes that it adds ahead of those that wait already.
func (q *Queues) AddAhead(fn func()) {
	later := q.queues
	clear(q.queues[:])
	fn()
	for class, queue := range later {
		q.queues[class] = append(q.queues[class], queue...)
	}
}

// First returns the oldest write of a class that has one.
func (q *Queues) First(class Class) Write { return q.queues[class][0] }

// Pop removes that write, and hands it to fn.
func (q *Queues) Pop(class Class, fn func(*wire.Request)) {
	r := q.First(class).Request
	q.queues[class][0] = Write{}
	q.queues[class] = q.queues[class][1:]
	q.count(-1)
	q.dequeued = r
	fn(r)
	q.dequeued = nil
}

// HasWaited reports whether Pop is handing out r, which must not be queued again.
func (q *Queues) HasWaited(r *wire.Request) bool { return r == q.dequeued }

func (q *Queues) count(change int) {
	q.total += change
	q.Valve.Waiting.Add(int64(change))
}

// DropOverdue hands to refuse the writes that have less time than those before them, and have used it up.
func (q *Queues) DropOverdue(now time.Time, refuse func(*wire.Request)) {
	if now.Sub(q.swept) < pressure.Recheck/2 {
		return
	}
	q.swept = now
	for class := range Classes {
		q.queues[class] = slices.DeleteFunc(q.queues[class], func(w Write) bool {
			if !now.After(w.Until) || w.Request.Ticket().MustRun() {
				return false
			}
			q.count(-1)
			refuse(w.Request)
			return true
		})
	}
}

// wakeAfter has Wake called, unless that is due already.
func (q *Queues) wakeAfter(wait time.Duration) {
	switch {
	case q.due:
	case wait == 0:
		q.Wake()
	case q.timer == nil:
		q.timer = time.AfterFunc(wait, q.Wake)
	default:
		q.timer.Reset(wait)
	}
	q.due = true
}

// WakeAgain ends the work that Wake has asked for. It frees the empty queues, and asks again after wait if writes are left.
func (q *Queues) WakeAgain(wait time.Duration) {
	for class := range Classes {
		if !q.Has(class) {
			q.queues[class] = nil
		}
	}
	q.due = false
	if !q.Empty() {
		q.wakeAfter(wait)
	}
}

// Stop ends the timer, and hands all writes to refuse.
func (q *Queues) Stop(refuse func(*wire.Request)) {
	if q.timer != nil {
		q.timer.Stop()
	}
	for class := range Classes {
		for q.Has(class) {
			q.Pop(class, refuse)
		}
	}
}
