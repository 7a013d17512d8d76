package routing

import (
	"cmp"
	"context"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/internal/cluster"
	"github.com/ringcore/ringcore/dataplane/internal/meter"
	"github.com/ringcore/ringcore/dataplane/socket"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/fastpath"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/waiting"
	"github.com/ringcore/ringcore/internal/waiting/classify"
	"github.com/ringcore/ringcore/metadata/ring"
)

// Config configures a Router. Only View is required; dataplane.RouterConfig documents the fields.
type Config struct {
	*cluster.View
	Reconciler Reconciler
	Clocks     Clocks // no write waits for the time if nil
	Absent     func(ring.NodeID) time.Duration
	Digests    func(ring.NodeID) bool
	Held       func(owner ring.NodeID, service uint32, p ring.Partition) bool
	Follows    func(service uint32, p ring.Partition) ring.NodeID
	AwaitHere  func(ctx context.Context, r *wire.Request)
	AwaitAt    func(ctx context.Context, node ring.NodeID, h wire.Header, body []byte, done func(wire.Frame, error))
	Buckets    func(bucket string) wire.BucketProps
	Cork       *socket.Cork
	Off        fastpath.Off
	Tracer     wire.Tracer
}

// Router routes requests to the vnodes that serve their keys, and replies once the requested
// quorum has. It is safe for concurrent use.
type Router struct {
	Config
	Meter meter.Meter // of the requests that have ended

	repairs  readRepair
	hedges   hedges
	pings    pings
	writes   writeBatcher
	load     load
	waits    waits
	ids      *rand.Rand    // of commands
	rotation atomic.Uint32 // spreads requests over equal nodes
	last     atomic.Bool   // see LastCalls

	stop       context.Context // ends with Close
	cancel     context.CancelFunc
	goroutines system.Group
}

// New returns a Router; its owner must Close it.
func New(c Config) *Router {
	if c.Absent == nil {
		c.Absent = func(ring.NodeID) time.Duration { return 0 }
	}
	if c.Digests == nil {
		c.Digests = func(ring.NodeID) bool { return false }
	}
	if c.Held == nil {
		c.Held = func(ring.NodeID, uint32, ring.Partition) bool { return false }
	}
	if c.Buckets == nil {
		c.Buckets = func(string) wire.BucketProps { return wire.BucketProps{} }
	}
	c.Cork = cmp.Or(c.Cork, new(socket.Cork))
	r := &Router{Config: c, ids: system.RequestIDs.Rand()}
	r.hedges.trips = c.Trips
	r.pings.sent = map[ring.NodeID]time.Time{}
	r.repairs.keys = map[repairKey]struct{}{}
	r.repairs.running = make(chan struct{}, repairsAtOnce)
	r.writes.queues = map[writeQueueID]*writeQueue{}
	r.stop, r.cancel = context.WithCancel(context.Background())
	r.waits.open, r.waits.cancel = context.WithCancel(r.stop)
	return r
}

// LastCalls makes new operations fail with ShuttingDown, so that callers try another node. Call
// it before closing the connections; see Idle.
func (r *Router) LastCalls() {
	r.last.Store(true)
	r.waits.cancel()
}

// Idle returns when all operations under way are answered, or after limit.
func (r *Router) Idle(limit time.Duration) {
	for end := time.Now().Add(limit); r.load.count() > 0 && time.Now().Before(end); {
		time.Sleep(2 * time.Millisecond)
	}
}

// Close fails the requests that are waiting for a retry, and returns when their callers have
// been answered. Requests at a vnode or a peer end when that replies.
func (r *Router) Close() {
	r.goroutines.Stop()
	r.cancel()
	r.goroutines.Close()
}

// backOff waits before another try, at most until the deadline; false if the router closes.
func (r *Router) backOff(tries int, deadline time.Time) bool {
	return system.Sleep(r.stop, min(cluster.Backoff(tries), time.Until(deadline)))
}

