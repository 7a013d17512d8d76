package transport

import (
	"bytes"
	"context"
	"encoding/binary"
	"maps"
	"slices"
	"sync"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/auth"
	"github.com/ringcore/ringcore/metadata/ring"
)

// A wire.OpAwait lasts until it is answered, cancelled by a wire.OpCancel, or its connection or credentials end. Neither
// side counts it among the requests in flight: the handler bounds those that it keeps.

// awaits holds the unanswered ones of an accepted connection.
type awaits struct {
	unwatch func() // stops watching the client's credentials; reader only

	mu   sync.Mutex // held for one map operation
	byID map[uint64]*Request
}

// add keeps r, with a body that does not pin the reader's buffer. Reader only.
func (a *awaits) add(r *Request) {
	if session := r.conn.session; session != nil && a.unwatch == nil {
		a.unwatch = session.Watch("query", auth.AnyUser(), a.cancelAll)
	}
	r.Body = bytes.Clone(r.Body)
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.byID == nil {
		a.byID = map[uint64]*Request{}
	}
	a.byID[r.ID] = r
}

// take removes a request; nil if there is none.
func (a *awaits) take(id uint64) *Request {
	a.mu.Lock()
	defer a.mu.Unlock()
	r := a.byID[id]
	delete(a.byID, id)
	return r
}

// cancel ends the context of a request, which makes its handler answer.
func (a *awaits) cancel(id uint64) {
	if r := a.take(id); r != nil {
		r.Context() // makes r.cancel, which no longer changes
		r.cancel()
	}
}

func (a *awaits) cancelAll() {
	a.mu.Lock()
	ids := slices.Collect(maps.Keys(a.byID))
	a.mu.Unlock()
	for _, id := range ids {
		a.cancel(id)
	}
}

// close follows the last add. Reader only.
func (a *awaits) close() {
	if a.unwatch != nil {
		a.unwatch()
	}
}

// Await is Send for a wire.OpAwait, which ends with ctx instead of a deadline. It fails without a connection to node.
func (p *Peers) Await(ctx context.Context, node ring.NodeID, h wire.Header, body []byte, done func(wire.Frame, error)) {
	x := p.peer(node)
	x.mu.Lock()
	l := x.link
	x.mu.Unlock()
	h.Kind = wire.KindRequest
	h.Cluster = p.check
	h.Sent = wire.SentAt(p.now())
	if why := p.cfg.Refuse(node, h.Service); why != "" {
		done(wire.Frame{}, wire.Errorf(wire.Unavailable, "%s", why))
	} else if l == nil || !l.await(ctx, &h, body, done) {
		done(wire.Frame{}, wire.Errorf(wire.Unavailable, "there is no open connection to node %s: retry later", node))
	}
}

// await queues a wire.OpAwait. If it reports false, done is not called.
func (l *link) await(ctx context.Context, h *wire.Header, body []byte, done func(wire.Frame, error)) bool {
	l.mu.Lock()
	if l.closed {
		l.mu.Unlock()
		return false
	}
	l.id++
	id := l.id
	h.ID = id
	queued := make(chan struct{}) // the cancellation must not overtake the request
	defer close(queued)
	stop := context.AfterFunc(ctx, func() {
		<-queued
		if done := l.takeAwait(id); done != nil {
			l.cancelAwait(id)
			done(wire.Frame{}, wire.Errorf(wire.Deadline, "the caller stopped waiting"))
		}
	})
	l.awaits[id] = func(f wire.Frame, err error) {
		stop()
		done(f, err)
	}
	l.mu.Unlock()
	if l.out.Offer(h, body, false) == nil || l.takeAwait(id) == nil {
		return true
	}
	stop()
	return false
}

// cancelAwait sends a wire.OpCancel, whose reply is ignored. If that fails, the wait ends with its time.
func (l *link) cancelAwait(id uint64) {
	l.mu.Lock()
	l.id++
	h := wire.Header{Kind: wire.KindRequest, Op: wire.OpCancel, ID: l.id, Cluster: l.peer.own.check}
	l.mu.Unlock()
	_ = l.out.Offer(&h, binary.BigEndian.AppendUint64(nil, id), false)
}

// takeAwait removes a pending wire.OpAwait and returns its callback; nil if there is none.
func (l *link) takeAwait(id uint64) func(wire.Frame, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	done := l.awaits[id]
	delete(l.awaits, id)
	return done
}
