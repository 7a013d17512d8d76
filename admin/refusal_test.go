package admin_test

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/memory"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// converse sends all of a request before it reads the answer, as many clients do.
func converse(t *testing.T, addr, head string, body int64) answer {
	t.Helper()
	c, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if err := c.SetDeadline(time.Now().Add(20 * time.Second)); err != nil {
		t.Fatal(err)
	}
	if _, err := io.WriteString(c, head+"\r\n\r\n"); err != nil {
		t.Fatal(err)
	}
	if _, err := io.CopyN(c, zeros{}, body); err != nil {
		t.Errorf("%.80q: the connection was closed while the body was sent: %v", head, err)
	}
	resp, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		t.Fatalf("%.80q: %v", head, err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Errorf("%.80q: %v", head, err)
	}
	return answer{resp.StatusCode, resp.Header, string(text)}
}

type zeros struct{}

func (zeros) Read(b []byte) (int, error) { clear(b); return len(b), nil }

// Whoever is refused gets a problem document, also if http.Server itself refuses the request, and
// if he sends a body that nobody wants.
func TestRefusalsArrive(t *testing.T) {
	testenv.Long(t)
	_, base := start(t, newNode())
	addr := strings.TrimPrefix(base, "http://")
	host := "\r\nHost: " + addr
	for _, c := range []struct {
		head   string
		body   int64
		status int
		code   string
	}{
		{"GET /livez HTTP/1.1" + host + "\r\nX-Long: " + strings.Repeat("x", 300<<10), 0, 431, "header_too_large"},
		{"GET /livez HTTP/1.1" + host + "\r\nExpect: cats", 0, 417, "expectation_failed"},
		{"GET /livez HTTP/1.1", 0, 400, "bad_request"},
		{"GET /50% HTTP/1.1" + host, 0, 400, "bad_request"},
		{"GET /livez HTTP/3.0" + host, 0, 505, "http_version"},
		{"POST /v1/repair HTTP/1.1" + host + "\r\nTransfer-Encoding: gzip", 0, 501, "not_supported"},
		{"POST /v1/repair HTTP/1.1" + host + "\r\nContent-Length: 33554432", 32 << 20, 413, "too_large"},
		{"POST /v1/repair?now HTTP/1.1" + host + "\r\nContent-Length: 60000", 60000, 400, "bad_request"},
		{"POST /v1/kv/b/k HTTP/1.1" + host + "\r\nContent-Length: 33554432", 32 << 20, 404, "not_found"},
	} {
		checkProblem(t, converse(t, addr, c.head, c.body), c.status, c.code)
	}
}

// What a handler answers is left as it is, also if it looks like a refusal of the server's.
func TestAnswersAreLeftAlone(t *testing.T) {
	const text = "HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain; charset=utf-8\r\nConnection: close\r\n\r\n400 Bad Request"
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	srv := admin.Serve(ln, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		for range 2 { // each is a write to the connection
			_, _ = io.WriteString(w, text)
			_ = http.NewResponseController(w).Flush()
		}
	}), nil)
	defer srv.Close()
	for range 2 { // on one connection
		if got := do(t, "GET", "http://"+ln.Addr().String(), ""); got.status != 200 || got.body != text+text {
			t.Errorf("%d %q", got.status, got.body)
		}
	}
}

// A body that can never fit is refused for good, not for now, however full the node is.
func TestTooLongForEver(t *testing.T) {
	base := serve(t, newNode(), admin.Options{Budget: memory.NewBudget(1 << 20)})
	for path, limit := range map[string]int{"PUT /v1/kv/b/k": 8 << 20, "POST /v1/repair": 64 << 10, "POST /v1/restore/kv/0?of=8": 16 << 20} {
		method, path, _ := strings.Cut(path, " ")
		got := converse(t, strings.TrimPrefix(base, "http://"), fmt.Sprintf("%s %s HTTP/1.1\r\nHost: 127.0.0.1\r\nExpect: 100-continue\r\nContent-Length: %d", method, path, 1<<30), 0)
		checkProblem(t, got, 413, "too_large")
		if !strings.Contains(got.body, fmt.Sprint(limit)) || got.header.Get("Retry-After") != "" {
			t.Errorf("%s %s: %s %v", method, path, got.body, got.header)
		}
	}
}

