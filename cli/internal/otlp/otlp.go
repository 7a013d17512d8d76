package otlp

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/tracing"
)

// Bounds of an exporter.
const (
	spanQueue     = 8192 // spans that wait; further ones are dropped
	spanBatch     = 512
	exportEvery   = time.Second
	exportTimeout = 10 * time.Second
	exportLast    = 2 * time.Second // for what is left when the node closes
	complainEvery = time.Minute
	retryFirst    = 500 * time.Millisecond // before a batch is sent again, on average; twice as long each time
	retryLongest  = 5 * time.Second
	maxRedirects  = 5
	retryFor      = time.Minute // then the batch is dropped
)

// exporter is a ringcore.Tracer that sends spans to an OpenTelemetry collector: OTLP over HTTP, in
// JSON or Protocol Buffers. A collector that is slow or away costs spans, nothing else. The protocol is small and stable; the
// OpenTelemetry SDK would be the largest dependency of the binary.
type exporter struct {
	target otelTarget
	node   string
	ratio  float64 // of requests without a trace, those that begin one
	log    *slog.Logger
	client http.Client

	queue   chan *span
	dropped atomic.Uint64   // since they were last told
	open    context.Context // ended by Close
	quit    context.CancelFunc
	abort   context.CancelFunc // ends the request under way
	done    chan struct{}      // closed by run
	told    time.Time          // when run has last complained
}

// newExporter begins to send; Close must follow.
func newExporter(target otelTarget, node string, ratio float64, log *slog.Logger) *exporter {
	e := &exporter{
		target: target, node: node, ratio: ratio, log: log,
		client: http.Client{Transport: &http.Transport{MaxIdleConns: 1, TLSClientConfig: target.tls}, Timeout: target.timeout, CheckRedirect: sameCollector},
		queue:  make(chan *span, spanQueue), done: make(chan struct{}),
	}
	ctx, abort := context.WithCancel(context.Background())
	e.abort = abort
	e.open, e.quit = context.WithCancel(ctx)
	go e.run(ctx)
	return e
}

// sameCollector follows no redirect to another host or to plain text: the headers may hold keys.
func sameCollector(next *http.Request, via []*http.Request) error {
	if first := via[0].URL; next.URL.Scheme != first.Scheme || next.URL.Host != first.Host || len(via) > maxRedirects {
		return http.ErrUseLastResponse
	}
	return nil
}

// Close sends what there is. The node has closed before.
func (e *exporter) Close() {
	e.quit()
	late := time.AfterFunc(exportLast, e.abort)
	<-e.done
	late.Stop()
	e.abort()
	e.client.CloseIdleConnections()
}

// span is one that is recorded. After End it is run's.
type span struct {
	of         *exporter
	info       tracing.Info
	trace      ringcore.Trace
	parent     [8]byte // zero for none
	begun, end time.Time
	outcome    tracing.Outcome
}

// Start implements ringcore.Tracer.
func (e *exporter) Start(parent *ringcore.Trace, name string, about ringcore.SpanInfo) ringcore.Span {
	return e.Begin(parent, tracing.Info{SpanInfo: about, Operation: name})
}

// Begin implements tracing.Tracer.
func (e *exporter) Begin(parent *ringcore.Trace, info tracing.Info) ringcore.Span {
	if parent == nil && (e.ratio <= 0 || rand.Float64() >= e.ratio) || parent != nil && !parent.Sampled() {
		return nil
	}
	s := &span{of: e, info: info, begun: time.Now()}
	if parent != nil {
		s.trace = *parent
		s.parent = parent.Span
	} else {
		s.trace.Flags = 1
		binary.BigEndian.PutUint64(s.trace.ID[:], rand.Uint64())
		binary.BigEndian.PutUint64(s.trace.ID[8:], max(rand.Uint64(), 1))
	}
	binary.BigEndian.PutUint64(s.trace.Span[:], max(rand.Uint64(), 1))
	return s
}

// Trace implements ringcore.Span.
func (s *span) Trace() *ringcore.Trace { return &s.trace }

// End implements ringcore.Span.
func (s *span) End(code wire.Code) { s.Finish(tracing.OutcomeOf(code, nil)) }

