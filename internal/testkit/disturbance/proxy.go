package disturbance

import (
	"io"
	"net/http"
	"strings"
	"sync/atomic"
)

var proxyFaults = []Row{
	{Name: "a proxy answers 400", Kind: Outages, Hits: Worker, Needs: Releases, begin: func(s *scene) {
		s.program.misrouted.Store(s.worker.Name())
	}},
}

// Proxy returns the load balancer of a worker, as simworker.StartBehind takes it. While a row has it fail, it answers every other
// request itself, as one does that has an upstream which takes only TLS.
func (p *Program) Proxy(worker string) func(*http.Request, http.RoundTripper) (*http.Response, error) {
	var requests atomic.Int64
	return func(r *http.Request, next http.RoundTripper) (*http.Response, error) {
		if p.misrouted.Load() != worker || requests.Add(1)%2 == 0 {
			return next.RoundTrip(r)
		}
		body := io.NopCloser(strings.NewReader("Client sent an HTTP request to an HTTPS server.\n"))
		return &http.Response{StatusCode: http.StatusBadRequest, Status: "400 Bad Request", Header: http.Header{}, Body: body, Request: r}, nil
	}
}
