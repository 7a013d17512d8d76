package tracing

import (
	"context"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// Carrier is a wire.Tracer whose library keeps spans in contexts.
type Carrier interface {
	// Extract returns the span of ctx; nil if it has none.
	Extract(ctx context.Context) *wire.Trace
	// Inject returns ctx with a span of this tracer. If span is nil, the children of ctx are not sampled.
	Inject(ctx context.Context, span wire.Span) context.Context
}

// Unsampled is the parent of work that is not recorded. Work without any parent may begin a trace. It must not change.
var Unsampled = new(wire.Trace)

// Suppress returns a context whose calls begin no traces, as for a node's housekeeping.
func Suppress(ctx context.Context) context.Context { return withTrace(ctx, Unsampled) }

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

// Within returns the context for the work in a span that was offered to t under parent. Any of the three may be nil.
func Within(ctx context.Context, t wire.Tracer, parent *wire.Trace, span wire.Span) context.Context {
	carrier, carries := t.(Carrier)
	switch {
	case carries:
		return carrier.Inject(withTrace(ctx, nil), span) // a trace of ours would hide the spans that the work starts
	case span != nil:
		return withTrace(ctx, span.Trace())
	case parent != nil:
		return withTrace(ctx, parent)
	}
	return ctx
}

func withTrace(ctx context.Context, t *wire.Trace) context.Context {
	return context.WithValue(ctx, wire.TraceKey{}, t)
}
