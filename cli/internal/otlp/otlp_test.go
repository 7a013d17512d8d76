package otlp

import (
	"compress/gzip"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/certs"
	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
	"github.com/ringcore/ringcore/internal/tracing"
)

// collector is an OpenTelemetry collector that keeps what it is sent.
type collector struct {
	*httptest.Server
	mu      sync.Mutex
	spans   []otlpSpan
	nodes   []string // service.instance.id of each request
	headers http.Header
	path    string
}

func newCollector(t *testing.T) *collector {
	c := &collector{}
	c.Server = httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var req otlpRequest
		d := json.NewDecoder(r.Body)
		d.DisallowUnknownFields()
		if err := d.Decode(&req); err != nil || len(req.ResourceSpans) != 1 {
			t.Errorf("%+v, %v", req, err)
			return
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		c.path, c.headers = r.URL.Path, r.Header
		c.nodes = append(c.nodes, *req.ResourceSpans[0].Resource.Attributes[0].Value.Text)
		c.spans = append(c.spans, req.ResourceSpans[0].ScopeSpans[0].Spans...)
	}))
	t.Cleanup(c.Server.Close)
	return c
}

// What fails is told as failed, and what is about a partition and a peer says so.
func TestSpanEncoding(t *testing.T) {
	e := &exporter{ratio: 1, queue: make(chan *span, 1)}
	s := e.Start(nil, "replicate", ringcore.SpanInfo{Kind: ringcore.SpanClient, Service: "kv", Partition: 12, Peer: "n2"})
	s.End(wire.Unavailable)
	text, err := json.Marshal(e.encode([]*span{<-e.queue}))
	if err != nil {
		t.Fatal(err)
	}
	for _, part := range []string{
		`"kind":3`, `"status":{"code":2,"message":"unavailable"}`, `{"key":"ringcore.partition","value":{"intValue":"12"}}`, `{"key":"ringcore.peer","value":{"stringValue":"n2"}}`,
		`{"key":"ringcore.service","value":{"stringValue":"kv"}}`, `"traceId":"` + s.Trace().String()[3:35] + `"`,
	} {
		if !strings.Contains(string(text), part) {
			t.Errorf("%s lacks %s", text, part)
		}
	}
	if strings.Contains(string(text), "parentSpanId") {
		t.Errorf("a root has a parent: %s", text)
	}
}

// What begins a trace: by the ratio if there is no parent, by the parent if there is one.
func TestSampling(t *testing.T) {
	parent := ringcore.ParseTrace("00-aabbccddeeff00112233445566778899-0102030405060708-01")
	silent := *parent
	silent.Flags = 0
	for _, x := range []struct {
		ratio  float64
		parent *ringcore.Trace
		want   bool
	}{{0, nil, false}, {1, nil, true}, {0, parent, true}, {1, &silent, false}} {
		e := &exporter{ratio: x.ratio}
		if got := e.Start(x.parent, "x", ringcore.SpanInfo{}); (got != nil) != x.want {
			t.Errorf("%+v: %v", x, got)
		}
	}
}

// A collector that is away costs the spans, and a line of the log.
func TestCollectorAway(t *testing.T) {
	log := &strings.Builder{}
	e := newExporter(otelTarget{url: "http://127.0.0.1:1/v1/traces", timeout: exportTimeout}, "n1", 1, slog.New(slog.NewTextHandler(log, nil)))
	for range 3 {
		e.Start(nil, "x", ringcore.SpanInfo{}).End(wire.OK)
	}
	e.Close()
	if !strings.Contains(log.String(), "spans dropped") || !strings.Contains(log.String(), "items=3") {
		t.Errorf("log: %s", log)
	}
	full := &exporter{ratio: 1, queue: make(chan *span, 1)}
	for range 3 {
		full.Start(nil, "x", ringcore.SpanInfo{}).End(wire.OK) // blocks nobody
	}
	if full.dropped.Load() != 2 {
		t.Errorf("%d dropped", full.dropped.Load())
	}
}

// inProcess is a transport that calls a handler.
type inProcess http.HandlerFunc