// Finish implements tracing.Span.
func (s *span) Finish(o tracing.Outcome) {
	s.end = time.Now()
	s.outcome = o
	select {
	case s.of.queue <- s:
	default:
		s.of.dropped.Add(1)
	}
}

// run sends batches until Close.
func (e *exporter) run(ctx context.Context) {
	defer close(e.done)
	tick := time.NewTicker(exportEvery)
	defer tick.Stop()
	var batch []*span
	for {
		select {
		case s := <-e.queue:
			batch = append(batch, s)
			if len(batch) < spanBatch {
				continue
			}
		case <-tick.C:
		case <-e.open.Done():
			for len(e.queue) > 0 {
				batch = append(batch, <-e.queue)
			}
			e.send(ctx, batch)
			return
		}
		if len(batch) > 0 {
			e.send(ctx, batch)
			batch = batch[:0]
		}
	}
}

// send exports a batch. If the collector is away, or asks for patience, it is tried again for a while, as long as there is
// room for the spans that come meanwhile and the node is not closing; then the batch is dropped.
func (e *exporter) send(ctx context.Context, batch []*span) {
	began := time.Now()
	backoff := system.Backoff{First: retryFirst, Limit: retryLongest}
	wait, err := e.post(ctx, batch)
	for err != nil && wait >= 0 && time.Since(began)+wait < retryFor && len(e.queue) < cap(e.queue)/2 && system.Sleep(e.open, max(wait, backoff.Next())) {
		wait, err = e.post(ctx, batch)
	}
	if err != nil {
		e.dropped.Add(uint64(len(batch)))
	}
	if n := e.dropped.Load(); n > 0 && time.Since(e.told) >= complainEvery {
		e.told = time.Now()
		e.dropped.Add(-n)
		e.log.Warn("spans dropped: the collector does not take them", "items", n, "err", err)
	}
}

// post sends a batch once. If that fails, wait is how long the collector wants to be left alone, or less than 0 if
// it will never take the batch.
func (e *exporter) post(ctx context.Context, batch []*span) (wait time.Duration, err error) {
	if len(batch) == 0 {
		return 0, nil
	}
	req, err := e.request(ctx, batch)
	if err != nil {
		return -1, err
	}
	res, err := e.client.Do(req)
	if err != nil {
		return 0, err
	}
	defer func() { _ = res.Body.Close() }()
	_, _ = io.Copy(io.Discard, io.LimitReader(res.Body, 64<<10)) // so that the connection can be used again
	switch res.StatusCode {
	case http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		return retryAfter(res.Header), fmt.Errorf("the collector answered %s", res.Status)
	}
	if res.StatusCode/100 != 2 {
		return -1, fmt.Errorf("the collector answered %s", res.Status)
	}
	return 0, nil
}

// request encodes a batch as the target asks.
func (e *exporter) request(ctx context.Context, batch []*span) (*http.Request, error) {
	header := http.Header{"User-Agent": {"ringcore-otlp-exporter-go/" + ringcore.Version()}}
	for name, value := range e.target.headers {
		header.Set(name, value)
	}
	var body []byte
	var err error
	if e.target.protocol == "http/protobuf" {
		header.Set("Content-Type", "application/x-protobuf")
		body = e.encode(batch).proto()
	} else {
		header.Set("Content-Type", "application/json")
		body, err = json.Marshal(e.encode(batch))
	}
	if err == nil && e.target.gzip {
		header.Set("Content-Encoding", "gzip")
		body, err = gzipped(body)
	}
	if err != nil {
		return nil, err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, e.target.url, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Header = header
	req.Host = cmp.Or(header.Get("Host"), req.Host)
	return req, nil
}

func gzipped(b []byte) ([]byte, error) {
	var out bytes.Buffer
	z := gzip.NewWriter(&out)
	_, err := z.Write(b)
	err = cmp.Or(err, z.Close())
	return out.Bytes(), err
}

// retryAfter reads the header of that name: seconds, or a date.
func retryAfter(h http.Header) time.Duration {
	text := h.Get("Retry-After")
	if s, err := strconv.Atoi(text); err == nil {
		return time.Duration(max(s, 0)) * time.Second
	}
	if at, err := http.ParseTime(text); err == nil {
		return max(time.Until(at), 0)
	}
	return 0
}
