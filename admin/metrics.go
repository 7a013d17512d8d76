package admin

import (
	"log/slog"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/ringcore/ringcore/admin/internal/scrape"
)

const (
	namespace  = "ringcore_" // the prefix of every metric of ours
	maxScrapes = 8           // at a time

	// The bounds of the latency histogram begin at firstLatency, and each is four times the one before.
	firstLatency  = 256 * time.Microsecond
	latencyBounds = 9
)

// metrics serves the process, Go runtime, node and HTTP metrics.
type metrics struct {
	node   Node
	routes *sync.Map // a *routeCounts for each value of the label route
	prefix string    // of that label

	reporter findingsReporter // may be nil
}

// routeCounts are the answered requests of one route.
type routeCounts struct {
	mu       sync.Mutex
	byStatus map[int]uint64
	upTo     [latencyBounds]uint64
	seconds  float64
}

func latencyBound(i int) time.Duration { return firstLatency << (2 * i) }

func newMetrics(n Node) *metrics { return &metrics{node: n, routes: new(sync.Map)} }

// handler serves scrapes. An inconsistent metric is logged and omitted; it does not fail the
// scrape.
func (m *metrics) handler(log *slog.Logger) http.Handler {
	running := make(chan struct{}, maxScrapes)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		select {
		case running <- struct{}{}:
			defer func() { <-running }()
		default:
			http.Error(w, "too many scrapes at once: try again", http.StatusServiceUnavailable)
			return
		}
		s := new(scrape.Scrape)
		s.Runtime()
		s.Process()
		m.collect(s, log)
		s.ServeHTTP(w, r)
	})
}

// Collect implements scrape.Source.
func (h nodeHandler) Collect(s *scrape.Scrape) { h.api.metrics.collect(s, h.api.log) }

// collect adds the node's own metrics to s.
func (m *metrics) collect(s *scrape.Scrape, log *slog.Logger) {
	for route, counts := range m.routes.Range {
		counts.(*routeCounts).addTo(s, route.(string))
	}
	var findings []Metric
	var asking sync.WaitGroup // concurrent, since both calls may wait for silent nodes
	asking.Go(func() { findings = m.findings() })
	own := m.node.Metrics()
	asking.Wait()
	for _, x := range slices.Concat(own, findings) {
		series := scrape.Series{Name: namespace + x.Name, Help: x.Help, Labels: x.Labels}
		switch {
		case x.Steps != nil:
			s.Histogram(series, x.Count, x.Value, x.Steps)
		case x.Counter:
			s.Counter(series, x.Value)
		default:
			s.Gauge(series, x.Value)
		}
	}
	if err := s.Err(); err != nil {
		log.Warn("metrics left out", "err", err)
	}
}

// withPrefix returns metrics that count for the same scrapes, under routes of their own.
func (m *metrics) withPrefix(prefix string) *metrics {
	prefixed := *m
	prefixed.prefix = prefix
	return &prefixed
}

// count notes one answered request. route is a pattern of the routing table, so
// that the number of series is bounded.
func (m *metrics) count(route string, status int, took time.Duration) {
	counts, known := m.routes.Load(m.prefix + route)
	if !known {
		counts, _ = m.routes.LoadOrStore(m.prefix+route, &routeCounts{byStatus: make(map[int]uint64)})
	}
	counts.(*routeCounts).count(status, took)
}

func (c *routeCounts) count(status int, took time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.byStatus[status]++
	c.seconds += took.Seconds()
	for i := range c.upTo {
		if took <= latencyBound(i) {
			c.upTo[i]++
		}
	}
}

func (c *routeCounts) addTo(s *scrape.Scrape, route string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var all uint64
	for status, n := range c.byStatus {
		all += n
		labels := map[string]string{"route": route, "status": strconv.Itoa(status)}
		s.Counter(scrape.Series{Name: namespace + "http_requests_total", Help: "HTTP requests answered, by route and status.", Labels: labels}, float64(n))
	}
	upTo := make(map[float64]uint64)
	for i, n := range c.upTo {
		upTo[latencyBound(i).Seconds()] = n
	}
	labels := map[string]string{"route": route}
	s.Histogram(scrape.Series{Name: namespace + "http_request_seconds", Help: "Latency of HTTP requests, by route.", Labels: labels}, all, c.seconds, upTo)
}