func (h inProcess) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	h(w, r)
	return w.Result(), nil
}

// A collector that answers 503 gets the batch again, when it has asked for it.
func TestCollectorBusy(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		var calls []time.Time
		var req otlpRequest
		e := newExporter(otelTarget{url: "http://collector.invalid", timeout: exportTimeout}, "n1", 1, slog.New(slog.DiscardHandler))
		e.client.Transport = inProcess(func(w http.ResponseWriter, r *http.Request) {
			if calls = append(calls, time.Now()); len(calls) == 1 {
				w.Header().Set("Retry-After", "7")
				w.WriteHeader(http.StatusServiceUnavailable)
			} else if err := json.NewDecoder(r.Body).Decode(&req); err != nil {
				t.Error(err)
			}
		})
		for range 3 {
			e.Start(nil, "x", ringcore.SpanInfo{}).End(wire.OK)
		}
		time.Sleep(time.Minute)
		e.Close()
		if len(calls) != 2 || calls[1].Sub(calls[0]) != 7*time.Second || len(req.ResourceSpans[0].ScopeSpans[0].Spans) != 3 {
			t.Errorf("requests at %v, the last with %+v", calls, req)
		}
	})
}

func TestTraceSettings(t *testing.T) {
	for _, x := range []struct {
		endpoint string
		env      string // NAME=value NAME=value
		ratio    float64
		want     string // empty with an error if wrong
		wrong    bool
		problem  string
	}{
		{},
		{endpoint: "http://a:4318", env: otelEndpoint + "=http://b:1", ratio: 0.5, want: "http://a:4318/v1/traces"},
		{env: otelEndpoint + "=https://b/otlp/", want: "https://b/otlp/v1/traces"},
		{endpoint: "http://a:4318/v1/traces", ratio: 1, want: "http://a:4318/v1/traces"},
		{endpoint: "a:4318", wrong: true},
		{endpoint: "http://a:4318", ratio: 1.5, wrong: true},
		{env: otelEndpoint + "=grpc://a", problem: "nothing is traced"},
		{env: otelEndpoint + "=http://[::1", problem: "nothing is traced"},
		{env: otelEndpoint + "=otel-collector:4317", want: "https://otel-collector:4318/v1/traces", problem: "port for gRPC"},
		{env: otelEndpoint + "=http://c:4317/", want: "http://c:4318/v1/traces", problem: "port for gRPC"},
		{env: otelEndpoint + "=http://c " + otelProtocol + "=grpc", want: "http://c:4318/v1/traces", problem: "port for gRPC"},
		{env: otelEndpoint + "=https://c " + otelProtocol + "=GRPC", want: "https://c/v1/traces", problem: "gRPC"},
		{env: otelEndpoint + "=http://c:4317 " + otelProtocol + "=http/json", want: "http://c:4317/v1/traces"},
		{env: otelEndpoint + "=c:443", want: "https://c:443/v1/traces"},
		{env: otelEndpoint + "=c:4318 OTEL_EXPORTER_OTLP_INSECURE=TRUE", want: "http://c:4318/v1/traces"},
		{env: otelEndpoint + "=c:4318 OTEL_EXPORTER_OTLP_INSECURE=1", want: "https://c:4318/v1/traces", problem: "INSECURE"},
		{env: otelEndpoint + "=c:4318 OTEL_EXPORTER_OTLP_INSECURE=true OTEL_EXPORTER_OTLP_TRACES_INSECURE=false", want: "https://c:4318/v1/traces"},
		{env: otelEndpoint + "=https://c OTEL_EXPORTER_OTLP_INSECURE=true", want: "https://c/v1/traces"},
		{env: otelEndpoint + "=http://c/v1/traces", want: "http://c/v1/traces/v1/traces", problem: otelTraces},
		{env: otelEndpoint + "=https://c OTEL_EXPORTER_OTLP_CERTIFICATE=missing.crt", problem: "missing.crt"},
		{env: otelEndpoint + "=http://c OTEL_EXPORTER_OTLP_CERTIFICATE=missing.crt", want: "http://c/v1/traces"},
		{env: otelEndpoint + "=https://c OTEL_EXPORTER_OTLP_CLIENT_KEY=client.key", problem: "CLIENT_CERTIFICATE"},
		{env: otelEndpoint + "=http://c OTEL_EXPORTER_OTLP_COMPRESSION=zstd", want: "http://c/v1/traces", problem: "COMPRESSION"},
		{env: otelEndpoint + "=http://c " + otelHeaders + "=a=b,secret", want: "http://c/v1/traces", problem: "HEADERS"},
		{env: otelEndpoint + "=http://c " + otelTimeout + "=0", want: "http://c/v1/traces"},
		{env: otelEndpoint + "=grpc://user:secret@c", problem: "nothing is traced"},
		{env: otelTraces + "=http://c:4317/mine", want: "http://c:4317/mine", problem: "port for gRPC"},
		{env: otelEndpoint + "=http://b " + otelTraces + "=http://c:4318/mine", want: "http://c:4318/mine"},
		{env: otelTraces + "=http://c:4318", want: "http://c:4318/"},
		{env: otelEndpoint + "=http://b " + otelDisabled + "=true"},
		{env: otelEndpoint + "=http://b " + otelExporter + "=none"},
		{env: otelEndpoint + "=http://b " + otelTimeout + "=soon", want: "http://b/v1/traces", problem: "milliseconds"},
	} {
		s := Settings{x.endpoint, x.ratio}
		got, err := s.Target(environment(x.env))
		if got.url != x.want || (err != nil) != x.wrong || !strings.Contains(got.problem, x.problem) || (got.problem == "") != (x.problem == "") || strings.Contains(got.problem, "secret") {
			t.Errorf("%+v: %+v, %v", x, got, err)
		}
	}
	s := Settings{endpoint: "http://a"}
	got, err := s.Target(environment(otelService + "=shop " + otelAttributes + "=deployment.environment=prod,service.name=x " + otelTimeout + "=250 OTEL_EXPORTER_OTLP_TRACES_HEADERS=a=b"))
	if err != nil || got.resource["service.name"] != "shop" || got.resource["deployment.environment"] != "prod" || got.timeout != 250*time.Millisecond || got.headers["a"] != "b" {
		t.Errorf("%+v, %v", got, err)
	}
}

