package transport

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/socket"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/auth"
	"github.com/ringcore/ringcore/internal/memory"
	"github.com/ringcore/ringcore/internal/platform/outbox"
	"github.com/ringcore/ringcore/metadata/ring"
)

// conn is an accepted multiplexed connection from a peer, a client or a non-member node.
type conn struct {
	server  *Server
	c       net.Conn
	kind    byte
	from    ring.NodeID
	opened  time.Time
	handler Handler
	out     *outbox.Outbox
	slot    *socket.Slot    // nil for a peer, which is never evicted
	session *auth.Session   // nil for a node, and without security
	ctx     context.Context // done when the connection is gone

	// Only the reading goroutine uses this group.
	frames   *wire.Reader
	timed    bool // reading has a deadline
	transit  transit
	receipts receipts
	spare    []Request // for short requests
	free     *Request  // for the next request; see Origin.Recycle. May be nil
	now      time.Time // a reading of the clock that is fresh enough for the next request; else zero

	silence     silence
	budget      *memory.Budget
	maxInFlight int64
	maxBytes    int64        // of the bodies of requests under way
	inFlight    atomic.Int64 // requests without an answer yet
	bytes       atomic.Int64 // bytes in the bodies of unanswered requests
	goAway      goAway
	awaits      awaits
	firstEpoch  atomic.Uint64 // see Request.FirstEpoch
	notes       sync.Map
}

// serve reads requests until the connection ends, and says why it did. It owns
// the writer's goroutine, and closes c.
func (c *conn) serve(cancel context.CancelFunc) error {
	var writer sync.WaitGroup
	var writeErr error
	writer.Go(func() {
		writeErr = c.out.Run()
		_ = c.c.Close() // wakes the reader
	})
	err := c.read()
	cancel()
	c.awaits.close()
	c.out.Close()
	_ = c.c.Close()
	writer.Wait()
	return errors.Join(err, writeErr)
}

// Read records activity on the connection. A long request may take any time, as long as some
// bytes arrive every readTimeout.
func (c *conn) Read(p []byte) (int, error) {
	if long := c.frames.Long(); long || c.timed {
		var until time.Time
		if long {
			until = time.Now().Add(readTimeout)
		}
		if err := c.c.SetReadDeadline(until); err != nil {
			return 0, err
		}
		c.timed = long
	}
	n, err := c.c.Read(p)
	if n > 0 {
		c.now = time.Now()
		c.silence.note(c.now)
		c.confirmArrival(c.now)
	}
	return n, err
}

func (c *conn) read() error {
	batch := outbox.Batch{Frames: c.frames, Out: c.out, Slot: c.slot}
	defer batch.End()
	for {
		f, err := batch.Next()
		if err != nil {
			return fmt.Errorf("read request: %w", err)
		}
		if err := c.handle(f); err != nil {
			held, _ := c.frames.Held()
			c.budget.Give(held)
			return err
		}
		if c.out.Full() { // back-pressure: the caller is not reading its replies
			batch.End()
			c.out.WaitRoom()
			c.now = time.Time{}
		}
	}
}

