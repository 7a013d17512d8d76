package problem

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// AsEvent reports whether r is answered with the status 200 and an event named "problem", in place of p's status. An
// EventSource reconnects after that, and gives up for good at any other status. So this holds for failures that may pass,
// if r asks for an event stream and takes no JSON.
//
// Overload and internal errors keep their status unless r has the headers of a browser or of a reconnect: programs
// should back off, or ask another node.
func (p Problem) AsEvent(r *http.Request) bool {
	if r == nil || r.Method != http.MethodGet || p.Status < http.StatusInternalServerError || !streams(r.URL.Path) {
		return false
	}
	accept := r.Header.Get("Accept")
	if !strings.Contains(accept, "text/event-stream") || strings.Contains(accept, "json") {
		return false
	}
	outage := p.Status == http.StatusServiceUnavailable || p.Status == http.StatusGatewayTimeout
	if outage && p.Code != wire.Overload.String() {
		return true
	}
	return slices.ContainsFunc([]string{"Cache-Control", "Last-Event-ID", "Sec-Fetch-Mode"}, func(name string) bool { return r.Header.Get(name) != "" })
}

// streams reports whether a path may answer with an event stream.
func streams(path string) bool {
	return strings.HasPrefix(path, "/v1/services/") || path == "/v1/watch" || path == "/v1/events" || path == "/v1/logs"
}

// writeEvent answers with a stream that has only the problem document.
func writeEvent(w http.ResponseWriter, r *http.Request, document []byte) {
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(http.StatusOK)
	if id := r.Header.Get("Last-Event-ID"); id != "" {
		fmt.Fprintf(w, "id: %s\n", id) // an event without one may clear the reader's position
	}
	fmt.Fprintf(w, "retry: 2000\nevent: problem\ndata: %s\n\n", document)
}