// exportOne sends a span as the variables in env say.
func exportOne(t *testing.T, env string) {
	t.Helper()
	target := otelFromEnv(environment(env))
	if target.problem != "" {
		t.Fatal(target.problem)
	}
	e := newExporter(target, "n1", 1, slog.New(slog.DiscardHandler))
	defer e.Close()
	if _, err := e.post(t.Context(), []*span{{info: tracing.Info{Operation: "query"}}}); err != nil {
		t.Log(err)
	}
}

func TestExportWithMutualTLSGzipAndProtobuf(t *testing.T) {
	dir := t.TempDir()
	if err := errors.Join(certs.Init(dir), certs.IssueNode(dir, dir, []string{"127.0.0.1"}, 0)); err != nil {
		t.Fatal(err)
	}
	files, err := certs.Load(dir)
	if err != nil {
		t.Fatal(err)
	}
	got := make(chan string, 1)
	c := httptest.NewUnstartedServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var body []byte
		if z, err := gzip.NewReader(r.Body); err == nil {
			body, _ = io.ReadAll(z) // a failure shows in body
		}
		got <- fmt.Sprint(len(r.TLS.VerifiedChains), r.Header["X-Api-Key"], r.Header["Content-Encoding"], r.Header["Content-Type"], strings.Contains(string(body), "\x2a\x05query"))
	}))
	c.TLS = files.Server()
	c.StartTLS()
	defer c.Close()
	env := "ENDPOINT=" + c.Listener.Addr().String() + " HEADERS=x-api-key=k COMPRESSION=gzip PROTOCOL=http/protobuf" +
		" CERTIFICATE=DIR/ca.crt TRACES_CLIENT_CERTIFICATE=DIR/client.crt CLIENT_KEY=DIR/client.key"
	exportOne(t, strings.NewReplacer(" ", " OTEL_EXPORTER_OTLP_", "DIR", dir).Replace(" "+env))
	if len(got) == 0 {
		t.Fatal("the collector got nothing")
	}
	if request, want := <-got, "1 [k] [gzip] [application/x-protobuf] true"; request != want {
		t.Errorf("got %s, want %s", request, want)
	}
}

