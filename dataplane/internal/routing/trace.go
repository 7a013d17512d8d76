package routing

import (
	"context"
	"time"

	"github.com/ringcore/ringcore/dataplane/internal/cluster"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/tracing"
	"github.com/ringcore/ringcore/metadata/ring"
)

// A traced request costs allocations and calls; any other, a nil check. Spans of one command, at
// its coordinator and a replica:
//
//	command                    from its arrival to the answer
//	├ vnode command            until this node's vnode has run it, and its log is synced
//	├ replicate                until the other node has answered
//	│ └ vnode effect           at that node
//	└ hint                     for a slot that is away

// traceOf returns the trace context in ctx, or nil.
func (r *Router) traceOf(ctx context.Context) *wire.Trace {
	if r.Tracer == nil {
		return nil
	}
	return tracing.Parent(ctx, r.Tracer)
}

// traceName is the name of the span of a request to another node.
func traceName(op wire.Op, flags wire.Flags) string {
	switch {
	case op == wire.OpEffect && flags&wire.FlagFallback != 0:
		return "hint"
	case op == wire.OpEffect:
		return "replicate"
	case op == wire.OpRead:
		return "read replica"
	}
	return "forward"
}

// vnodeName is the name of the vnode's span for op.
func vnodeName(op wire.Op) string {
	switch op {
	case wire.OpCommand:
		return "vnode command"
	case wire.OpEffect:
		return "vnode effect"
	}
	return "vnode read"
}

// startSpan offers a call to the tracer. Each call is
// offered once, before its path is chosen: only a sampled one gives up the fast paths. from is the
// node that forwarded it, if any; such a call never starts a new trace. Nor does a delivery, whose calls have their own.
func (r *Router) startSpan(parent *wire.Trace, kind wire.SpanKind, op wire.Op, service uint32, call *wire.Call, from ring.NodeID) tracing.Work {
	if r.Tracer == nil {
		return tracing.Work{}
	}
	mayBegin := from == "" && call.Flags&wire.CallDeliver == 0
	if parent == nil && !mayBegin {
		return tracing.Work{}
	}
	name := "command"
	partition := -1
	if op == wire.OpQuery {
		name = "query"
	}
	if call.Flags&wire.CallRestore == 0 { // it has no key
		partition = int(r.Rings.Ring().Locate(call.Bucket, call.Key))
	}
	info, _ := r.Local.Service(service)
	about := wire.SpanInfo{Kind: kind, Service: info.Name, Partition: partition, Peer: string(from)}
	return tracing.Begin(r.Tracer, parent, tracing.Info{SpanInfo: about, Operation: name, Method: r.Meter.MethodName(service, op, call.Body)})
}

// ask sends a request of o to a peer, in a child span if o is recorded. A command takes its trace along in any case,
// for the deferred calls that it makes.
func (o *operation) ask(node ring.NodeID, h wire.Header, body []byte, until time.Time, done func(wire.Frame, error)) {
	if h.Op == wire.OpCommand {
		h.Trace = o.work.Trace
	}
	if o.work.Span != nil {
		about := wire.SpanInfo{Kind: wire.SpanClient, Service: o.info.Name, Partition: int(o.part), Peer: string(node)}
		if s := o.r.Tracer.Start(o.work.Trace, traceName(h.Op, h.Flags), about); s != nil {
			to := done
			h.Trace = s.Trace()
			done = func(f wire.Frame, err error) {
				code, _, reply := cluster.Outcome(f, err)
				tracing.End(s, code, reply)
				to(f, err)
			}
		}
	}
	o.r.Peers.Send(node, h, body, until, done)
}

// dispatch passes a request of o to the local vnode.
func (o *operation) dispatch(q *wire.Request) {
	q.SetTicket(o.ticketFor(o.ran || q.Call.Age > 0)) // see agedCall
	q.Trace = o.work.Trace
	var parent *wire.Trace
	if o.work.Span != nil {
		parent = o.work.Trace
	}
	o.r.dispatch(q, parent, wire.SpanInside, "")
}

// dispatch passes q to the local vnode, in a child span if parent is sampled.
func (r *Router) dispatch(q *wire.Request, parent *wire.Trace, kind wire.SpanKind, from ring.NodeID) {
	if parent.Sampled() && r.Tracer != nil {
		info, _ := r.Local.Service(q.Service)
		s := r.Tracer.Start(parent, vnodeName(q.Op), wire.SpanInfo{Kind: kind, Service: info.Name, Partition: int(q.Partition), Peer: string(from)})
		if to := q.Replier; s != nil {
			q.Trace = s.Trace()
			q.Replier = wire.ReplyFunc(func(code wire.Code, epoch uint64, body []byte) {
				tracing.End(s, code, body)
				to.Reply(code, epoch, body)
			})
		}
	}
	r.Local.Dispatch(q)
}
