package admin_test

import (
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"go.uber.org/goleak"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/testkit/fakenode"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// kvStub says what reached it.
func kvStub(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	w.Header().Set("X-Saw", r.Method+" "+r.URL.EscapedPath()+" "+string(body))
}

// serve starts a server of f's API and returns its base address.
func serve(t *testing.T, f *fakenode.Node, opts admin.Options) string {
	t.Helper()
	opts.Logger = slog.New(slog.DiscardHandler)
	srv := httptest.NewServer(admin.Handler(f, http.HandlerFunc(kvStub), opts))
	t.Cleanup(srv.Close)
	return srv.URL
}

// answer is what a request brought.
type answer struct {
	status int
	header http.Header
	body   string
}

func do(t *testing.T, method, url, body string, header ...string) answer {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	for i := 0; i < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
	}
	// A transport of its own, so that no idle connection outlives the test.
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	res, err := client.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	b, err := io.ReadAll(res.Body)
	if err != nil {
		t.Fatal(err)
	}
	return answer{res.StatusCode, res.Header, string(b)}
}