// Each key that a node keeps can be named in a request.
func TestLongestKeys(t *testing.T) {
	_, base := start(t, newNode())
	key := strings.Repeat("%FF", 64<<10)
	if got := do(t, "GET", base+"/v1/preflist?key="+key+"&bucket="+strings.Repeat("%FF", 1<<10), ""); got.status != 200 {
		t.Errorf("%d %s", got.status, got.body)
	}
}

// Every route refuses a parameter that none has.
func TestUnknownParameters(t *testing.T) {
	base := serve(t, newNode(), admin.Options{})
	var spec struct {
		Paths map[string]map[string]json.RawMessage
	}
	if err := json.Unmarshal([]byte(do(t, "GET", base+"/v1/openapi.json", "").body), &spec); err != nil {
		t.Fatal(err)
	}
	for path, methods := range spec.Paths {
		for method := range methods {
			if strings.HasPrefix(path, "/v1/kv/") || path == "/v1/ping" || path == "/v1/import" || path == "/debug/pprof/" { // package kv's are tested there
				continue
			}
			got := do(t, strings.ToUpper(method), base+strings.NewReplacer("{", "", "}", "").Replace(path)+"?nonsense=1", "{}")
			if probe := path == "/livez" || path == "/readyz"; probe && got.status != 200 || !probe && (got.status != 400 || !strings.Contains(got.body, "nonsense")) {
				t.Errorf("%s %s: %d %s", method, path, got.status, got.body)
			}
		}
	}
	for path, header := range map[string]string{"/?from=mail": "text/html", "/console/style.css?v=2": "*/*", "/v1/vnodes?node=n1&timeout=2s": "*/*"} {
		if got := do(t, "GET", base+path, "", "Accept", header); got.status != 200 {
			t.Errorf("%s: %d %s", path, got.status, got.body)
		}
	}
}

// A HEAD ends where its GET would go on for ever.
func TestHeadOfStreams(t *testing.T) {
	base := serve(t, newNode(), admin.Options{})
	for _, path := range []string{"/v1/events", "/v1/logs"} {
		if got := do(t, "HEAD", base+path, ""); got.status != 200 || got.header.Get("Content-Type") != "text/event-stream" {
			t.Errorf("%s: %d %v", path, got.status, got.header)
		}
	}
}

func TestBucketCalledSlash(t *testing.T) {
	base := serve(t, newNode(), admin.Options{})
	if got := do(t, "PUT", base+"/v1/buckets/%2F", `{"w":2}`); got.status != 200 {
		t.Errorf("%d %s", got.status, got.body)
	}
	checkProblem(t, do(t, "GET", base+"/v1/buckets/", ""), 404, "not_found")
}

// A body is read as programs save it, and what is wrong with another is said.
func TestBodiesAsSaved(t *testing.T) {
	base := serve(t, newNode(), admin.Options{})
	if got := do(t, "POST", base+"/v1/repair", "\ufeff{}\r\n"); got.status != 202 {
		t.Errorf("with a byte order mark: %d %s", got.status, got.body)
	}
	for body, says := range map[string]string{"": "empty", `{"node":"n1",}`: "comma", `{"partition":"1"}`: "must be a whole number", "\x1f\x8b\x08": "gunzip"} {
		if got := do(t, "POST", base+"/v1/repair", body); got.status != 400 || !strings.Contains(got.body, says) {
			t.Errorf("%q: %d %s, want %s", body, got.status, got.body, says)
		}
	}
}
