package tracing

import (
	"context"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// Carrier is a wire.Tracer whose library keeps spans in contexts, and makes all decisions of sampling.
type Carrier interface {
	// Offer implements Begin.
	Offer(parent *wire.Trace, info Info) Work
	// Extract returns the span of ctx; nil if it has none.
	Extract(ctx context.Context) *wire.Trace
	// Inject returns ctx with work that this tracer has returned, and that has a trace.
	Inject(ctx context.Context, work Work) context.Context
}

// IsCarrier reports whether t, which may be nil, is a Carrier.
func IsCarrier(t wire.Tracer) bool {
	_, is := t.(Carrier)
	return is
}

// Suppress returns a context whose calls begin no traces, as for a node's housekeeping. Their parent is the zero Trace.
func Suppress(ctx context.Context) context.Context { return withTrace(ctx, new(wire.Trace)) }

// Suppressed reports whether parent is the value that Suppress sets. Older clients also send it for a span that is not
// sampled.
func Suppressed(parent *wire.Trace) bool { return parent != nil && *parent == wire.Trace{} }

// Parent returns the parent of a call: that of ringcore.WithTrace, else the span of t's library, else nil.
func Parent(ctx context.Context, t wire.Tracer) *wire.Trace {
	if parent, _ := ctx.Value(wire.TraceKey{}).(*wire.Trace); parent != nil {
		return parent
	}
	if carrier, ok := t.(Carrier); ok {
		return carrier.Extract(ctx)
	}
	return nil
}

// Within returns the context for work that was offered to t, which may be nil.
func Within(ctx context.Context, t wire.Tracer, work Work) context.Context {
	if work.Trace == nil {
		return ctx
	}
	if carrier, ok := t.(Carrier); ok {
		return carrier.Inject(withTrace(ctx, nil), work) // a trace of ours would hide the spans that the work starts
	}
	return withTrace(ctx, work.Trace)
}

func withTrace(ctx context.Context, t *wire.Trace) context.Context {
	return context.WithValue(ctx, wire.TraceKey{}, t)
}
