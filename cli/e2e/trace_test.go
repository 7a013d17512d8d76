package e2e

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/ringcore/ringcore/cli/internal/base"
)

// TestStartExportsSpans: a node that is told of a collector sends it the spans of a request that came
// with a trace, of one that did not nothing, and the last ones when it stops.
func TestStartExportsSpans(t *testing.T) {
	type span struct {
		Name, TraceID, SpanID, ParentSpanID, StartTimeUnixNano, EndTimeUnixNano string
		Flags                                                                   int
		Status                                                                  struct{ Code int }
	}
	var mu sync.Mutex
	var spans []span
	collector := handle(t, func(_ http.ResponseWriter, r *http.Request) {
		var req struct {
			ResourceSpans [1]struct{ ScopeSpans [1]struct{ Spans []span } }
		}
		body, _ := io.ReadAll(r.Body)
		if err := json.Unmarshal(body, &req); err != nil || r.URL.Path != "/v1/traces" || r.Header.Get("Authorization") != "Bearer x" ||
			!bytes.Contains(body, []byte(`{"key":"service.instance.id","value":{"stringValue":"n7"}}`)) {
			t.Errorf("%s, %v, %s: %v", r.URL, r.Header, body, err)
		}
		mu.Lock()
		defer mu.Unlock()
		spans = append(spans, req.ResourceSpans[0].ScopeSpans[0].Spans...)
	})
	ctx, cancel := context.WithCancel(t.Context())
	out, in := io.Pipe()
	ended := make(chan int, 1)
	dir := t.TempDir()
	env := map[string]string{"OTEL_EXPORTER_OTLP_ENDPOINT": collector, "OTEL_EXPORTER_OTLP_HEADERS": "authorization=Bearer%20x"}
	go func() {
		defer in.Close()
		ended <- runWith(ctx, []string{"start", "--data-dir", dir, "--name", "n7", "--addr", "127.0.0.1:0", "--http-addr", "127.0.0.1:0", "--gossip-addr", "127.0.0.1:0", "--resp-addr", "off", "--partitions", "8", "--log-level", "error"},
			base.Streams{In: strings.NewReader(""), Out: in, Err: io.Discard}, func(name string) string { return env[name] })
	}()
	ready, err := bufio.NewReader(out).ReadString('\n')
	_, at, found := strings.Cut(ready, " http=")
	if err != nil || !found {
		t.Fatal(ready, err)
	}
	at, _, _ = strings.Cut(at, " ")
	for _, parent := range []string{"", "00-aabbccddeeff00112233445566778899-0102030405060708-01"} {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPut, "http://"+at+"/v1/kv/b/k", strings.NewReader("v"))
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("Traceparent", parent)
		res, err := http.DefaultClient.Do(req)
		if err != nil || res.StatusCode != http.StatusNoContent {
			t.Fatal(res, err)
		}
		_ = res.Body.Close()
	}
	cancel()
	if code := <-ended; code != base.ExitOK {
		t.Fatalf("exit %d", code)
	}
	mu.Lock()
	defer mu.Unlock()
	parent := "0102030405060708"
	for _, name := range []string{"HTTP PUT /v1/kv/", "command", "vnode command"} {
		i := slices.IndexFunc(spans, func(s span) bool { return s.Name == name })
		if i < 0 {
			t.Fatalf("there is no %s: %+v", name, spans)
		}
		s := spans[i]
		if s.TraceID != "aabbccddeeff00112233445566778899" || s.ParentSpanID != parent || len(s.SpanID) != 16 || s.StartTimeUnixNano == "" ||
			s.EndTimeUnixNano < s.StartTimeUnixNano || s.Status.Code != 0 || s.Flags != 1 {
			t.Errorf("%s under %s: %+v", name, parent, s)
		}
		parent = s.SpanID
	}
	if len(spans) != 3 {
		t.Errorf("%d spans: %+v", len(spans), spans)
	}
}
