package admin

import (
	"context"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringcore/ringcore/dataplane/socket"
	"github.com/ringcore/ringcore/internal/auth"
	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
)

// Stalled data requests leave room for operators, and both leave room for probes.
func TestRequestsLeaveRoomForProbes(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		l := &conns{limit: 8, limits: testLimits()}
		h := l.limitRequests(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))
		for _, c := range []struct {
			path     string
			admitted int
		}{{"/v1/kv/b/k", 6}, {"/v1/status", 1}, {"/livez", 10}} {
			refused := 0
			for range 10 {
				ctx := context.WithValue(t.Context(), connKey{}, &limitedConn{})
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

// A stalled request without credentials takes no place from users.
func TestUnauthenticatedRequestsYield(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		a := &api{Options: Options{Auth: &auth.Guard{Log: slog.New(slog.DiscardHandler)}}, metrics: newMetrics(nil), origins: http.NewCrossOriginProtection()}
		l := &conns{limit: 1}
		slots := socket.NewLimiter(1)
		body, sender := io.Pipe()
		defer sender.Close()
		conn := &limitedConn{slot: slots.Admit(0, func() { _ = sender.Close() })}
		r := httptest.NewRequestWithContext(context.WithValue(t.Context(), connKey{}, conn), http.MethodPut, "/v1/kv/b/k", body)
		go testLimits().Node.Handler(l.limitRequests(a.guard(http.NewServeMux()))).ServeHTTP(httptest.NewRecorder(), r)
		time.Sleep(time.Second)
		if n := l.running.Load(); n != 0 || slots.Admit(0, nil) == nil {
			t.Errorf("the connection keeps its place; %d requests count", n)
		}
		if synctest.Wait(); l.running.Load() != 0 {
			t.Errorf("%d requests count in the end", l.running.Load())
		}
	})
}
