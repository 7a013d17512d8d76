package inbox

import (
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/host/internal/fairqueue"
)

// expiryGap is the least time between two searches for calls whose time is up.
const expiryGap = 2 * time.Millisecond

// Now is the clock of the inbox's calls.
func (b *Inbox[V]) Now() time.Duration { return time.Since(b.born) }

// describe returns r as a call of the fair queue, which adds the time that r needs to run. idle says that nothing else is
// outstanding.
//
// A call may arrive with its limit already past, as when it has waited for an election. An idle worker must still run it.
// So it gets a short turn, in which the worker's goroutine can wake before expire would refuse the call.
func (b *Inbox[V]) describe(r *wire.Request, now time.Duration, idle bool) fairqueue.Call {
	c := fairqueue.Call{Request: r, Limit: fairqueue.Never}
	t := r.Ticket()
	if t.MustRun() || t.Deadline.IsZero() {
		return c
	}
	c.Limit = t.BeginBy(0).Sub(b.born)
	if idle && c.Limit < now+fairqueue.ShortTurn {
		c.Limit = min(now+fairqueue.ShortTurn, t.Deadline.Sub(b.born))
	}
	return c
}

// OfferCall is Offer for a caller's request. One that has entered either runs or goes to refuse, possibly at once.
func (b *Inbox[V]) OfferCall(r *wire.Request) Entry {
	outstanding := b.pending.Add(1) // first, so that no borrower overtakes it
	now := b.Now()
	c := b.describe(r, now, outstanding == 1)
	b.mu.Lock()
	if refusal := b.admit(Message[V]{Request: r}); refusal != Entered {
		b.mu.Unlock()
		b.pending.Add(-1)
		return refusal
	}
	b.arrivals++
	c.Seq = b.arrivals
	refused := b.calls.Add(c, now)
	b.expireBy(c.Limit, now)
	b.notify()
	b.mu.Unlock()
	b.refuseAll(refused...)
	return Entered
}

// PutBack has a call that has left the inbox wait again, ahead of the others of its key; false if the inbox is closed.
func (b *Inbox[V]) PutBack(r *wire.Request) bool {
	return b.readmit(r, b.calls.PutBack)
}

// Resume is PutBack for the commands that have waited for a link, which return oldest first.
func (b *Inbox[V]) Resume(r *wire.Request) bool {
	return b.readmit(r, func(c fairqueue.Call) {
		b.arrivals++
		c.Seq = b.arrivals
		b.calls.Resume(c)
	})
}

// readmit calls add with mu held, unless the inbox is closed.
func (b *Inbox[V]) readmit(r *wire.Request, add func(fairqueue.Call)) bool {
	now := b.Now()
	c := b.describe(r, now, b.Outstanding() == 0)
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.closed {
		return false
	}
	b.pending.Add(1)
	add(c)
	b.expireBy(c.Limit, now)
	b.notify()
	return true
}

// refuseAll answers calls that have left the queue. mu must not be held, since a reply may lead to another request.
func (b *Inbox[V]) refuseAll(calls ...*wire.Request) {
	for _, r := range calls {
		b.pending.Add(-1)
		b.refuse(r)
	}
}

// expireBy has expire run no later than at limit. mu is held.
func (b *Inbox[V]) expireBy(limit, now time.Duration) {
	if limit >= b.expiresAt {
		return
	}
	b.expiresAt = limit
	if b.expiry == nil {
		b.expiry = time.AfterFunc(limit-now, b.expire)
		return
	}
	b.expiry.Reset(limit - now)
}

// stopExpiry ends the timer. mu is held.
func (b *Inbox[V]) stopExpiry() {
	if b.expiry != nil {
		b.expiry.Stop()
	}
}

// expire refuses the calls whose time is up. The worker cannot do that: it may be in a slow handler until their callers
// have given up, and those would not know that nothing has run.
func (b *Inbox[V]) expire() {
	b.mu.Lock()
	now := b.Now()
	refused, next := b.calls.Expire(now)
	b.expiresAt = fairqueue.Never
	b.expireBy(max(next, now+expiryGap), now)
	emptied := len(refused) > 0 && b.waiting() == 0
	b.mu.Unlock()
	if emptied {
		b.Offer(Message[V]{Do: func(V) {}}) // the watchdog finds a stuck worker only while something waits for it
	}
	b.refuseAll(refused...)
}

// endCall charges the call that has run to its key.
func (b *Inbox[V]) endCall() {
	now := b.Now()
	b.mu.Lock()
	defer b.mu.Unlock()
	b.callTime += b.calls.End(now)
	if b.callTime >= fairqueue.ShortTurn {
		b.callTime = 0
		b.overdue = b.arrivals
	}
}

// HasCommands reports whether callers' commands wait.
func (b *Inbox[V]) HasCommands() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.calls.Has(wire.OpCommand)
}

// Withdraw removes and returns the calls that are to leave a busy worker. The caller must answer them.
func (b *Inbox[V]) Withdraw(leaves func(*wire.Request) bool) (leaving []*wire.Request) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.calls.Len() > 0 || b.queue.hasRequest() {
		b.Progress.NoteRequest()
	}
	b.calls.Drop(func(c *fairqueue.Call) bool {
		if !leaves(c.Request) {
			return false
		}
		leaving = append(leaving, c.Request)
		b.pending.Add(-1)
		return true
	})
	return leaving
}

// longBacklog counts as a strain too, because callers with long deadlines are never refused.
const longBacklog = 500 * time.Millisecond

// Strained reports whether the inbox refuses calls or has a long backlog. If so, it shows busiest a call of the key that
// has most work waiting, which is valid only during that call. The victims of a handler that hangs do not count.
func (b *Inbox[V]) Strained(busiest func(*wire.Request)) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.calls.Len() == 0 || b.Progress.Busy() {
		return false
	}
	if !b.calls.Shedding(b.Now()) && b.calls.Backlog() < longBacklog {
		return false
	}
	busiest(b.calls.Busiest())
	return true
}
