package routing

import (
	"context"

	"github.com/ringcore/ringcore/dataplane/internal/cluster"
	"github.com/ringcore/ringcore/dataplane/wire"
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
	t, _ := ctx.Value(wire.TraceKey{}).(*wire.Trace)
	return t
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

// about returns the attributes of the operation's spans.
func (o *operation) about(kind wire.SpanKind, peer ring.NodeID) wire.SpanInfo {
	return wire.SpanInfo{Kind: kind, Service: o.info.Name, Partition: int(o.part), Peer: string(peer)}
}

// startSpan offers a call to the tracer, and returns its span; nil if it is not sampled. Each call is
// offered once, before its path is chosen: only a sampled one gives up the fast paths. from is the
// node that forwarded it, if any; such a call never starts a new trace.
func (r *Router) startSpan(parent *wire.Trace, kind wire.SpanKind, op wire.Op, service uint32, call *wire.Call, from ring.NodeID) wire.Span {
	if r.Tracer == nil || !parent.Sampled() && (parent != nil || from != "") {
		return nil
	}
	name, partition := "command", -1
	if op == wire.OpQuery {
		name = "query"
	}
	if call.Flags&wire.CallRestore == 0 { // it has no key
		partition = int(r.Rings.Ring().Locate(call.Bucket, call.Key))
	}
	info, _ := r.Local.Service(service)
	return r.Tracer.Start(parent, name, wire.SpanInfo{Kind: kind, Service: info.Name, Partition: partition, Peer: string(from)})
}

// traced starts a child span if the operation is traced. It puts the span's context in h, and
// wraps done to end the span.
func (o *operation) traced(h *wire.Header, node ring.NodeID, done func(wire.Frame, error)) func(wire.Frame, error) {
	if o.span == nil {
		return done
	}
	s := o.r.Tracer.Start(o.span.Trace(), traceName(h.Op, h.Flags), o.about(wire.SpanClient, node))
	if s == nil {
		return done
	}
	h.Trace = s.Trace()
	return func(f wire.Frame, err error) {
		code, _, _ := cluster.Outcome(f, err)
		s.End(code)
		done(f, err)
	}
}

// dispatch passes q to the local vnode, in a child span if parent is sampled.
func (r *Router) dispatch(q *wire.Request, parent *wire.Trace, kind wire.SpanKind, from ring.NodeID) {
	if parent.Sampled() && r.Tracer != nil {
		info, _ := r.Local.Service(q.Service)
		s := r.Tracer.Start(parent, vnodeName(q.Op), wire.SpanInfo{Kind: kind, Service: info.Name, Partition: int(q.Partition), Peer: string(from)})
		if to := q.Replier; s != nil {
			q.Replier = wire.ReplyFunc(func(code wire.Code, epoch uint64, body []byte) {
				s.End(code)
				to.Reply(code, epoch, body)
			})
		}
	}
	r.Local.Dispatch(q)
}

// parent returns the trace context for child spans; nil if the operation is not traced.
func (o *operation) parent() *wire.Trace {
	if o.span == nil {
		return nil
	}
	return o.span.Trace()
}
