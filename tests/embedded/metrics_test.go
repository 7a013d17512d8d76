package embedded

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/common/expfmt"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/admin/ringcoreprom"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
)

func collectorOf(n *node.Node) prometheus.Collector {
	return ringcoreprom.Collector((*ringcore.Node)(n.Handle()))
}

func gather(t *testing.T, registry prometheus.Gatherer) string {
	t.Helper()
	families, err := registry.Gather()
	if err != nil {
		t.Error(err)
	}
	var text strings.Builder
	for _, family := range families {
		expfmt.MetricFamilyToText(&text, family)
	}
	return text.String()
}

func TestCollectorHasAllSeriesOfThePort(t *testing.T) {
	simulateShop(t, 1, func(t *testing.T, s *shop) {
		n := s.Node(0)
		registry := prometheus.NewPedanticRegistry()
		registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}), collectorOf(n))
		s.Request(n, "POST", "/v1/services/shop/parcel/p", "0")
		s.AwaitIdle()
		_, served := s.Request(n, "GET", "/metrics", "")
		got := gather(t, registry)
		for line := range strings.Lines(served) {
			series := line[:strings.LastIndex(line, " ")]
			if strings.Contains(series, "ringcore_") && !strings.Contains(got, series) {
				t.Errorf("no %s", series)
			}
		}
		s.Must(testcluster.Mentions(got, "ringcore_members 1\n", "ringcore_http_request_seconds_bucket", `method="work"`, `workflow="parcel"} 1`))
	})
}

func TestCollectorsOfTwoNodesThroughARestart(t *testing.T) {
	simulateShop(t, 2, func(t *testing.T, s *shop) {
		registry := prometheus.NewPedanticRegistry()
		register := func(label string, n *node.Node) {
			prometheus.WrapRegistererWith(prometheus.Labels{"node": label}, registry).MustRegister(collectorOf(n))
		}
		b := s.Node(1)
		register("a", s.Node(0))
		register("b", b)
		both := []string{`ringcore_members{node="a"} 2`, `ringcore_members{node="b"} 2`}
		s.Must(testcluster.Mentions(gather(t, registry), both...))

		var scrapes sync.WaitGroup
		scrapes.Go(func() {
			for range 5 {
				gather(t, registry)
				time.Sleep(time.Millisecond)
			}
		})
		s.Stop(b)
		scrapes.Wait()
		if strings.Contains(gather(t, registry), `node="b"`) {
			t.Error("a closed node has metrics")
		}
		b = s.Restart(b, func(spec *testcluster.Spec) { spec.HTTPAddr = "off" })
		if addr := b.Info().HTTPAddr; addr != "" {
			t.Fatalf("HTTP is at %s", addr)
		}
		register("b", b)
		s.Must(testcluster.Mentions(gather(t, registry), both...))
	})
}

func TestCollectorGivesWayToTheLabelsOfItsRegistry(t *testing.T) {
	simulateShop(t, 1, func(t *testing.T, s *shop) {
		registry := prometheus.NewPedanticRegistry()
		outer := prometheus.WrapRegistererWith(prometheus.Labels{"service": "web"}, registry)
		prometheus.WrapRegistererWith(prometheus.Labels{"role": "api"}, outer).MustRegister(collectorOf(s.Node(0)))
		s.Must(parcel.Start(t.Context(), s.Node(0), "p", 0))
		s.AwaitIdle()
		s.Must(testcluster.Mentions(gather(t, registry), `ringcore_members{role="api",service="web"} 1`,
			`ringcore_requests_total{code="ok",exported_service="shop",kind="command",role="api",service="web"}`, `exported_role="primary"`))
	})
}