// do admits o and begins its first round. It ends o's span, if there is one.
func (r *Router) do(o *operation) {
	if r.last.Load() {
		o.reply(wire.ShuttingDown, []byte("the node shuts down"))
		return
	}
	o.slowQuery = o.op == wire.OpQuery && o.mayBeSlow()
	if err := r.load.take(&o.call, o.slowQuery); err != nil {
		o.reply(err.Code, []byte(err.Message))
		return
	}
	if o.origin == nil {
		o.began = time.Now()
	}
	info, ok := r.Local.Service(o.service)
	switch {
	case !ok && o.call.Age > 0: // a retry, whose sender would take BadRequest to mean that no try has run
		o.finish(wire.Unavailable, message("this node knows no such service"))
		return
	case !ok:
		o.finish(wire.BadRequest, message("this node knows no such service"))
		return
	case o.op != wire.OpCommand && o.op != wire.OpQuery:
		o.finish(wire.BadRequest, message("operation %d is neither a command nor a query", o.op))
		return
	}
	o.info = info
	props := r.Buckets(o.call.Bucket)
	props.Fill(&o.call, o.op == wire.OpQuery)
	restores := o.call.Flags&wire.CallRestore != 0
	if o.op == wire.OpCommand {
		o.blind = restores || !o.batch() && info.Blind != nil && info.Blind(o.call.Body)
		if o.blind && o.delayed {
			// The sender may have retried elsewhere, and a run under a new stamp would overwrite later
			// writes. A sender that is still waiting retries.
			o.finish(wire.Deadline, message("command dropped: the node or its connection was paused"))
			return
		}
		o.ran = o.call.Age > 0
		if o.call.ID == 0 {
			o.call.ID = max(r.ids.Uint64(), 1)
		}
	}
	if o.deadline.IsZero() {
		o.deadline = time.Now().Add(r.RequestTimeout())
	}
	g := r.Rings.Ring()
	if o.partitions == 0 && o.from == "" && o.batch() && g.Resized() != 0 && !locatedBy(g, &o.call) {
		o.finish(wire.Refused, resized())
		return
	}
	o.partitions = cmp.Or(o.partitions, int32(g.Q()))
	if !restores {
		o.part = g.Locate(o.call.Bucket, o.call.Key)
	}
	entering := classify.Request{Op: o.op, Service: o.service, Info: &o.info, Partition: uint16(o.part), Call: &o.call}
	o.ticket = r.ticketOf(entering, o.origin, o.began, o.usableUntil())
	o.planAt(o.began)
}

// ticketOf returns the ticket of a call that enters this node. origin is nil for a caller in this process.
func (r *Router) ticketOf(call classify.Request, origin Origin, arrived, deadline time.Time) waiting.Ticket {
	if origin != nil {
		call.Connection = origin.Connection()
	}
	t := call.Ticket()
	t.SetDeadline(deadline, arrived, r.Trips.Wait(waiting.CommitTime, roundtrip.Reply))
	return t
}

// answerTime is the most of a caller's timeout that is reserved for the reply's transit, unless nodes are far apart.
const answerTime = 100 * time.Millisecond

// early returns a time shortly before end, so that a reply sent then arrives before the deadline.
func (r *Router) early(end time.Time) time.Time {
	return end.Add(-min(time.Until(end)/10, r.Trips.Wait(answerTime, roundtrip.Reply)))
}

// Bounds of what a node does for all its callers together.
const (
	maxOperations     = 32 << 10  // commands and queries under way, twice a peer's
	maxOperationBytes = 256 << 20 // bytes in the keys and bodies of the operations under way
)

// load counts a node's operations in flight, from all listeners, and rejects those over its bounds. The
// bounds exceed those of any one vnode or peer, so a hung one cannot use them up.
type load struct {
	slowQueries atomic.Int64 // those whose handlers may be slow, which a resize does not wait for
	operations  atomic.Int64 // all others
	parked      atomic.Int64 // those of the others that wait for a resize
	bytes       atomic.Int64 // bytes in the keys and bodies of all operations
}

// UnderWay tells how many operations this node coordinates now, and the bytes of their keys and bodies.
func (r *Router) UnderWay() (operations, bytes int64) {
	return r.load.count(), r.load.bytes.Load()
}

func (l *load) count() int64 { return l.operations.Load() + l.slowQueries.Load() }

func (l *load) counter(slowQuery bool) *atomic.Int64 {
	if slowQuery {
		return &l.slowQueries
	}
	return &l.operations
}

// take admits an operation, or refuses it.
func (l *load) take(c *wire.Call, slowQuery bool) *wire.Error {
	size := callSize(c)
	l.counter(slowQuery).Add(1)
	bytes := l.bytes.Add(size)
	switch {
	case l.count() > maxOperations:
		l.give(c, slowQuery)
		return wire.Errorf(wire.Overload, "%d requests are under way at this node, which is the limit: retry later", maxOperations)
	case bytes > maxOperationBytes && bytes > size: // a single operation is admitted whatever its size
		l.give(c, slowQuery)
		return wire.Errorf(wire.Overload, "requests of %d bytes are under way at this node, and this one would exceed the limit: retry later", bytes-size)
	}
	return nil
}

// give releases what take counted.
func (l *load) give(c *wire.Call, slowQuery bool) {
	l.counter(slowQuery).Add(-1)
	l.bytes.Add(-callSize(c))
}

func callSize(c *wire.Call) int64 { return int64(len(c.Bucket) + len(c.Key) + len(c.Body)) }
