// Package ringcoreotel reports Ringcore's spans to a program's OpenTelemetry provider:
//
//	node, err := ringcore.Open(ctx, ringcore.Config{Dir: dir, Tracer: ringcoreotel.Tracer(provider)})
//
// A call is a child of the span in its context, and a task's context carries the span of its try. The same value serves
// as the Tracer of a client.Config. Only programs that import this package link OpenTelemetry.
package ringcoreotel

import (
	"context"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/tracing"
)

// Tracer returns a ringcore.Tracer that starts its spans with provider. Pass otel.GetTracerProvider() for the global one.
//
// The provider's sampler decides what is recorded. A caller's trace ID, flags and tracestate reach its tasks even if it is not
// sampled; baggage does not. A call or a task that belongs to no trace begins one.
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
	_ tracing.Carrier = (*tracer)(nil)
	_ tracing.Span    = (*span)(nil)
)

var kinds = map[wire.SpanKind]trace.SpanKind{
	wire.SpanInside: trace.SpanKindInternal,
	wire.SpanServer: trace.SpanKindServer,
	wire.SpanClient: trace.SpanKindClient,
}

func (t *tracer) Start(parent *wire.Trace, name string, about wire.SpanInfo) wire.Span {
	return tracing.Begin(t, parent, tracing.Info{SpanInfo: about, Operation: name}).Span
}

func (t *tracer) Offer(parent *wire.Trace, info tracing.Info) tracing.Work {
	ctx := context.Background()
	if parent != nil {
		// A sampler may distrust remote parents. It must not break a trace between two members.
		fromOutside := info.Kind == wire.SpanServer && info.Peer == ""
		ctx = trace.ContextWithSpanContext(ctx, contextOf(parent).WithRemote(fromOutside))
	}
	_, started := t.otel.Start(ctx, info.Name(), optionsOf(&info)...)
	own := traceOf(started.SpanContext())
	if own != nil && started.IsRecording() {
		return tracing.Work{Span: &span{otel: started, trace: own}, Trace: own}
	}
	started.End()
	if own != nil && parent != nil {
		own.Span = parent.Span // what the sampler keeps below a dropped span is no orphan then
	}
	return tracing.Work{Trace: own}
}

func optionsOf(info *tracing.Info) []trace.SpanStartOption {
	attributes := make([]attribute.KeyValue, 0, 4)
	for key, value := range info.Attributes {
		attributes = append(attributes, attribute.String(key, value))
	}
	if info.Partition >= 0 {
		attributes = append(attributes, attribute.Int(tracing.PartitionKey, info.Partition))
	}
	kind := kinds[info.Kind]
	if info.Consumer {
		kind = trace.SpanKindConsumer
	}
	options := []trace.SpanStartOption{trace.WithSpanKind(kind), trace.WithAttributes(attributes...)}
	for _, link := range info.Links {
		options = append(options, trace.WithLinks(trace.Link{SpanContext: contextOf(&link)}))
	}
	return options
}

func (t *tracer) Extract(ctx context.Context) *wire.Trace {
	return traceOf(trace.SpanContextFromContext(ctx))
}

func (t *tracer) Inject(ctx context.Context, work tracing.Work) context.Context {
	if own, ok := work.Span.(*span); ok {
		return trace.ContextWithSpan(ctx, own.otel)
	}
	return trace.ContextWithSpanContext(ctx, contextOf(work.Trace))
}

func contextOf(t *wire.Trace) trace.SpanContext {
	state, _ := trace.ParseTraceState(t.State) // a malformed one is dropped, and the trace goes on
	return trace.NewSpanContext(trace.SpanContextConfig{TraceID: t.ID, SpanID: t.Span, TraceFlags: trace.TraceFlags(t.Flags), TraceState: state})
}

// traceOf returns nil unless c is valid.
func traceOf(c trace.SpanContext) *wire.Trace {
	if !c.IsValid() {
		return nil
	}
	return &wire.Trace{ID: c.TraceID(), Span: c.SpanID(), Flags: byte(c.TraceFlags()), State: c.TraceState().String()}
}

type span struct {
	otel  trace.Span
	trace *wire.Trace
}

func (s *span) Trace() *wire.Trace { return s.trace }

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
