package fairqueue

import (
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// Size is how many calls may wait.
const Size = 1024

// sheddingLasts is for how long after a refusal the queue counts as overloaded, if its calls are short.
const sheddingLasts = time.Second

// Add queues c, and returns the requests that are refused for it: its own, or those of a key or caller that has more calls
// waiting.
func (q *Queue) Add(c Call, now time.Duration) (refused []*wire.Request) {
	if q.staysShort(now) {
		q.short.add(c)
		return nil
	}
	q.sort()
	w := q.newWaiter(c)
	q.insert(w, w.line.last, nil)
	for !q.fits(w, now) {
		loser := w
		if q.canFinish(w, now, 2*w.line.costs.high) { // else others would give way in vain
			loser = w.line.loserTo(w)
		}
		refused = append(refused, q.refuse(loser, now))
		if loser == w {
			return refused
		}
	}
	if q.calls > Size && len(refused) == 0 {
		loser := w
		for _, line := range q.lines {
			loser = line.loserTo(loser)
		}
		refused = append(refused, q.refuse(loser, now))
	}
	return refused
}

// Expire removes the calls whose limit has passed. It also returns the earliest limit of the others.
func (q *Queue) Expire(now time.Duration) (refused []*wire.Request, next time.Duration) {
	next = Never
	q.drop(func(w *waiter) bool {
		if w.Limit > now {
			next = min(next, w.Limit)
			return false
		}
		refused = append(refused, w.Request)
		q.noteRefusal(w, now)
		return true
	})
	return refused, next
}

// Shedding reports whether the queue has lately refused a call. Until then it gives calls the benefit of the doubt, so
// that a burst can use all of its time.
func (q *Queue) Shedding(now time.Duration) bool { return now < q.sheddingUntil }

// noteRefusal precedes the removal of a call that is refused. It tells the call whether its key is overloaded. If not,
// another replica may well have the time for it.
func (q *Queue) noteRefusal(w *waiter, now time.Duration) {
	q.sheddingUntil = now + sheddingLasts + q.longest
	if q.isOneTooMany(w) {
		w.line.overloadedUntil = q.sheddingUntil
	}
	w.Request.KeyOverloaded = now < w.line.overloadedUntil
}

// isOneTooMany reports whether w is refused because of other calls of its key. It is not if all those together take less
// than a single call of another key. Nor is it if they have come with clearly more time: they may be a backlog that fits
// well, and w only in a hurry.
func (q *Queue) isOneTooMany(w *waiter) bool {
	oldest := w.line.first
	if oldest == w {
		oldest = w.next
	}
	ownWork := time.Duration(w.line.calls) * w.line.costs.high
	return oldest != nil && ownWork > q.longest && oldest.ticket().Allowed <= 2*w.ticket().Allowed
}

func (q *Queue) refuse(w *waiter, now time.Duration) *wire.Request {
	q.noteRefusal(w, now)
	return q.remove(w)
}

// fits reports whether w, the last of its line, is expected to finish in time.
//
// A queue that sheds admits a wait of only half of that time. A longer queue would do no more work, but every call would
// begin at its last moment, and one that is slower than expected would be wasted.
func (q *Queue) fits(w *waiter, now time.Duration) bool {
	left := w.Limit - now
	generousWait := time.Duration(q.calls+1) * max(q.longest, w.line.costs.high)
	if w.alone || generousWait <= left/2 {
		return true
	}
	wait := q.expectedWait(w.line, now)
	if q.Shedding(now) && wait > left/2 {
		return false
	}
	if w.line == q.running {
		wait += max(q.began+w.line.costs.mean-now, 0)
	}
	return q.canFinish(w, now, wait)
}

// canFinish reports whether w has the time to run after a wait.
func (q *Queue) canFinish(w *waiter, now, wait time.Duration) bool {
	cost := w.line.costs.high
	if cost == 0 && q.Shedding(now) {
		cost = q.newLines.high
	}
	return w.alone || now+wait+cost <= w.Limit
}

// expectedWait is how long the last call of a line waits for others that wait now. While the line works off its calls, each
// sibling gets as much time, if it has that much to do. So do the siblings of its caller. A new sibling gets at least one call.
func (q *Queue) expectedWait(line *flow, now time.Duration) time.Duration {
	var guess time.Duration
	if q.Shedding(now) {
		guess = q.newLines.mean
	}
	wait := time.Duration(line.calls-1) * line.costs.mean
	for f := line; f.parent != nil; f = f.parent {
		own := wait
		for _, sibling := range f.parent.children {
			switch {
			case sibling == f:
			case sibling.costs.known():
				wait += min(sibling.work(guess), own)
			default:
				wait += min(sibling.work(guess), max(own, guess))
			}
		}
	}
	return wait
}

// work is how long the calls below f will take. guess is the cost of those whose line does not know it.
func (f *flow) work(guess time.Duration) (sum time.Duration) {
	for _, child := range f.children {
		sum += child.work(guess)
	}
	switch {
	case f.first == nil:
		return sum
	case f.costs.known():
		return time.Duration(f.calls) * f.costs.mean
	}
	return time.Duration(f.calls) * guess
}

// weight is how many calls w's key and w's caller have waiting.
func (w *waiter) weight() int { return w.line.calls + w.caller.calls }

// loserTo returns which to refuse: the newest of the heaviest calls in the line f, or else w.
func (f *flow) loserTo(w *waiter) *waiter {
	for other := f.last; other != nil; other = other.prev {
		if other.givesWayTo(w) {
			w = other
		}
	}
	return w
}

// givesWayTo reports whether w is to be refused rather than other. Within a line, the caller with more calls gives way.
// But a connection may stand for many callers who all have the time to wait, and would lose most of their burst to a single
// hasty call. So it gives way only to a call that can wait as long.
func (w *waiter) givesWayTo(other *waiter) bool {
	switch {
	case w.ticket().MustRun():
		return false
	case other.ticket().MustRun():
		return true
	case w.line != other.line:
		return w.weight() > other.weight()
	case !w.ticket().EndUser && w.Limit > other.Limit:
		return false
	}
	return w.caller.calls > other.caller.calls+1
}

// Backlog is about how long the waiting calls will take.
func (q *Queue) Backlog() time.Duration {
	q.sort()
	return q.root.work(q.newLines.mean)
}

// Busiest returns a request of the line that has most work waiting, or nil. It is valid until the queue changes.
func (q *Queue) Busiest() (r *wire.Request) {
	q.sort()
	most := time.Duration(-1)
	for _, line := range q.lines {
		if work := line.work(max(q.newLines.mean, 1)); line.first != nil && work > most {
			most = work
			r = line.first.Request
		}
	}
	return r
}
