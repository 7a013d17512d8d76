package admin

import (
	"net/http"
	"strings"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/tracing"
)

// trace starts a span if r has a parent in its context or its traceparent header, or is a request for data that the
// tracer samples. The node's work for the request joins that trace. Call end with the response status.
func (a *api) trace(r *http.Request, pattern string) (traced *http.Request, end func(status int)) {
	kind := wire.SpanInside // the program's middleware has the server's span
	parent := tracing.Parent(r.Context(), a.Tracer)
	if parent == nil {
		kind = wire.SpanServer
		parent = wire.ParseTrace(r.Header.Get("Traceparent")).WithState(strings.Join(r.Header.Values("Tracestate"), ","))
	}
	if parent == nil && !isData(pattern) {
		return r, func(int) {}
	}
	route := pattern[strings.Index(pattern, " ")+1:] // most patterns begin with a method
	info := tracing.Info{SpanInfo: wire.SpanInfo{Kind: kind, Partition: -1}, Operation: "HTTP " + r.Method + " " + route}
	work := tracing.Begin(a.Tracer, parent, info)
	end = func(int) {}
	if work.Span != nil {
		end = func(status int) { work.Span.End(codeOf(status)) }
	}
	if work.Trace == nil { // keep lower layers from sampling again
		return r.WithContext(tracing.Suppress(r.Context())), end
	}
	return r.WithContext(tracing.Within(r.Context(), a.Tracer, work)), end
}

// codeOf maps an HTTP status to a span's result. Client errors do not count as failures.
func codeOf(status int) wire.Code {
	switch {
	case status < http.StatusInternalServerError:
		return wire.OK
	case status == http.StatusServiceUnavailable:
		return wire.Unavailable
	case status == http.StatusGatewayTimeout:
		return wire.Deadline
	case status == http.StatusInsufficientStorage:
		return wire.DiskFull
	}
	return wire.Internal
}
