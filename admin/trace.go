package admin

import (
	"context"
	"net/http"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// trace starts a span if r has a traceparent header, or is a request for data that the tracer
// samples. The node's work for the request joins that trace. Call end with the response status.
func (a *api) trace(r *http.Request, pattern string) (traced *http.Request, end func(status int)) {
	parent := wire.ParseTrace(r.Header.Get("Traceparent"))
	if parent == nil && !isData(pattern) {
		return r, func(int) {}
	}
	span := a.Tracer.Start(parent, "HTTP "+r.Method+" "+pattern, wire.SpanInfo{Kind: wire.SpanServer, Partition: -1})
	end = func(int) {}
	if span != nil {
		parent = span.Trace()
		end = func(status int) { span.End(codeOf(status)) }
	}
	if parent == nil {
		parent = &wire.Trace{} // not sampled: keep lower layers from sampling again
	}
	return r.WithContext(context.WithValue(r.Context(), wire.TraceKey{}, parent)), end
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
