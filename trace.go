package ringcore

import (
	"context"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// Types for connecting a tracing system. For OpenTelemetry, use package admin/ringcoreotel instead.
type (
	// Tracer receives the spans of traced requests; see Config.Tracer. Its method is Start. See [wire.Tracer].
	Tracer = wire.Tracer
	// Span is one timed operation in a trace. Its methods are Trace and End. See [wire.Span].
	Span = wire.Span
	// SpanInfo holds the attributes of a span. Its fields are Kind, Service, Partition and Peer. See [wire.SpanInfo].
	SpanInfo = wire.SpanInfo
	// SpanKind distinguishes client, server and internal spans.
	SpanKind = wire.SpanKind
	// Trace identifies a span, as in W3C Trace Context. It has the fields ID, Span, Flags and State, and the methods Sampled,
	// String and WithState. See [wire.Trace].
	Trace = wire.Trace
)

// The kinds of spans.
const (
	SpanInside = wire.SpanInside
	SpanServer = wire.SpanServer
	SpanClient = wire.SpanClient
)

// WithTrace returns a context whose calls are traced as part of t. You do not need WithTrace with the Tracer of package
// ringcoreotel, which finds the OpenTelemetry span in the context by itself. If a context has both, t is used instead
// of that span.
func WithTrace(ctx context.Context, t *Trace) context.Context {
	return context.WithValue(ctx, wire.TraceKey{}, t)
}

// ParseTrace reads the HTTP header traceparent; nil if it is not well-formed.
func ParseTrace(traceparent string) *Trace { return wire.ParseTrace(traceparent) }
