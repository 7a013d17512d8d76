package dataplane

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/socket"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/auth"
	"github.com/ringcore/ringcore/internal/memory"
	"github.com/ringcore/ringcore/internal/outbox"
	"github.com/ringcore/ringcore/metadata/ring"
)

// conn is an accepted multiplexed connection from a peer, a client or a non-member node.
type conn struct {
	c       net.Conn
	kind    byte
	from    ring.NodeID
	handler Handler
	epoch   func() uint64
	clocks  *Clocks   // supplies the time for replies to a peer's pings; may be nil
	live    *Liveness // of a peer's connection, like the next; may be nil
	opened  time.Time
	check   uint32 // short form of this node's cluster id
	log     *slog.Logger
	out     *outbox.Outbox
	slot    *socket.Slot    // nil for a peer, which is never evicted
	ctx     context.Context // done when the connection is gone

	session *auth.Session // nil for a node, and without security
	need    func(*Request) (string, auth.Need)

	transit     transit // reader only, like the next
	lull        lull
	spare       []Request // for short requests: an allocation serves several
	free        *Request  // see Request.recycle
	now         time.Time // a reading of the clock that is fresh enough for the next request; else zero
	frames      *wire.Reader
	timed       bool // reading has a deadline
	budget      *memory.Budget
	maxInFlight int64
	maxBytes    int64 // of the bodies of requests under way
	maxBody     int
	inFlight    atomic.Int64 // requests without an answer yet
	bytes       atomic.Int64 // of their bodies
	goAway      goAway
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
		c.lull.hear(c.now)
	}
	return n, err
}

func (c *conn) read() error {
	c.frames = wire.NewReader(c, c.maxBody)
	c.frames.Limit(c.budget)
	batch := outbox.Batch{Frames: c.frames, Out: c.out, Slot: c.slot}
	defer batch.End()
	for {
		f, err := batch.Next()
		if err != nil {
			return fmt.Errorf("read request: %w", err)
		}
		if err := c.take(f); err != nil {
			held, _ := c.frames.Held()
			c.budget.Give(held)
			return err
		}
		if c.out.Full() { // back-pressure: the caller is not reading its replies
			batch.End()
			c.out.WaitRoom()
			c.now = time.Now()
		}
	}
}

// take checks one frame and hands it on; an error closes the connection.
func (c *conn) take(f wire.Frame) error {
	if f.Kind != wire.KindRequest {
		return fmt.Errorf("frame of kind %d where a request was expected", f.Kind)
	}
	if !c.slot.Begin() {
		return net.ErrClosed
	}
	held, room := c.frames.Held()
	now, r := c.now, c.request(len(f.Body))
	if c.now = (time.Time{}); now.IsZero() {
		now = time.Now()
	}
	r.Header, r.Body, r.From, r.conn, r.arrived, r.held = f.Header, f.Body, c.from, c, now, held
	age := c.transit.age(now, f.Sent)
	c.lull.hear(now)
	r.transit, r.waited = age, c.lull.outlasted(now, age)
	late := f.TimeoutMS > 0 && age >= f.Timeout()
	if late && age > longTransit {
		return fmt.Errorf("a request was on its way for %v, longer than it had time", age)
	}
	if f.TimeoutMS > 0 {
		r.Deadline = now.Add(f.Timeout() - age)
	}
	inFlight, bytes := c.inFlight.Add(1), c.bytes.Add(int64(len(r.Body)))
	c.goAway.unanswered.Add(1)
	denied := c.authorize(r)
	switch {
	case c.kind == wire.ConnPeer && f.Cluster != c.check:
		return fmt.Errorf("frame of cluster check %08x on a connection of %08x", f.Cluster, c.check)
	case denied != nil && room: // without room the body was skipped
		r.Reply(denied.Code, 0, []byte(denied.Message))
	case c.kind == wire.ConnClient && f.Cluster != c.check && f.Cluster != 0:
		r.Reply(wire.WrongCluster, c.epoch(), []byte("the request is meant for another cluster"))
	case f.Op == wire.OpPing && c.kind == wire.ConnPeer && c.clocks != nil:
		r.Reply(wire.OK, c.epoch(), c.clocks.tell())
	case f.Op == wire.OpPing && c.kind != wire.ConnStrange:
		r.Reply(wire.OK, c.epoch(), nil)
	case c.goAway.refusing.Load():
		r.Reply(wire.ShuttingDown, c.epoch(), []byte(errGoAway.Error()))
	case late:
		r.Reply(wire.Deadline, c.epoch(), []byte("the deadline passed before the request arrived"))
	case !room || !c.charge(r, bytes):
		r.Reply(wire.Overload, c.epoch(), []byte(memory.Refusal().Message))
	case inFlight > c.maxInFlight || bytes > c.maxBytes:
		r.Reply(wire.Overload, c.epoch(), []byte("too many requests under way on this connection"))
	default:
		c.handler.Serve(r)
	}
	return nil
}

// charge takes a body of medium length from the budget if the connection has more than its
// allowance under way. The reader has charged long bodies.
func (c *conn) charge(r *Request, underWay int64) bool {
	if r.held > 0 || len(r.Body) <= spareBody || underWay <= memory.Allowance {
		return true
	}
	if !c.budget.Take(len(r.Body)) {
		return false
	}
	r.held = len(r.Body)
	return true
}

// Short requests are allocated in groups. One that lives long pins its group, with the bodies.
const (
	spareRequests = 8
	spareBody     = 512 // the longest body of a short one
)

// request allocates a Request for a body of n bytes.
func (c *conn) request(n int) *Request {
	if n > spareBody {
		return new(Request)
	}
	if r := c.free; r != nil {
		c.free = nil
		return r
	}
	if len(c.spare) == 0 {
		c.spare = make([]Request, spareRequests)
		if c.kind == wire.ConnPeer {
			replicas := make([]wire.Request, spareRequests)
			for i := range replicas {
				c.spare[i].replica = &replicas[i]
			}
		}
	}
	r := &c.spare[0]
	c.spare = c.spare[1:]
	return r
}

// recycle passes r's memory and the present time on to the connection's next request. A handler
// that has replied within Serve may call it as its last step.
func (r *Request) recycle(now time.Time) {
	r.conn.free, r.conn.now = r, now
	*r = Request{replica: r.replica}
}

// reply queues the one answer to r.
func (c *conn) reply(r *Request, code wire.Code, epoch uint64, body []byte) {
	defer c.goAway.unanswered.Add(-1)
	c.slot.End(socket.IdleGrace)
	c.inFlight.Add(-1)
	c.bytes.Add(-int64(len(r.Body)))
	c.budget.Give(r.held)
	h := r.answer(wire.KindReply)
	h.Code, h.Epoch = code, epoch
	if c.callerUnreachable() {
		h.Flags |= wire.FlagUnreached
	}
	if len(body) > wire.MaxBody {
		h.Code, body = wire.TooLarge, []byte("the answer is longer than a frame may be")
	}
	if c.out.Force(&h, body) == outbox.ErrFull {
		h.Code = wire.Maybe
		_ = c.out.Force(&h, []byte("the reply was dropped: unread replies take up all the memory that they may")) // short: fails only without a reader
	}
}
