// Package ringcoreotel reports Ringcore's spans to a program's OpenTelemetry provider:
//
//	node, err := ringcore.Open(ctx, ringcore.Config{Dir: dir, Tracer: ringcoreotel.Tracer(provider)})
//
// A call is a child of the span in its context, and a task's context carries the span of its try. The same value serves
// as the Tracer of a client.Config. Only programs that import this package link OpenTelemetry.
package ringcoreotel

import (
	"context"
	"encoding/binary"
	"math/rand/v2"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/tracing"
)

// Tracer returns a ringcore.Tracer that starts its spans with provider. Pass otel.GetTracerProvider() for the global one.
//
// The provider's sampler decides whether a call without a span begins a trace. Nothing is recorded below a span that is
// not sampled, and a task that belongs to no sampled trace gets a context that is not sampled. A trace's tracestate and
// baggage are not passed on.
//
// Spans end on the path of requests, so export them with a batching processor. Close the node before the provider.
func Tracer(provider trace.TracerProvider) wire.Tracer {
	if provider == nil {
		panic("ringcoreotel.Tracer(nil): pass your provider, or otel.GetTracerProvider()")
	}
	return &tracer{otel: provider.Tracer(tracing.Scope)}
}

type tracer struct{ otel trace.Tracer }

var (
	_ tracing.Tracer  = (*tracer)(nil)
	_ tracing.Carrier = (*tracer)(nil)
	_ tracing.Span    = (*span)(nil)
)

var kinds = map[wire.SpanKind]trace.SpanKind{
	wire.SpanInside: trace.SpanKindInternal,
	wire.SpanServer: trace.SpanKindServer,
	wire.SpanClient: trace.SpanKindClient,
}

func (t *tracer) Start(parent *wire.Trace, name string, about wire.SpanInfo) wire.Span {
	return t.Begin(parent, tracing.Info{SpanInfo: about, Operation: name})
}

func (t *tracer) Begin(parent *wire.Trace, info tracing.Info) wire.Span {
	ctx := context.Background()
	if parent != nil {
		if !parent.Sampled() {
			return nil
		}
		// A sampler may distrust remote parents. It must not break a trace between two members.
		fromOutside := info.Kind == wire.SpanServer && info.Peer == ""
		ctx = trace.ContextWithSpanContext(ctx, contextOf(parent).WithRemote(fromOutside))
	}
	_, started := t.otel.Start(ctx, info.Name(), optionsOf(&info)...)
	if !started.SpanContext().IsSampled() {
		started.End()
		return nil
	}
	return &span{otel: started, trace: traceOf(started.SpanContext())}
}

func optionsOf(info *tracing.Info) []trace.SpanStartOption {
	attributes := make([]attribute.KeyValue, 0, 4)
	for key, value := range info.Attributes {
		attributes = append(attributes, attribute.String(key, value))
	}
	if info.Partition >= 0 {
		attributes = append(attributes, attribute.Int(tracing.PartitionKey, info.Partition))
	}
	options := []trace.SpanStartOption{trace.WithSpanKind(kinds[info.Kind]), trace.WithAttributes(attributes...)}
	for _, link := range info.Links {
		options = append(options, trace.WithLinks(trace.Link{SpanContext: contextOf(&link)}))
	}
	return options
}

func (t *tracer) Extract(ctx context.Context) *wire.Trace {
	c := trace.SpanContextFromContext(ctx)
	switch {
	case !c.IsValid():
		return nil
	case !c.IsSampled():
		return tracing.Unsampled
	}
	return new(traceOf(c))
}

func (t *tracer) Inject(ctx context.Context, s wire.Span) context.Context {
	if own, ok := s.(*span); ok {
		return trace.ContextWithSpan(ctx, own.otel)
	}
	if c := trace.SpanContextFromContext(ctx); c.IsValid() {
		return trace.ContextWithSpanContext(ctx, c.WithTraceFlags(c.TraceFlags().WithSampled(false)))
	}
	// The IDs of a trace that is not sampled are not stored, and a sampler heeds only a parent that has some.
	var unsampled wire.Trace
	for _, part := range [][]byte{unsampled.ID[:8], unsampled.ID[8:], unsampled.Span[:]} {
		binary.BigEndian.PutUint64(part, max(rand.Uint64(), 1))
	}
	return trace.ContextWithSpanContext(ctx, contextOf(&unsampled))
}

func contextOf(t *wire.Trace) trace.SpanContext {
	return trace.NewSpanContext(trace.SpanContextConfig{TraceID: t.ID, SpanID: t.Span, TraceFlags: trace.TraceFlags(t.Flags)})
}

func traceOf(c trace.SpanContext) wire.Trace {
	return wire.Trace{ID: c.TraceID(), Span: c.SpanID(), Flags: byte(c.TraceFlags())}
}

type span struct {
	otel  trace.Span
	trace wire.Trace
}

func (s *span) Trace() *wire.Trace { return &s.trace }

func (s *span) End(code wire.Code) { s.Finish(tracing.OutcomeOf(code, nil)) }

func (s *span) Finish(o tracing.Outcome) {
	for key, value := range o.Attributes {
		s.otel.SetAttributes(attribute.String(key, value))
	}
	if o.Failed {
		s.otel.SetStatus(codes.Error, o.Description())
	}
	s.otel.End()
}
