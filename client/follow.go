package client

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"iter"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/follow"
)

// Follow subscribes to a query. It yields the current reply, and then each changed reply, as ringcore.Node.Follow does.
// The sequence ends with ErrClosed when the Client is closed. call.Timeout limits each read of the query, but not the
// time that Follow waits for a change.
func (c *Client) Follow(ctx context.Context, service string, call Call) iter.Seq2[[]byte, error] {
	id := wire.ServiceID(service)
	timeout := cmp.Or(call.Timeout, c.timeout())
	return follow.Replies(ctx, follow.Source{
		Query: func(ctx context.Context, call wire.Call) ([]byte, error) {
			deadline, _ := ctx.Deadline() // each query has one
			return c.do(ctx, &request{op: wire.OpQuery, service: id, name: service, call: call, safe: true}, time.Until(deadline))
		},
		Await: c.awaiter(id), Timeout: timeout, Closed: c.ctx.Done(), ErrClosed: ErrClosed,
		FixedTimeout: call.Timeout != 0 || c.ownTimeout,
	}, call.encode())
}

var errCannotAwait = wire.Errorf(wire.NotSupported, "the node is of a version that cannot wait for a change")

// awaiter returns the function that sends a wire.OpAwait of a service, to the node that most likely leads.
func (c *Client) awaiter(service uint32) follow.Await {
	return func(ctx context.Context, call wire.Call, done func([]byte, error)) {
		r := request{op: wire.OpAwait, service: service, call: call}
		v := c.view.Load()
		partition := v.ring.Locate(call.Bucket, call.Key)
		var l *link
		if p := v.pick(partition, nil); p != nil {
			l = p.line(c.long(&request{op: wire.OpQuery, call: call})).open()
		}
		if l == nil { // the next query connects
			done(nil, errUnsent)
			return
		}
		h := c.header(ctx, v, l, partition, &r, 0)
		h.TimeoutMS = 0
		if err := l.await(ctx, &h, wire.AppendCall(nil, &call), done); err != nil {
			done(nil, err)
		}
	}
}

// await sends a wire.OpAwait. It takes no slot and has no time limit: tend notices a node that hangs. After an error
// done is not called.
func (l *link) await(ctx context.Context, h *wire.Header, body []byte, done func([]byte, error)) error {
	if !l.canAwait {
		return errCannotAwait
	}
	l.mu.Lock()
	if err := cmp.Or(l.err, l.retired); err != nil {
		l.mu.Unlock()
		return fmt.Errorf("%w: %w", errUnsent, err)
	}
	l.last++
	id := l.last
	h.ID = id
	h.Sent = wire.SentAt(time.Since(l.client.born))
	flush, _ := l.out.Push(h, body, false)
	stop := context.AfterFunc(ctx, func() {
		if l.endAwait(id, answer{err: ctx.Err()}) {
			l.cancelAwait(id)
		}
	})
	l.awaits[id] = func(a answer) {
		stop()
		if a.err == nil && a.code != wire.OK {
			a.err = &Error{Code: a.code, Message: string(a.body), Epoch: a.epoch}
			a.body = nil
		}
		done(a.body, a.err)
	}
	l.mu.Unlock()
	if flush {
		l.out.Flush()
	}
	return nil
}

// cancelAwait sends a wire.OpCancel, whose reply is ignored. If that fails, the wait ends with its time.
func (l *link) cancelAwait(id uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.last++
	_ = l.out.Offer(&wire.Header{Kind: wire.KindRequest, Op: wire.OpCancel, ID: l.last}, binary.BigEndian.AppendUint64(nil, id), false)
}

// endAwait passes a to the caller of a wire.OpAwait; false if there is none of that id.
func (l *link) endAwait(id uint64, a answer) bool {
	l.mu.Lock()
	done := l.awaits[id]
	delete(l.awaits, id)
	l.mu.Unlock()
	if done != nil {
		done(a)
	}
	return done != nil
}
