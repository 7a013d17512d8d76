package client

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// call is a request that waits for its reply on a link. Whoever removes it from the link's calls
// answers it. Times count from Client.born.
type call struct {
	done chan answer // has room for errSlow and the answer, so that no sender blocks
	id   uint64
	end  int64  // its position in the link's window
	item *item  // set for a request of a batch, which does its own flushing
	body []byte // the encoded request; nil once the link shares it

	sent  time.Duration
	limit time.Duration // when it gets errLate
	due   time.Duration // limit, or the earlier time at which it gets errSlow
	last  time.Duration // the latest to which limit may be postponed; 0 if it may not

	health healthCheck
}

type answer struct {
	code  wire.Code
	other bool // another node gave it, to a hedge
	epoch uint64
	body  []byte
	err   error // there is no reply
	item  *item // the call's item

	woken *sync.WaitGroup // the reader that waits for the caller to run; may be nil
}

// result returns the reply's body, or why there is none: an *Error if the node has refused.
func (a *answer) result() ([]byte, error) {
	if a.err == nil && a.code != wire.OK {
		return nil, &Error{Code: a.code, Message: string(a.body), Epoch: a.epoch}
	}
	return a.body, a.err
}

// Failures of a link, by what happened to the request.
var (
	errUnsent = errors.New("the request was not sent")
	errLost   = errors.New("the connection broke with the request under way")
	errGoAway = errors.New("the node shuts down") // the node has run no request that it has not answered
	errLate   = errors.New("no answer in time")
	errSlow   = errors.New("no answer yet") // time for a hedge; the answer follows

	errCrowded = fmt.Errorf("%w: %w", errUnsent, &Error{Code: wire.Overload, Message: "too many are under way, or the link to the node cannot keep up with them: try again later, and call more slowly"})
)

func newCall() *call { return &call{done: make(chan answer, 2)} }

// schedule sets the times of a call that is sent now.
func (c *call) schedule(now, timeout time.Duration, hedged bool) {
	c.sent = now
	c.limit = now + min(timeout, never-now)
	c.due = c.limit
	switch {
	case hedged && c.health.wanted:
		c.due = min(c.limit, now+hedgeAfter/2)
	case hedged:
		c.due = min(c.limit, now+hedgeAfter)
	}
}

// roundTrip sends a request at the time now and waits for its answer. An error wraps errUnsent,
// errLost or errLate, the latter also if ctx ends. hedge, if not nil, is called if the answer is slow.
func (l *link) roundTrip(ctx context.Context, h *wire.Header, r *request, now time.Time, timeout time.Duration, hedge func(id uint64)) answer {
	c := l.client.calls.Get().(*call)
	defer l.release(c)
	c.health = healthCheck{wanted: r != nil && r.mayBeSlow(), service: h.Service, partition: h.Partition}
	c.schedule(now.Sub(l.client.born), timeout, hedge != nil)
	c.last = 0
	if r != nil {
		c.last = r.deadline.Sub(l.client.born)
		c.body = wire.AppendCall(slices.Grow(c.body, r.call.Size()), &r.call)
	}
	if r != nil && len(l.slots) >= sharesFrom {
		key := shareOf(r)
		waited, err := l.shares.take(ctx, key, l.freeSlots(), timeout/3)
		if err != nil {
			return answer{err: err}
		}
		defer func() { l.shares.give(key, l.freeSlots()) }()
		if waited {
			l.deductWait(h, c)
		}
	}
	if err := l.takeSlot(ctx, h, c); err != nil {
		return answer{err: err}
	}
	defer func() { <-l.slots }()
	var err error
	if l.mayWait(r) {
		err = l.sendWhenRoom(ctx, *h, r, c)
	} else {
		err = l.send(h, c)
	}
	if err != nil {
		return answer{err: err}
	}
	for {
		a := l.wait(ctx, c)
		if a.woken != nil {
			a.woken.Done()
			a.woken = nil
		}
		if !errors.Is(a.err, errSlow) {
			return a
		}
		hedge(c.id)
	}
}

