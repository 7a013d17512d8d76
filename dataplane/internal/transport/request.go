package transport

import (
	"context"
	"crypto/x509"
	"sync"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/memory"
	"github.com/ringcore/ringcore/metadata/ring"
)

// Handler answers the requests of multiplexed connections.
type Handler interface {
	// Serve is called on the connection's reader, in arrival order, and must not block. r.Reply must be called
	// exactly once, possibly later.
	Serve(r *Request)
}

// Request is one request from a peer, a client or a non-member node. Body belongs to the handler.
type Request struct {
	wire.Header
	Body     []byte
	From     ring.NodeID // "" for a client; unverified for a non-member
	Deadline time.Time   // from the header's timeout, counted from arrival; zero if none

	conn    *conn
	arrived time.Time
	transit time.Duration // how long it was delayed before it arrived
	held    int           // bytes charged to the connection's budget for Body
	delayed bool          // it was in transit while the connection was silent

	mu      sync.Mutex // held for a few instructions
	replied bool
	ctx     context.Context // nil until asked for
	cancel  context.CancelFunc
}

// Reply ends the request; any goroutine may call it, exactly once. It never
// blocks. body must not be changed afterwards: it is written later, from where it is. The answer's epoch is epoch, the rest of its header the
// request's. A caller that does not read its answers gets Maybe instead of the
// long ones that no longer fit.
func (r *Request) Reply(code wire.Code, epoch uint64, body []byte) {
	if !r.finish() {
		r.conn.server.cfg.Logger.Error("request answered twice", "peer", r.From, "kind", r.Op, "err", code.String())
		return
	}
	if r.Op == wire.OpAwait && !code.Transient() && code != wire.Unauthenticated && code != wire.Forbidden {
		if denied := r.conn.authorize(r); denied != nil { // the client's rights have ended since it asked
			code, body = denied.Code, []byte(denied.Message)
		}
	}
	r.conn.reply(r, code, epoch, body)
}

// Chunk sends one piece of a long answer, a copy; Reply must follow the last one. It
// blocks while the connection's write queue is full, and fails once the
// connection is gone. One goroutine at a time; not on the connection's reader.
func (r *Request) Chunk(body []byte, last bool) error {
	if err := r.conn.authorize(r); err != nil { // the client's rights have ended since it asked
		return err
	}
	h := r.answer(wire.KindChunk)
	if last {
		h.Flags = wire.FlagLast
	}
	return r.conn.out.Wait(&h, body)
}

// Context is done when the connection is gone, the deadline has passed or the
// request has been answered.
func (r *Request) Context() context.Context {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.ctx != nil {
		return r.ctx
	}
	if r.Deadline.IsZero() {
		r.ctx, r.cancel = context.WithCancel(r.conn.ctx)
	} else {
		r.ctx, r.cancel = context.WithDeadline(r.conn.ctx, r.Deadline)
	}
	if r.replied {
		r.cancel()
	}
	return r.ctx
}

// FirstEpoch is the first epoch other than 0 that a request on r's connection has named.
func (r *Request) FirstEpoch() uint64 { return r.conn.firstEpoch.Load() }

// Notes is what the Handler keeps about r's connection, for as long as that lasts.
func (r *Request) Notes() *sync.Map { return &r.conn.notes }

// finish reports whether this is the first answer, and ends the context.
func (r *Request) finish() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.replied {
		return false
	}
	r.replied = true
	if r.cancel != nil {
		r.cancel()
	}
	return true
}

// answer is the header of an answer to r.
func (r *Request) answer(kind wire.Kind) wire.Header {
	h := r.Header
	h.Kind = kind
	h.Flags = 0
	h.TimeoutMS = 0
	h.Cluster = r.conn.server.check
	h.Trace = nil
	return h
}

// Certificate is the caller's verified certificate; nil if it has none.
func (r *Request) Certificate() *x509.Certificate { return certificate(r.conn.c) }

// RemoteAddr is where the caller has connected from.
func (r *Request) RemoteAddr() string { return r.conn.c.RemoteAddr().String() }

// Origin tells a router what it must know of a Request's sender.
type Origin struct{ *Request }

// Arrival returns when the request arrived, its delay in transit, and whether a stall caused that. The sender may
// then have retried elsewhere.
func (o Origin) Arrival() (at time.Time, transit time.Duration, delayed bool) {
	return o.arrived, o.transit, o.delayed
}

// Gone reports whether the sender may have given up: the connection is closed, or it or this process has stalled
// since t.
func (o Origin) Gone(t time.Time) bool {
	now := time.Now()
	pauses := &o.conn.server.pauses
	pauses.note(now) // any goroutine may be the first to run after a pause
	return o.conn.ctx.Err() != nil || o.conn.silence.since(t, now) || pauses.since(t, now)
}

// Budget is the memory budget of the connection; nil for none.
func (o Origin) Budget() *memory.Budget { return o.conn.budget }

// Connection returns a comparable value that stands for the request's connection.
func (o Origin) Connection() any { return o.conn }

// Recycle passes the request's memory and the present time on to the connection's next request. A handler that has
// replied within Serve may call it as its last step.
func (o Origin) Recycle(now time.Time) {
	o.conn.free = o.Request
	o.conn.now = now
	o.Body = nil
}
