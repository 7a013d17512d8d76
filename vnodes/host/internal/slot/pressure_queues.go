package slot

import (
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/pressure"
)

const (
	// diskPatience is the longest wait. A queue takes no more when its first request has waited for half of that.
	diskPatience = time.Second
	// With crowd requests waiting at the node, that time is crowdPatience. They would use up the requests that a
	// connection may have under way, and reads would be refused.
	crowd         = 512
	crowdPatience = 50 * time.Millisecond
)

// writeQueues is the writes of a vnode that wait for the disk. It bounds how many wait and for how long; writeRates says
// when they may go. Each class has its own queue, so that a slow import does not hold up callers, nor they the end of a
// transaction. Within a class no write overtakes another. Worker only.
type writeQueues struct {
	valve *pressure.Valve // counts the waiting writes of the whole node
	wake  func()          // has the worker release writes and then call wakeAgain; it may run on the timer's goroutine

	queues   [writeClasses][]waitingWrite
	total    int           // in all queues
	dequeued *wire.Request // it has waited, and is being handled again
	timer    *time.Timer   // calls wake
	swept    time.Time     // by dropOverdue
	due      bool          // the timer is set, or the worker has been woken
}

type waitingWrite struct {
	r            *wire.Request
	since, until time.Time
}

func (q *writeQueues) empty() bool { return q.total == 0 }

func (q *writeQueues) has(class writeClass) bool { return len(q.queues[class]) > 0 }

// add queues r; false if it is refused without a wait.
func (q *writeQueues) add(class writeClass, r *wire.Request, now time.Time) bool {
	w := waitingWrite{r: r, since: now, until: now.Add(patienceOf(r, now))}
	if q.fullFor(class, w) {
		return false
	}
	if r.Ticket.MustRun() {
		endBy(q.queues[class], w.until) // it must not overtake them
	}
	q.queues[class] = append(q.queues[class], w)
	q.count(1)
	q.valve.Delayed.Add(1)
	q.wakeAfter(0)
	return true
}

func (q *writeQueues) fullFor(class writeClass, w waitingWrite) bool {
	queue := q.queues[class]
	switch {
	case len(queue) >= inboxSize:
		return true
	case len(queue) == 0, class != callerWrite, w.r.Ticket.MustRun():
		return false
	case q.valve.Waiting.Load() >= crowd:
		return w.since.Sub(queue[0].since) > crowdPatience
	}
	return w.since.Sub(queue[0].since) > patienceOf(w.r, w.since)/2
}

// endBy shortens the waits of all writes in a queue, so that they end at t or earlier.
func endBy(queue []waitingWrite, t time.Time) {
	for i := range queue {
		if queue[i].until.After(t) {
			queue[i].until = t
		}
	}
}

// patienceOf is how long r may wait. Nobody can tell how long its commit will take on a disk that is behind.
func patienceOf(r *wire.Request, now time.Time) time.Duration {
	if r.Ticket.Deadline.IsZero() {
		return diskPatience
	}
	return min(diskPatience, r.Ticket.BeginBy(r.Ticket.Guess(now)).Sub(now))
}

// addAhead calls fn, and puts the writes that it adds ahead of those that wait already.
func (q *writeQueues) addAhead(fn func()) {
	later := q.queues
	clear(q.queues[:])
	fn()
	for class, queue := range later {
		q.queues[class] = append(q.queues[class], queue...)
	}
}

// first returns the oldest write of a class that has one.
func (q *writeQueues) first(class writeClass) waitingWrite { return q.queues[class][0] }

// pop removes that write, and hands it to fn.
func (q *writeQueues) pop(class writeClass, fn func(*wire.Request)) {
	r := q.first(class).r
	q.queues[class][0] = waitingWrite{}
	q.queues[class] = q.queues[class][1:]
	q.count(-1)
	q.dequeued = r
	fn(r)
	q.dequeued = nil
}

// hasWaited reports whether pop is handing out r, which must not be queued again.
func (q *writeQueues) hasWaited(r *wire.Request) bool { return r == q.dequeued }

func (q *writeQueues) count(change int) {
	q.total += change
	q.valve.Waiting.Add(int64(change))
}

// dropOverdue hands to refuse the writes that have less time than those before them, and have used it up.
func (q *writeQueues) dropOverdue(now time.Time, refuse func(*wire.Request)) {
	if now.Sub(q.swept) < pressure.Recheck/2 {
		return
	}
	q.swept = now
	for class := range writeClasses {
		q.queues[class] = slices.DeleteFunc(q.queues[class], func(w waitingWrite) bool {
			if !now.After(w.until) || w.r.Ticket.MustRun() {
				return false
			}
			q.count(-1)
			refuse(w.r)
			return true
		})
	}
}

// wakeAfter has wake called, unless that is due already.
func (q *writeQueues) wakeAfter(wait time.Duration) {
	switch {
	case q.due:
	case wait == 0:
		q.wake()
	case q.timer == nil:
		q.timer = time.AfterFunc(wait, q.wake)
	default:
		q.timer.Reset(wait)
	}
	q.due = true
}

// wakeAgain ends the work that wake has asked for. It frees the empty queues, and asks again after wait if writes are left.
func (q *writeQueues) wakeAgain(wait time.Duration) {
	for class := range writeClasses {
		if !q.has(class) {
			q.queues[class] = nil
		}
	}
	q.due = false
	if !q.empty() {
		q.wakeAfter(wait)
	}
}

// stop ends the timer, and hands all writes to refuse.
func (q *writeQueues) stop(refuse func(*wire.Request)) {
	if q.timer != nil {
		q.timer.Stop()
	}
	for class := range writeClasses {
		for q.has(class) {
			q.pop(class, refuse)
		}
	}
}
