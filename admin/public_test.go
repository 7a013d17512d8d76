package admin

import (
	"context"
	"iter"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// quietQuery is a gateway with the query "get", whose reply never changes.
type quietQuery struct{ Gateway }

func (quietQuery) Describe(name string) (*ServiceAPI, error) {
	return &ServiceAPI{Name: name, Methods: []MethodView{{Name: "get", Kind: kindQuery}}}, nil
}

func (quietQuery) Follow(ctx context.Context, _ *MethodCall) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		if yield([]byte("7"), nil) {
			<-ctx.Done()
		}
	}
}

func TestEndUsersStreamIsAuthenticatedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		node := nodeHandler{api: &api{limits: testLimits(), metrics: newMetrics(nil), streams: newStreamSet(), origins: http.NewCrossOriginProtection()}}
		door := node.ForEndUsers(quietQuery{}, func(*http.Request) (string, error) {
			if time.Since(began) > time.Second {
				return "", nil
			}
			return "ann", nil
		}, nil)
		follow := func() *httptest.ResponseRecorder {
			ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
			defer cancel()
			r := httptest.NewRequestWithContext(ctx, http.MethodGet, "/v1/services/s/get/k", nil)
			r.Header.Set("Accept", "text/event-stream")
			w := httptest.NewRecorder()
			door.ServeHTTP(w, r)
			return w
		}
		events := follow().Body.String()
		if lasted := time.Since(began); lasted < 10*time.Minute || lasted > 15*time.Minute {
			t.Errorf("the stream has lasted %v", lasted)
		}
		if !strings.Contains(events, "data: 7\n") || strings.Contains(events, "problem") {
			t.Errorf("its events: %s", events)
		}
		if w := follow(); w.Code != http.StatusUnauthorized {
			t.Errorf("a reconnect after the session's end: %d %s", w.Code, w.Body)
		}
	})
}

func TestStreamsOfOneUserLeaveRoomForAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := nodeHandler{api: &api{limits: testLimits(), metrics: newMetrics(nil), streams: newStreamSet(), origins: http.NewCrossOriginProtection()}}
		node.api.streams.limit = 32
		door := node.ForEndUsers(quietQuery{}, func(r *http.Request) (string, error) { return r.Header.Get("User"), nil }, nil)
		follow := func(user string) int {
			r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/v1/services/s/get/k", nil)
			r.Header.Set("Accept", "text/event-stream")
			r.Header.Set("User", user)
			w := httptest.NewRecorder()
			go door.ServeHTTP(w, r)
			synctest.Wait()
			return w.Code
		}
		for range 28 {
			follow("eve")
		}
		if eve, ann := follow("eve"), follow("ann"); eve != http.StatusServiceUnavailable || ann != http.StatusOK {
			t.Errorf("eve gets %d, and ann %d", eve, ann)
		}
	})
}
