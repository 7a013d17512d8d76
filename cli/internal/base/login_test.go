package base

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin/problem"
	"github.com/ringcore/ringcore/dataplane/wire"
)

// sendThrough sends a request with a token to the API under a prefix of srv.
func sendThrough(t *testing.T, srv *httptest.Server, method, prefix string) error {
	c := &APIClient{Endpoints: []string{srv.URL + prefix}, HTTP: srv.Client(), Timeout: time.Minute, Token: "secret"}
	_, _, err := c.Do(t.Context(), Request{Method: method, Path: "/v1/kv/b/a%2Fb"})
	return err
}

func TestLoginHintSaysWhenNoTokenIsSent(t *testing.T) {
	mux := http.NewServeMux()
	mux.HandleFunc("/node/", func(w http.ResponseWriter, r *http.Request) {
		problem.Write(w, r, wire.Errorf(wire.Unauthenticated, "log in first"))
	})
	mux.HandleFunc("/middleware/", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusUnauthorized) })
	for _, srv := range []*httptest.Server{httptest.NewServer(mux), httptest.NewTLSServer(mux)} {
		defer srv.Close()
		for _, prefix := range []string{"/node", "/middleware"} {
			f, ok := errors.AsType[*Failure](sendThrough(t, srv, http.MethodGet, prefix))
			if !ok {
				t.Fatalf("%s%s is not refused", srv.URL, prefix)
			}
			plain := srv.TLS == nil
			if !strings.Contains(f.Hint, "RINGCORE_TOKEN") || strings.Contains(f.Hint, "https://") != plain {
				t.Errorf("the hint for %s%s: %s", srv.URL, prefix, f.Hint)
			}
		}
	}
}

func TestRedirectsMustKeepTheRequest(t *testing.T) {
	plain := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "" {
			t.Error("the token was sent without TLS")
		}
	}))
	defer plain.Close()
	mux := http.NewServeMux()
	mux.HandleFunc("/", func(http.ResponseWriter, *http.Request) {})
	srv := httptest.NewTLSServer(mux)
	defer srv.Close()
	for i, tt := range []struct {
		method   string
		status   int
		to       string
		succeeds bool
	}{
		{"PUT", 302, "/login", false},
		{"PUT", 307, "/login", false},
		{"GET", 302, "/login?next=/v1/kv/b/a%2Fb", false},
		{"DELETE", 301, "/moved/v1/kv/b/a%2Fb", false}, // it would become a GET
		{"GET", 307, "a%2Fb", false},                   // a loop
		{"GET", 301, "/moved/v1/kv/b/a%2Fb", true},
		{"PUT", 308, "/moved/v1/kv/b/a%2Fb", true},
		{"PUT", 308, plain.URL + "/v1/kv/b/a%2Fb", true},
	} {
		prefix := "/" + strconv.Itoa(i)
		mux.HandleFunc(prefix+"/", func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Location", tt.to)
			w.WriteHeader(tt.status)
		})
		if err := sendThrough(t, srv, tt.method, prefix); (err == nil) != tt.succeeds {
			t.Errorf("%+v: %v", tt, err)
		}
	}
}