// handle checks one frame and passes it on; an error closes the connection.
func (c *conn) handle(f wire.Frame) error {
	if f.Kind != wire.KindRequest {
		return fmt.Errorf("frame of kind %d where a request was expected", f.Kind)
	}
	if !c.slot.Begin() {
		return net.ErrClosed
	}
	held, room := c.frames.Held()
	r := c.newRequest(len(f.Body))
	now := c.now
	c.now = time.Time{}
	if now.IsZero() {
		now = time.Now()
	}
	age := c.transit.age(now, f.Sent)
	c.silence.note(now) // the frame may come from the reader's buffer
	*r = Request{Header: f.Header, Body: f.Body, From: c.from, conn: c, held: held, arrived: now, transit: age, delayed: c.silence.overlaps(now, age)}
	if c.firstEpoch.Load() == 0 {
		c.firstEpoch.Store(f.Epoch)
	}
	if timedFromArrival(f.Op) {
		age = 0
	}
	late := f.TimeoutMS > 0 && age >= f.Timeout()
	if late && age > longTransit && c.silence.overlaps(now, age-longTransit) {
		return fmt.Errorf("a request took %v to arrive, which is longer than its timeout, and the connection was silent meanwhile: check the network", age)
	}
	if f.TimeoutMS > 0 {
		r.Deadline = now.Add(f.Timeout() - age)
	}
	var inFlight, bytes int64
	if r.Op == wire.OpAwait {
		c.awaits.add(r)
	} else {
		inFlight = c.inFlight.Add(1)
		bytes = c.bytes.Add(int64(len(r.Body)))
	}
	c.goAway.unanswered.Add(1)
	denied := c.authorize(r)
	cfg := &c.server.cfg
	switch {
	case c.kind == wire.ConnPeer && f.Cluster != c.server.check:
		return otherCluster(f.Cluster, c.server.check)
	case denied != nil && room: // without room the body was skipped
		r.Reply(denied.Code, 0, []byte(denied.Message))
	case c.kind == wire.ConnClient && f.Cluster != c.server.check && f.Cluster != 0:
		r.Reply(wire.WrongCluster, cfg.Epoch(), []byte("the request is meant for another cluster"))
	case f.Op == wire.OpPing && c.kind == wire.ConnPeer && cfg.Clocks != nil:
		r.Reply(wire.OK, cfg.Epoch(), cfg.Clocks.report())
	case f.Op == wire.OpPing && c.kind != wire.ConnStrange && f.Service == 0: // the router answers one for a service
		r.Reply(wire.OK, cfg.Epoch(), nil)
	case f.Op == wire.OpCancel && len(f.Body) == 8:
		c.awaits.cancel(binary.BigEndian.Uint64(f.Body))
		r.Reply(wire.OK, cfg.Epoch(), nil)
	case c.goAway.refusing.Load():
		r.Reply(wire.ShuttingDown, cfg.Epoch(), []byte(errGoAway.Error()))
	case late:
		r.Reply(wire.Deadline, cfg.Epoch(), []byte("the deadline passed before the request arrived"))
	case !room || !c.charge(r, bytes):
		r.Reply(wire.Overload, cfg.Epoch(), []byte(memory.Refusal().Message))
	case inFlight > c.maxInFlight || bytes > c.maxBytes:
		r.Reply(wire.Overload, cfg.Epoch(), []byte("too many requests under way on this connection"))
	default:
		c.handler.Serve(r)
	}
	return nil
}

// newRequest allocates a Request for a body of n bytes. Short ones come in groups, so one that lives long pins the
// bodies of its group.
func (c *conn) newRequest(n int) (r *Request) {
	switch {
	case n > shortBody:
		return new(Request)
	case c.free != nil:
		r = c.free
		c.free = nil
		return r
	case len(c.spare) == 0:
		c.spare = make([]Request, 8)
	}
	r = &c.spare[0]
	c.spare = c.spare[1:]
	return r
}

// charge takes a body of medium length from the budget if the connection has more than its
// allowance under way. The reader has charged long bodies.
func (c *conn) charge(r *Request, underWay int64) bool {
	if r.held > 0 || len(r.Body) <= shortBody || underWay <= memory.Allowance {
		return true
	}
	if !c.budget.Take(len(r.Body)) {
		return false
	}
	r.held = len(r.Body)
	return true
}

// reply queues the one answer to r.
func (c *conn) reply(r *Request, code wire.Code, epoch uint64, body []byte) {
	defer c.goAway.unanswered.Add(-1)
	c.slot.End(socket.IdleGrace)
	if r.Op == wire.OpAwait {
		c.awaits.take(r.ID)
	} else {
		c.inFlight.Add(-1)
		c.bytes.Add(-int64(len(r.Body)))
	}
	c.budget.Give(r.held)
	h := r.answer(wire.KindReply)
	h.Code = code
	h.Epoch = epoch
	if c.callerUnreachable() {
		h.Flags |= wire.FlagUnreached
	}
	switch {
	case len(body) <= wire.MaxBody:
	case r.Op == wire.OpCommand && code == wire.OK: // TooLarge would promise that it has not run
		h.Code, body = wire.Maybe, []byte("the command has run, and its reply is longer than a frame may be")
	default:
		h.Code, body = wire.TooLarge, []byte("the answer is longer than a frame may be")
	}
	if c.out.Force(&h, body) == outbox.ErrFull {
		h.Code = wire.Maybe
		_ = c.out.Force(&h, []byte("the reply was dropped: unread replies take up all the memory that they may")) // short: fails only without a reader
	}
}

// authorize decides whether the client may make r now. It allows what nodes ask.
func (c *conn) authorize(r *Request) *wire.Error {
	if c.session == nil {
		return nil
	}
	return c.session.Allow(c.server.cfg.Need(r))
}
