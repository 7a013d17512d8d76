package client

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/slowcall"
)

// kv answers at once, so a late reply means that the node is in trouble. A call of another service may be late because
// its handler is slow, or because it waits in an inbox. Sending it again would only add load. So such a call gets all of
// its time at one node, and a query is hedged only if that node fails a health check.

// mayBeSlow reports whether r runs an author's handler.
func (r *request) mayBeSlow() bool { return r.service != kvService }

// awaitsHandler reports whether one node gets all the time that r has left, because its handler may be slow.
func (c *Client) awaitsHandler(r *request, left time.Duration) bool {
	return r.mayBeSlow() && (r.op == wire.OpQuery || !slowcall.Urgent(left, &c.trips))
}

// handlerTimedOut reports whether the answer "deadline" means that a handler has had all the time of t.
func (c *Client) handlerTimedOut(r *request, t *try) bool {
	return r.mayBeSlow() && slowcall.TimedOut(t.begun, t.begun.Add(c.attemptTimeout(t.view, r, t.begun)))
}

// advise adds to the error of a query that has timed out what to do about it.
func (r *request) advise(err error) error {
	if r.op == wire.OpQuery && r.mayBeSlow() && !errors.Is(err, context.Canceled) {
		return fmt.Errorf("%w; %s", err, slowcall.QueryAdvice)
	}
	return err
}

// healthCheck asks a node whether it still reaches the replicas of a query that it has not answered.
type healthCheck struct {
	wanted    bool
	service   uint32
	partition uint16
	passed    *atomic.Bool // the outcome of the last ping; nil before the first
}

// checkHealth pings the node for a call that is due for a hedge, and postpones that hedge, unless the ping before has
// failed or is unanswered. l.mu is held.
func (l *link) checkHealth(c *call, now time.Duration) {
	check := &c.health
	if check.passed != nil && !check.passed.Load() {
		return
	}
	passed := new(atomic.Bool)
	check.passed = passed
	l.last++
	l.awaits[l.last] = func(a answer) { passed.Store(a.err == nil && a.code != wire.Unavailable) }
	h := wire.Header{
		Kind: wire.KindRequest, Op: wire.OpPing, ID: l.last, Service: check.service, Partition: check.partition, Sent: wire.SentAt(now),
	}
	if err := l.out.Offer(&h, nil, false); err != nil {
		delete(l.awaits, h.ID)
	}
	c.due = min(c.limit, now+slowcall.PingTime(l.peer.wait(hedgeAfter/2, 2), now-c.sent))
}
