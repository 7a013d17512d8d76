package slot

import (
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/host/internal/fairqueue"
)

// expiryGap is the least time between two searches for calls whose time is up.
const expiryGap = 2 * time.Millisecond

// now is the clock of the inbox's calls.
func (b *inbox) now() time.Duration { return time.Since(b.born) }

// describe returns r as a call of the fair queue, which adds the time that r needs to run.
func (b *inbox) describe(r *wire.Request) fairqueue.Call {
	c := fairqueue.Call{Request: r, Limit: fairqueue.Never}
	if t := &r.Ticket; !t.MustRun() && !t.Deadline.IsZero() {
		c.Limit = t.BeginBy(0).Sub(b.born)
	}
	return c
}

// offerCall is offer for a caller's request. One that has entered either runs or goes to refuse, possibly at once.
func (b *inbox) offerCall(r *wire.Request) entry {
	b.pending.Add(1) // first, so that no borrower overtakes it
	now := b.now()
	c := b.describe(r)
	b.mu.Lock()
	if refusal := b.admit(message{req: r}); refusal != entered {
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
	return entered
}

// putBack has a call that has left the inbox wait again, ahead of the others of its key; false if the inbox is closed.
func (b *inbox) putBack(r *wire.Request) bool {
	return b.readmit(r, b.calls.PutBack)
}

// resume is putBack for the commands that have waited for a link, which return oldest first.
func (b *inbox) resume(r *wire.Request) bool {
	return b.readmit(r, func(c fairqueue.Call) {
		b.arrivals++
		c.Seq = b.arrivals
		b.calls.Resume(c)
	})
}

// readmit calls add with mu held, unless the inbox is closed.
func (b *inbox) readmit(r *wire.Request, add func(fairqueue.Call)) bool {
	now := b.now()
	c := b.describe(r)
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
func (b *inbox) refuseAll(calls ...*wire.Request) {
	for _, r := range calls {
		b.pending.Add(-1)
		b.refuse(r)
	}
}

// expireBy has expire run no later than at limit. mu is held.
func (b *inbox) expireBy(limit, now time.Duration) {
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
func (b *inbox) stopExpiry() {
	if b.expiry != nil {
		b.expiry.Stop()
	}
}

// expire refuses the calls whose time is up. The worker cannot do that: it may be in a slow handler until their callers
// have given up, and those would not know that nothing has run.
func (b *inbox) expire() {
	b.mu.Lock()
	now := b.now()
	refused, next := b.calls.Expire(now)
	b.expiresAt = fairqueue.Never
	b.expireBy(max(next, now+expiryGap), now)
	emptied := len(refused) > 0 && b.waiting() == 0
	b.mu.Unlock()
	if emptied {
		b.offer(message{do: func(*Vnode) {}}) // the watchdog finds a stuck worker only while something waits for it
	}
	b.refuseAll(refused...)
}

// endCall charges the call that has run to its key.
func (b *inbox) endCall() {
	now := b.now()
	b.mu.Lock()
	defer b.mu.Unlock()
	b.callTime += b.calls.End(now)
	if b.callTime >= shortTurn {
		b.callTime = 0
		b.overdue = b.arrivals
	}
}

// HasCommands reports whether callers' commands wait for the worker or a link. What is posted later may run before them.
func (v *Vnode) HasCommands() bool {
	v.inbox.mu.Lock()
	defer v.inbox.mu.Unlock()
	return v.inbox.calls.Has(wire.OpCommand) || v.links.hasWaiting()
}

// hasPacedCalls reports whether calls wait for a flush, or for this leader to apply its log. Worker only.
func (v *Vnode) hasPacedCalls() bool {
	leads := v.Log() != nil && v.Log().Ready()
	return v.waiting.has(callerWrite) || leads && slices.ContainsFunc(v.held.requests, func(r *wire.Request) bool { return r.Ticket.TakesTurns() })
}

const drainPoll = 2 * time.Millisecond

// Drain waits until the worker has run all that is queued, commands included; false if the vnode has stopped. It is for a
// vnode that gets no new commands.
func (v *Vnode) Drain() bool {
	for {
		var more bool
		ran := v.Do(func(v *Vnode) { more = v.HasCommands() || v.hasPacedCalls() })
		if !ran || !more {
			return ran
		}
		time.Sleep(drainPoll)
	}
}

// RunsSlowCalls reports whether something posted now would probably wait for a slow handler. Worker only.
func (v *Vnode) RunsSlowCalls() bool { return v.inbox.slow && !v.inbox.borrowed }
