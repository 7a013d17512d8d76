package client

import (
	"cmp"
	"context"
	"errors"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/tracing"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// startSpan begins the span that covers all tries of a call, and returns their context. The span is nil unless it is recorded.
// An empty service is the key/value store.
func (c *Client) startSpan(ctx context.Context, operation, service string) (context.Context, wire.Span) {
	tracer := c.cfg.Tracer
	if c.cfg.Trace != nil || !tracing.IsCarrier(tracer) {
		return ctx, nil
	}
	about := wire.SpanInfo{Kind: wire.SpanClient, Service: cmp.Or(service, codec.Service), Partition: -1}
	work := tracing.Begin(tracer, tracing.Parent(ctx, tracer), tracing.Info{SpanInfo: about, Operation: operation + " " + about.Service})
	return tracing.Within(ctx, tracer, work), work.Span
}

func endSpan(span wire.Span, err error) {
	if span == nil {
		return
	}
	switch e, coded := errors.AsType[*Error](err); {
	case err == nil:
		tracing.End(span, wire.OK, nil)
	case coded:
		tracing.End(span, e.Code, []byte(e.Message))
	default:
		tracing.End(span, wire.Unavailable, []byte(err.Error()))
	}
}

// traceOf returns the trace that is sent with a request; nil for none.
func (c *Client) traceOf(ctx context.Context) *Trace {
	switch {
	case c.cfg.Trace != nil:
		if t := c.cfg.Trace(ctx); t.Sampled() {
			return t
		}
	case c.cfg.Tracer != nil:
		return tracing.Parent(ctx, c.cfg.Tracer)
	}
	return nil
}
