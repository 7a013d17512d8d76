package client

import (
	"bytes"
	"context"
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
)

// hedgeAfter is how long a node may take over a query before another one is asked too:
// longer than the node itself waits before it asks another replica.
const hedgeAfter = 100 * time.Millisecond

// hedge is what it takes to ask another node while a query waits for the first.
type hedge struct {
	view      *view
	partition ring.Partition
	request   *request
	route     *route
}

// begin sends the query to the next node, if that is connected, on a new goroutine. A conclusive
// reply is delivered to request id of l. Any other is dropped, since l's node may still succeed.
func (h *hedge) begin(ctx context.Context, l *link, id uint64) {
	c, v, partition, r := l.client, h.view, h.partition, *h.request
	p := v.pick(partition, h.route.tried)
	if p == nil || !p.usable() || !p.connected() {
		return
	}
	h.route.tried = append(h.route.tried, p)
	// The caller may change them once it has an answer.
	r.call.Key, r.call.Body = slices.Clone(r.call.Key), bytes.Clone(r.call.Body)
	c.spawn(func() {
		f, err := c.attempt(ctx, v, p, partition, &r, nil)
		if err == nil && conclusive(f.Code) {
			l.deliver(id, answer{frame: f, other: true})
		}
	})
}

// conclusive reports whether every node would give an answer with that code.
func conclusive(code wire.Code) bool {
	switch code {
	case wire.OK, wire.NotFound, wire.BadRequest, wire.TooLarge, wire.NotSupported:
		return true
	}
	return false
}

// deliver passes a to the caller waiting for request id, if there is one.
func (l *link) deliver(id uint64, a answer) {
	if a.frame.Code == wire.Unauthenticated {
		l.replace(errCredentials)
	}
	l.mu.Lock()
	c := l.takeCall(id)
	trip, pinged := l.pinged(id)
	spent := l.spent()
	l.mu.Unlock()
	if pinged {
		l.peer.measured(trip)
	}
	if c != nil {
		a.item = c.item
		c.done <- a
	}
	if spent != nil {
		l.fail(spent)
	}
}