// takeSlot waits until the link has room for c, for up to a third of its time. Under a lasting overload a longer wait
// would have every request sent just before its limit, and end with "maybe".
func (l *link) takeSlot(ctx context.Context, h *wire.Header, c *call) error {
	select {
	case l.slots <- struct{}{}:
		return nil
	default:
	}
	select {
	case l.slots <- struct{}{}:
		l.deductWait(h, c)
		return nil
	case <-time.After((c.limit - c.sent) / 3):
		return errCrowded
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", errUnsent, ctx.Err())
	}
}

func (l *link) freeSlots() int { return cap(l.slots) - len(l.slots) }

// deductWait corrects the times of a call that is sent later than scheduled.
func (l *link) deductWait(h *wire.Header, c *call) {
	now := time.Since(l.client.born)
	c.schedule(now, c.limit-now, c.due < c.limit)
	if h.TimeoutMS > 0 {
		h.SetTimeout(max(c.limit-now, time.Millisecond))
	}
}

func (l *link) wait(ctx context.Context, c *call) answer {
	if over := ctx.Done(); over != nil {
		select {
		case a := <-c.done:
			return a
		case <-over:
			l.abandon(ctx, c.id)
		}
	}
	return <-c.done
}

// abandon ends a call whose context has ended, unless it is answered already.
func (l *link) abandon(ctx context.Context, id uint64) {
	l.deliver(id, answer{err: fmt.Errorf("%w: %w", errLate, ctx.Err())})
}

// release returns c to the pool. Nobody may send to c.done any more.
func (l *link) release(c *call) {
	c.body = c.body[:0]
	if cap(c.body) > linkKeepBuffer {
		c.body = nil
	}
	l.client.calls.Put(c)
}

// deliver passes a to the caller waiting for request id, if there is one. It returns where that request ends in the window.
func (l *link) deliver(id uint64, a answer) (end int64) {
	if a.code == wire.Unauthenticated {
		l.replace(errCredentials)
	}
	l.mu.Lock()
	c := l.calls[id]
	delete(l.calls, id)
	if c != nil && id > l.overdue {
		l.recent--
	}
	end = arrivedBy(id, c)
	trip, pinged := l.pinged(id)
	spent := l.spent()
	l.mu.Unlock()
	if pinged {
		l.peer.measured(trip)
		l.latency.Note(trip)
		l.noteDistance(trip)
	}
	if c != nil {
		a.item = c.item
		if a.woken != nil && c.item == nil {
			a.woken.Add(1)
		}
		c.done <- a
	} else {
		l.endAwait(id, a)
	}
	if spent != nil {
		l.fail(spent)
	}
	return end
}

const (
	never       = time.Duration(math.MaxInt64)
	expirePause = time.Millisecond // the least time between two scans of a link's calls
)

// expireBy makes sure that expire runs no later than at. One timer serves all calls, and is rarely
// moved, because a new call is usually due after the others. l.mu is held.
func (l *link) expireBy(at time.Duration) {
	if at < l.expiry {
		l.expiry = at
		l.timer.Reset(at - time.Since(l.client.born))
	}
}

// expire notifies the calls that are slow, and ends those that are late.
func (l *link) expire() {
	var late []uint64
	l.mu.Lock()
	now := time.Since(l.client.born)
	next := never
	for id, c := range l.calls {
		if c.due <= now {
			l.postpone(c, now)
		}
		if c.limit <= now {
			late = append(late, id)
			continue
		}
		if c.due <= now && c.health.wanted {
			l.checkHealth(c, now)
		}
		if c.due <= now {
			c.due = c.limit
			c.done <- answer{err: errSlow, item: c.item}
		}
		next = min(next, c.due)
	}
	l.expiry = never
	l.expireBy(max(next, now+expirePause))
	l.mu.Unlock()
	for _, id := range late {
		l.deliver(id, answer{err: errLate})
	}
}
