package slot

import (
	"context"
	"encoding/hex"
	"log/slog"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/calltrace"
	"github.com/ringcore/ringcore/internal/services/contain"
	"github.com/ringcore/ringcore/internal/tracing"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
)

// maxLoggedKey is how many bytes of a key a line of the log has.
const maxLoggedKey = 256

// Logger implements bridge.Host.
func (t *txn) Logger() *slog.Logger { return t.v.callLogger(t.owner(), t.handler.body, t.trace) }

// Logger also names a deferred call, and follows the handler into the trace of a run.
func (t *commandTx) Logger() *slog.Logger {
	if t.deferred != nil {
		return t.v.deferredLogger(t.deferred, t.currentTrace())
	}
	return t.v.callLogger(t.owner(), t.handler.body, t.currentTrace())
}

// currentTrace is the parent of what t's handler does now; nil unless that is traced.
func (t *commandTx) currentTrace() *wire.Trace {
	if t.run != nil {
		return t.run.parent
	}
	return t.trace
}

// callLogger returns a logger that names a call. It leaves out what the call does not have.
func (v *Vnode) callLogger(o hidden.Owner, body []byte, trace *wire.Trace) *slog.Logger {
	attrs := []any{"service", v.Service.Name}
	if o.Bucket != "" {
		attrs = append(attrs, "bucket", o.Bucket)
	}
	if len(o.Key) > 0 {
		attrs = append(attrs, "key", string(o.Key[:min(len(o.Key), maxLoggedKey)]))
	}
	if method := v.methodOf(body); method != "" {
		attrs = append(attrs, "method", method)
	}
	if trace != nil {
		attrs = append(attrs, "trace", hex.EncodeToString(trace.ID[:]))
	}
	return v.env.Log.With(attrs...)
}

func (v *Vnode) deferredLogger(c *calls.Call, trace *wire.Trace) *slog.Logger {
	return v.callLogger(c.Owner, c.Body, trace).With("kind", c.Kind.String(), "try", c.Tries+1)
}

// methodOf is the method that body calls. It is empty for a vnode on bytes, whose data could pass for a name.
func (v *Vnode) methodOf(body []byte) string {
	if _, typed := v.Service.Proto.(vnodes.Describer); !typed {
		return ""
	}
	return contain.Method(body)
}

// traceOfCalls returns the trace of the timers, messages and tasks that t's command makes.
func (t *commandTx) traceOfCalls() *calltrace.Link {
	trace := t.currentTrace()
	if trace == nil || t.Capability(calltrace.Capability) == 0 {
		return nil
	}
	trace = t.storable(trace)
	if t.run != nil {
		return calltrace.OfRun(trace, t.run.depth)
	}
	if t.deferred == nil {
		return calltrace.First(trace)
	}
	return t.deferred.Trace.Next(trace)
}

// storable returns trace with as much of its state as may be stored.
func (t *commandTx) storable(trace *wire.Trace) *wire.Trace {
	if t.Capability(calltrace.Capability) < calltrace.StateVersion {
		return trace.WithState("")
	}
	return trace.WithState(trace.State)
}

// Try is one try of a deferred call, as logs, traces and metrics show it.
type Try struct {
	v     *Vnode
	call  *calls.Call
	began time.Time
	work  tracing.Work
}

// BeginTry begins a try of c. End must follow.
func (v *Vnode) BeginTry(c *calls.Call) Try {
	return Try{v: v, call: c, began: time.Now(), work: v.offerTry(c)}
}

// offerTry offers a try of c to the tracer.
//
// Of the calls without a trace only a task may begin one, since the others include housekeeping. It does so only with a Carrier:
// other tracers leave no trace on a request that they have not sampled, and would sample its tasks again.
func (v *Vnode) offerTry(c *calls.Call) tracing.Work {
	tracer := v.env.Config.Tracer
	mayBegin := c.Kind == calls.Task && tracing.IsCarrier(tracer)
	if c.Trace == nil && !mayBegin {
		return tracing.Work{}
	}
	info := v.spanInfo(c.Kind.String(), v.methodOf(c.Body))
	info.Consumer = true
	if c.Trace == nil {
		return tracing.Begin(tracer, nil, info)
	}
	if c.Trace.Last() && c.Kind != calls.Task { // the chain may go on in a new trace
		linked := info
		linked.Links = appendLink(nil, &c.Trace.Parent)
		if work := tracing.Begin(tracer, nil, linked); work.Trace != nil {
			return work
		}
	}
	return tracing.Begin(tracer, &c.Trace.Parent, info)
}

// spanInfo describes a span of a deferred call or a run.
func (v *Vnode) spanInfo(operation, method string) tracing.Info {
	about := wire.SpanInfo{Service: v.Service.Name, Partition: int(v.ID.Partition)}
	return tracing.Info{SpanInfo: about, Operation: operation, Method: method, Deferred: true}
}

// Trace is the parent of what the try does; nil unless the call is traced. A node that records nothing passes it on.
func (t Try) Trace() *wire.Trace { return t.work.Trace }

// Context returns ctx with the try's span.
func (t Try) Context(ctx context.Context) context.Context {
	return tracing.Within(ctx, t.v.env.Config.Tracer, t.work)
}

// Logger returns a logger that names the try.
func (t Try) Logger() *slog.Logger { return t.v.deferredLogger(t.call, t.Trace()) }

// LogFailure logs err, if the service has not logged too many. A missing method has a warning of its own, and the refusal
// of a question is no failure.
func (t Try) LogFailure(err error) {
	if err == nil || calls.Lacks(err) || t.call.Refused(err) {
		return
	}
	skipped, ok := t.v.env.FailedTries.Admit(t.v.Service.Name)
	if !ok {
		return
	}
	attrs := []any{"err", calls.Shorten(err.Error())}
	if skipped > 0 {
		attrs = append(attrs, "not_logged", skipped)
	}
	t.Logger().Warn("deferred call failed", attrs...)
}

// End ends the try with what its handler has returned.
func (t Try) End(err error) { endSpan(t.work.Span, err) }

// endSpan ends a span, which may be nil, with what a handler has returned.
func endSpan(span wire.Span, err error) {
	switch {
	case span == nil:
	case err == nil:
		tracing.End(span, wire.OK, nil)
	default:
		e := env.AsError(service.UserError(err))
		tracing.End(span, e.Code, []byte(e.Message))
	}
}
