package admin

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

func (quietQuery) Call(context.Context, *MethodCall) ([]byte, error) { return []byte("7"), nil }

// readDeadlineRecorder keeps the read deadline under which the response was written.
type readDeadlineRecorder struct {
	*httptest.ResponseRecorder
	current, atWrite time.Time
}

func (w *readDeadlineRecorder) SetReadDeadline(t time.Time) error {
	w.current = t
	return nil
}

func (w *readDeadlineRecorder) Write(b []byte) (int, error) {
	w.atWrite = w.current
	return w.ResponseRecorder.Write(b)
}

func TestMiddlewareMayReplaceTheBody(t *testing.T) {
	node := nodeHandler{api: &api{limits: testLimits(), metrics: newMetrics(nil), streams: newStreamSet(), origins: http.NewCrossOriginProtection()}}
	door := node.ForEndUsers(quietQuery{}, func(*http.Request) (string, error) { return "ann", nil }, nil)
	for name, h := range map[string]http.Handler{
		"limit": http.MaxBytesHandler(door, 1<<20),
		"copy": http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			b, _ := io.ReadAll(r.Body)
			r.Body = io.NopCloser(bytes.NewBuffer(b))
			door.ServeHTTP(w, r)
		}),
	} {
		for method, args := range map[string]io.Reader{"GET": nil, "POST": strings.NewReader("{}")} {
			w := &readDeadlineRecorder{ResponseRecorder: httptest.NewRecorder()}
			h.ServeHTTP(w, httptest.NewRequest(method, "/v1/services/s/get/k", args))
			if w.Code != http.StatusOK || w.Header().Get("Connection") != "" {
				t.Errorf("%s, %s: %d with Connection: %s", name, method, w.Code, w.Header().Get("Connection"))
			}
			if !w.atWrite.IsZero() {
				t.Errorf("%s, %s: the body's deadline is left, and would end a stream", name, method)
			}
		}
	}
}