// The headers hold keys, which are for the named collector only.
func TestExportFollowsNoRedirectElsewhere(t *testing.T) {
	elsewhere := newCollector(t)
	c := httptest.NewServer(http.RedirectHandler(elsewhere.URL, http.StatusTemporaryRedirect))
	defer c.Close()
	exportOne(t, otelEndpoint+"="+c.URL+" "+otelHeaders+"=x-api-key=k")
	elsewhere.Close()
	if elsewhere.headers != nil {
		t.Errorf("another server got %v", elsewhere.headers)
	}
}

// environment is that of a process for which NAME=value NAME=value are set.
func environment(all string) func(string) string {
	return func(name string) string {
		for pair := range strings.FieldsSeq(all) {
			if value, ok := strings.CutPrefix(pair, name+"="); ok {
				return value
			}
		}
		return ""
	}
}

func TestSpanNamesMethodErrorAndLinks(t *testing.T) {
	e := &exporter{ratio: 1, queue: make(chan *span, 1)}
	link := ringcore.Trace{ID: [16]byte{7}, Span: [8]byte{8}}
	info := tracing.Info{SpanInfo: ringcore.SpanInfo{Service: "orders"}, Operation: "event", Method: "pay", Links: []ringcore.Trace{link}}
	tracing.End(tracing.Begin(e, nil, info).Span, wire.ServiceError, []byte("bank_down (503): no \xffanswer"))
	encoded := (<-e.queue).encode()
	text, _ := json.Marshal(encoded)
	for _, part := range []string{
		`"name":"event orders/pay"`, `{"key":"error.type","value":{"stringValue":"bank_down"}}`, `"status":{"code":2,"message":"no answer"}`,
		`"links":[{"traceId":"07000000000000000000000000000000","spanId":"0800000000000000"}]`,
	} {
		if !strings.Contains(string(text), part) {
			t.Errorf("%s lacks %s", text, part)
		}
	}
	if got := hex.EncodeToString(encoded.proto()); !strings.Contains(got, "6a1c0a100700000000000000000000000000000012080800000000000000") {
		t.Errorf("no link in %s", got)
	}
}

func TestSpanInProtobuf(t *testing.T) {
	s := &span{
		info:    tracing.Info{Operation: "replicate", SpanInfo: ringcore.SpanInfo{Kind: ringcore.SpanClient, Partition: 300}},
		outcome: tracing.OutcomeOf(wire.Unavailable, nil),
		trace:   ringcore.Trace{ID: [16]byte{1}, Span: [8]byte{2}, Flags: 1}, parent: [8]byte{3}, begun: time.Unix(0, 4), end: time.Unix(0, 5),
	}
	request := otlpRequest{[]otlpResourceSpans{{
		otlpResource{[]otlpAttribute{textAttribute("a", "b")}}, []otlpScopeSpans{{otlpScope{"s", "v"}, []otlpSpan{s.encode()}}},
	}}}
	// go.opentelemetry.io/proto/otlp decodes these bytes to the same request.
	const want = "0ab1010a0a0a080a016112030a016212a2010a060a01731201761297010a100100000000000000000000000000000012080200000000000000220803" +
		"000000000000002a097265706c696361746530033904000000000000004105000000000000004a1e0a0d72696e67636f72652e636f6465120d0a0b75" +
		"6e617661696c61626c654a190a1272696e67636f72652e706172746974696f6e120318ac027a0f120b756e617661696c61626c651802850101000000"
	if got := hex.EncodeToString(request.proto()); got != want {
		t.Errorf("got %s", got)
	}
}
