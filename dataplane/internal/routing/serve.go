package routing

import (
	"errors"
	"fmt"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/memory"
	"github.com/ringcore/ringcore/internal/services/enduser"
	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/internal/waiting"
	"github.com/ringcore/ringcore/internal/waiting/classify"
	"github.com/ringcore/ringcore/metadata/ring"
)

// Inbound is a request that came over the network, and the way to answer it.
type Inbound struct {
	wire.Header
	Body     []byte
	From     ring.NodeID // "" for a client
	Deadline time.Time
	Origin   Origin // if nil, the sender is treated like a caller in this process
	To       wire.Replier
}

// Origin is the sender of an Inbound request. All methods but Recycle may be called from any goroutine.
type Origin interface {
	// Arrival returns when the request arrived, its delay in transit, and whether a stall caused that.
	Arrival() (at time.Time, transit time.Duration, delayed bool)
	// Gone reports whether the sender may have given up on this node since t.
	Gone(t time.Time) bool
	// Budget is charged for long replies; nil for none.
	Budget() *memory.Budget
	// Connection returns a comparable value that stands for the connection.
	Connection() any
	// Recycle ends the use of a request that was answered within Serve, at about now.
	Recycle(now time.Time)
}

// Serve answers OpCommand and OpQuery of clients and peers, and OpEffect, OpConsensus, OpBarrier, OpRead and
// OpHintStores of peers, and the health checks of clients. It does not block.
func (r *Router) Serve(in Inbound) {
	if in.From != "" && r.fromOtherSize(&in) {
		return
	}
	switch in.Op {
	case wire.OpCommand, wire.OpQuery:
		r.serveCall(in)
	case wire.OpEffect, wire.OpConsensus, wire.OpBarrier, wire.OpRead, wire.OpHintStores:
		r.serveReplica(in)
	case wire.OpPing:
		r.serveHealthCheck(in)
	default:
		r.refuse(in.To, fmt.Errorf("operation %d is not for the router", in.Op))
	}
}

// serveCall runs what a client or another router asks for. Only a router can ask a node to stand
// in for another; a client's FlagFallback is ignored.
func (r *Router) serveCall(in Inbound) {
	c, err := wire.ParseCall(in.Body)
	if err != nil {
		r.refuse(in.To, err)
		return
	}
	if in.From == "" {
		in.Flags &^= wire.FlagFallback
	}
	if c.Flags&wire.CallRestore != 0 && (in.From == "" || in.Op != wire.OpCommand || int(in.Partition) >= max(r.Rings.Ring().Q(), r.Rings.Ring().Policy.Split.To)) {
		r.refuse(in.To, errors.New("only nodes of the cluster may restore records"))
		return
	}
	switch {
	case c.Flags&wire.CallDeliver != 0 && in.Op == wire.OpCommand && in.From == "":
		r.refuse(in.To, errors.New("only nodes of the cluster may deliver messages"))
		return
	case in.From == "" && header.NamesUser(c.Body):
		r.refuse(in.To, enduser.ErrUnvouched)
		return
	case in.From == "" && header.FromLeader(c.Body):
		r.refuse(in.To, errors.New("only nodes of the cluster may call as a partition's leader"))
		return
	case c.Flags&wire.CallBatch == 0:
	case in.From == "":
		r.refuse(in.To, errors.New("only nodes of the cluster may send batches"))
		return
	case in.Op == wire.OpQuery:
		r.serveReadBatch(in.Service, &c, in.To)
		return
	}
	work := r.startSpan(in.Trace, wire.SpanServer, in.Op, in.Service, &c, in.From)
	if in.Origin != nil && work.Span == nil {
		arrived, transit, _ := in.Origin.Arrival()
		if a, ended := r.readNow(in.Op, in.Service, &c, in.Flags, arrived, in.Deadline, transit, in.From == ""); a.ended {
			in.To.Reply(a.code, a.epoch, a.body)
			in.Origin.Recycle(ended)
			return
		}
	}
	o := &operation{
		r: r, op: in.Op, service: in.Service, call: c, part: ring.Partition(in.Partition), flags: in.Flags,
		origin: in.Origin, to: in.To, from: in.From, epoch: ring.Epoch(in.Epoch), gen: ring.Gen(in.Gen), work: work,
	}
	if !in.Deadline.IsZero() {
		o.deadline = r.early(in.Deadline)
	}
	if in.Origin != nil {
		o.began, o.transit, o.delayed = in.Origin.Arrival()
		o.budget = in.Origin.Budget()
		o.received = in.Body
	}
	r.do(o)
}

// serveReplica passes a remote coordinator's request to the local vnode.
func (r *Router) serveReplica(in Inbound) {
	q := &wire.Request{
		Op: in.Op, Service: in.Service, Partition: in.Partition, Flags: in.Flags,
		Gen: in.Gen, Epoch: in.Epoch, Deadline: in.Deadline, Replier: in.To,
	}
	var err error
	switch {
	case in.From == "":
		err = errors.New("only nodes of the cluster may ask a replica")
	case int(in.Partition) >= r.Rings.Ring().Q():
		err = fmt.Errorf("there is no partition %d", in.Partition)
	case in.Op == wire.OpHintStores:
	case in.Op == wire.OpRead:
		if in.Flags&wire.FlagDigest != 0 {
			q.Flags &^= wire.FlagDigest
			if q.Replier, in.Body, err = stripDigest(in.To, in.Body); err != nil {
				break
			}
		}
		q.Call, err = wire.ParseCall(in.Body)
		q.For = q.Call.For
		q.SetTicket(r.ticketOfRead(q, in.Origin))
	case in.Flags&wire.FlagFallback != 0:
		q.For, q.Effect, err = parseHint(in.Body)
	default:
		q.Effect = in.Body
	}
	if err != nil {
		r.refuse(in.To, err)
		return
	}
	r.dispatch(q, in.Trace, wire.SpanServer, in.From)
}

// ticketOfRead returns the ticket of a remote coordinator's OpRead. That of a quick service hardly ever waits, so
// it is left to the vnode.
func (r *Router) ticketOfRead(q *wire.Request, origin Origin) *waiting.Ticket {
	if !r.mayBeSlow(q.Service) {
		return nil
	}
	info, _ := r.Local.Service(q.Service) // the vnode refuses an unknown one
	entering := classify.Request{Op: q.Op, Service: q.Service, Info: &info, Partition: q.Partition, Call: &q.Call}
	return new(r.ticketOf(entering, origin, time.Now(), q.Deadline))
}

func (r *Router) refuse(to wire.Replier, err error) {
	to.Reply(wire.BadRequest, r.Epoch(), []byte(err.Error()))
}
