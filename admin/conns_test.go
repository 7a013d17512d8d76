package admin

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
)

// Stalled data requests leave room for operators, and both leave room for probes.
func TestRequestsLeaveRoomForProbes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &conns{limit: 8}
		h := l.limitRequests(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))
		ctx := context.WithValue(t.Context(), connKey{}, &limitedConn{})
		for _, c := range []struct {
			path     string
			admitted int
		}{{"/v1/kv/b/k", 6}, {"/v1/status", 1}, {"/livez", 10}} {
			refused := 0
			for range 10 {
				w := httptest.NewRecorder()
				go h.ServeHTTP(w, httptest.NewRequestWithContext(ctx, http.MethodGet, c.path, nil))
				if synctest.Wait(); w.Code == http.StatusServiceUnavailable {
					refused++
				}
			}
			if 10-refused != c.admitted {
				t.Errorf("%s: %d requests admitted, want %d", c.path, 10-refused, c.admitted)
			}
		}
	})
}
