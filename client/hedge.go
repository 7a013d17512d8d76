package client

import (
	"bytes"
	"context"
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// hedgeAfter is how long a node may take over a query before another one is asked too:
// longer than the node itself waits before it asks another replica.
const (
	hedgeAfter = 100 * time.Millisecond
	hedgeTrips = 3 // if those take longer
)

// hedge sends the query of the slow try t to the next node, if that is connected, on a new goroutine. A
// conclusive reply is delivered to request id of l. Any other is dropped, since l's node may still succeed.
func (l *link) hedge(ctx context.Context, id uint64, r request, to *route, t try) {
	to.tried = append(to.tried, t.peer)
	p := t.view.pick(t.partition, to.tried)
	if p == nil || !p.usable() || !p.connected() || ctx.Err() != nil {
		return
	}
	to.tried = append(to.tried, p)
	t.peer = p
	t.begun = time.Now()
	// The caller may change key and body once it has an answer.
	r.call.Key = slices.Clone(r.call.Key)
	r.call.Body = bytes.Clone(r.call.Body)
	l.client.goroutines.Go(func() {
		if a := l.client.attempt(ctx, &r, nil, &t); a.err == nil && conclusive(a.code) {
			a.other = true
			l.deliver(id, a)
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
